// Package senml decodes Sensor Measurement Lists (RFC 8428) in JSON and CBOR.
//
// Each record is a reading with its own name, unit and time. Records with the units lat and lon give the position of
// the others of their device and time.
package senml

import (
	"cmp"
	"math"
	"strings"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/timestamp"
)

// Format implements payload.Format. It needs Input.Document.
type Format struct{}

// Name implements payload.Format.
func (Format) Name() string { return "senml" }

// Detect reports whether the document is an array in which a record has a SenML value. Unknown fields are extensions
// only if the pack also has a name, a unit or a base field, or under a city key: [{"v":230,"i":2}] is not SenML.
func (Format) Detect(in *payload.Input) bool {
	if in.Document == nil || in.Document.Shape != payload.Array {
		return false
	}
	marked := false
	for i := range in.Document.Children {
		var l labels
		l.read(&in.Document.Children[i])
		marked = marked || cmp.Or(l.bn, l.bt, l.bu, l.bv, l.bver) != nil ||
			l.n.Text() != "" && l.n.Value.Kind() == payload.Text
		if in.City && l.v != nil {
			return true
		}
		if cmp.Or(l.v, l.vs, l.vb, l.vd, l.s) != nil || l.bv != nil && l.n != nil {
			textTime := l.t != nil && l.t.Value.Kind() == payload.Text && strings.Contains(l.t.Text(), ":")
			if is := marked || l.unknown == "" && !textTime; is || !in.City {
				return is
			}
		}
	}
	return false
}

// Decode implements payload.Format.
func (Format) Decode(in *payload.Input, out *payload.Batch) error {
	var buf [2]entry
	entries, err := resolve(in.Document, buf[:0])
	if err != nil {
		return err
	}
	n := survey(entries)
	positions := trackOf(entries, &n, in)
	for i := range entries {
		e := &entries[i]
		if e.err != nil {
			out.Partial = true
			out.Warn("SenML record %d: %v", e.index, e.err)
			continue
		}
		if e.isCoordinate() && !n.onlyCoordinates {
			continue
		}
		r := payload.Reading{Value: e.value, Unit: e.unit}
		if r.SetTime(e.timeOf(in, out)); len(positions) > 0 {
			r.Position = positions.at(n.owner(e), r.At())
		}
		if n.onlyCoordinates { // a tracker's position needs a reading to carry it
			if r.Measure, r.Unit = e.unit, ""; !in.City {
				r.Device = n.owner(e)
			}
		} else if in.City {
			r.Measure = cmp.Or(string(in.Header(payload.HeaderMeasure)), n.cityMeasure(e))
		} else {
			r.Device, r.Measure = n.split(e)
		}
		if e.value.Kind() != payload.None {
			out.Add(r)
		} else if e.data != nil {
			out.Skip(r.Measure, "binary data is not a reading")
		}
		if e.sum.Kind() != payload.None {
			r.Measure, r.Value, r.Unit = r.Measure+".sum", e.sum, ""
			out.Add(r)
		}
	}
	return nil
}

func (e *entry) isCoordinate() bool { return e.unit == "lat" || e.unit == "lon" }

// timeOf returns the time of a reading.
func (e *entry) timeOf(in *payload.Input, out *payload.Batch) time.Time {
	recorded := time.UnixMilli(in.Time)
	if in.FixedTime {
		return recorded.Add(time.Duration(in.FixedNanos))
	}
	if e.date != nil {
		offset := math.Round(max(-relativeMax, min(e.time, relativeMax)) * 1e6)
		return timestamp.ResolveExact(in, e.date, recorded, out).Add(time.Duration(offset) * time.Microsecond)
	}
	arrival := recorded
	if e.time < relativeMax {
		// A route may have set the record's timestamp from the pack, so relative times count from the arrival.
		if arrival = in.Arrival(); e.time == 0 && arrival.Equal(recorded) {
			return recorded
		}
	}
	seconds := e.seconds(arrival)
	t, err := Time(seconds, arrival)
	if err != nil {
		out.Warn("SenML record %d: %v; the Kafka record's timestamp is used", e.index, err)
		return recorded
	}
	out.Dated = out.Dated || e.time >= relativeMax
	// The sum of a base time and a time is accurate to a microsecond.
	return timestamp.Exact(t, payload.Float(seconds)).Round(time.Microsecond)
}

// pack describes the names in a pack, apart from those of coordinates.
type pack struct {
	oneName, oneBase, oneUnit bool
	onlyCoordinates           bool
}

func survey(entries []entry) pack {
	p := pack{oneName: true, oneBase: true, oneUnit: true}
	var first *entry
	for i := range entries {
		switch e := &entries[i]; {
		case e.isCoordinate():
		case first == nil:
			first = e
		default:
			p.oneBase = p.oneBase && e.base == first.base
			p.oneName = p.oneName &&
				(e.base == first.base && e.name == first.name || e.base+e.name == first.base+first.name)
			p.oneUnit = p.oneUnit && e.unit == first.unit
		}
	}
	p.onlyCoordinates = first == nil
	return p
}

// cityMeasure names a measure under a city key, which names the device, and also the measure of a pack with one name.
func (p *pack) cityMeasure(e *entry) string {
	switch {
	case p.oneName:
		return ""
	case p.oneBase:
		return strings.Trim(e.name, separators)
	}
	return strings.Trim(e.base+e.name, separators)
}

const separators = ":/.-_"

// split divides a record's name into the device and the measure.
func (p *pack) split(e *entry) (device, measure string) {
	device, measure = e.base, e.name
	switch {
	case strings.HasPrefix(device, "/"): // an LwM2M path such as /3303/0/5700
		device, measure = "", device+measure
	case device == "" || measure == "":
		device, measure = splitURN(device + measure)
		if device == "" && e.name == "" { // a base name alone names the device
			device, measure = measure, ""
		}
	}
	if measure == "" && !p.oneUnit {
		measure = e.unit
	}
	return strings.Trim(device, separators), strings.Trim(measure, separators)
}

// splitURN cuts the measure from a name such as urn:dev:ow:10e2073a:temp. The identifier of a device URN (RFC 9039) is
// its fourth part, and is not a measure.
func splitURN(name string) (device, measure string) {
	at := strings.LastIndexAny(name, ":/")
	if strings.HasPrefix(name, "urn:dev:") && strings.Count(name, ":") <= 3 && !strings.Contains(name, "/") {
		return name, ""
	}
	return name[:max(at, 0)], name[at+1:]
}
