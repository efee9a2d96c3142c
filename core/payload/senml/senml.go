// Package senml decodes Sensor Measurement Lists (RFC 8428) in JSON and CBOR.
//
// Each record is a reading with its own name, unit and time. Records with the units lat and lon give the position of
// the others.
package senml

import (
	"cmp"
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
	for i := range entries {
		e := &entries[i]
		if e.err != nil {
			out.Partial = true
			out.Warn("SenML record %d: %v", e.index, e.err)
			continue
		}
		if e.isCoordinate() {
			continue
		}
		r := payload.Reading{Time: e.millis(in, out), Value: e.value, Unit: e.unit, Position: n.position}
		if in.City {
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

// millis returns the time of a reading.
func (e *entry) millis(in *payload.Input, out *payload.Batch) int64 {
	if in.FixedTime {
		return in.Time
	}
	if e.date != nil {
		return timestamp.Resolve(in, e.date, in.Time, out) + int64(max(-relativeMax, min(e.time, relativeMax))*1000)
	}
	arrival := time.UnixMilli(in.Time)
	if e.time < relativeMax {
		// A route may have set the record's timestamp from the pack, so relative times count from the arrival.
		if arrival = in.Arrival(); e.time == 0 && arrival.UnixMilli() == in.Time {
			return in.Time
		}
	}
	t, err := Time(e.seconds(arrival), arrival)
	if err != nil {
		out.Warn("SenML record %d: %v; the Kafka record's timestamp is used", e.index, err)
		return in.Time
	}
	return t.UnixMilli()
}

// pack describes the names in a pack, apart from those of coordinates.
type pack struct {
	oneName, oneBase, oneUnit bool
	position                  *payload.Position
}

func survey(entries []entry) pack {
	p := pack{oneName: true, oneBase: true, oneUnit: true}
	var first *entry
	var lat, lon payload.Value
	for i := range entries {
		switch e := &entries[i]; {
		case e.unit == "lat":
			lat = e.value
		case e.unit == "lon":
			lon = e.value
		case first == nil:
			first = e
		default:
			p.oneBase = p.oneBase && e.base == first.base
			p.oneName = p.oneName &&
				(e.base == first.base && e.name == first.name || e.base+e.name == first.base+first.name)
			p.oneUnit = p.oneUnit && e.unit == first.unit
		}
	}
	y, hasLat := lat.Float()
	x, hasLon := lon.Float()
	if hasLat && hasLon {
		p.position = payload.NewPosition(y, x)
	}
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
