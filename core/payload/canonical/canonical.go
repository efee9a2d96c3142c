// Package canonical reads and writes Sluice's own format: one reading per record, as a flat JSON object. The bridge
// writes it to the readings topic, and a gateway writes it for routes that decode. FORMAT.md specifies it.
//
// A record is recognised by a header that a device cannot set, so a device cannot use this format to report under
// another device's name.
package canonical

import (
	"cmp"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"

	"sluice/core/payload"
	jsonformat "sluice/core/payload/json"
	"sluice/core/record"
)

const (
	// HeaderFormat has the value "reading" in records of this format.
	HeaderFormat = "ingest.format"
	// HeaderPrimary has the value "true" if the reading was the main value of its message.
	HeaderPrimary = "ingest.primary"

	headerClock = "gateway.clock"
	labelPrefix = "label_"
)

var headers = []record.Header{
	{Key: payload.HeaderContentType, Value: []byte("application/json")},
	{Key: HeaderFormat, Value: []byte("reading")},
	{Key: HeaderPrimary, Value: []byte("true")},
}

// headerUnit stores Reading.UnitInferred. A field in the value would be a new column for sinks that copy records.
const headerUnit = "ingest.unit"

// headerTransient stores Reading.Transient.
const headerTransient = "ingest.transient"

// AppendHeaders appends the headers of a reading's record. Their values must not be modified.
func AppendHeaders(dst []record.Header, r *payload.Reading) []record.Header {
	if r.State { // releases that know no states ignore the record too
		dst = append(dst, record.Header{Key: payload.HeaderDecoded, Value: []byte("0")})
	}
	if r.UnitInferred {
		dst = append(dst, record.Header{Key: headerUnit, Value: []byte("inferred")})
	}
	if r.Transient {
		dst = append(dst, record.Header{Key: headerTransient, Value: []byte("true")})
	}
	if r.Primary {
		return append(dst, headers...)
	}
	return append(dst, headers[:2]...)
}

// Append appends a reading as JSON.
func Append(dst []byte, r *payload.Reading) []byte {
	dst = appendTime(append(dst, `{"time":"`...), time.UnixMilli(r.Time).UTC())
	dst = appendText(append(dst, '"'), "device", r.Device)
	dst = appendText(dst, "measure", r.Measure)
	dst = appendText(dst, "type", r.Value.Kind().String())
	if dst = append(dst, `,"value":`...); r.Value.Kind() == payload.Text {
		dst = appendText(append(dst, "null"...), "text", r.Value.String())
	} else {
		dst = append(dst, cmp.Or(r.Value.Numeral(), "null")...)
	}
	if r.Nanos != 0 {
		dst = strconv.AppendInt(append(dst, `,"time_nanos":`...), int64(r.Nanos), 10)
	}
	dst = appendReduction(dst, r)
	for _, f := range [...][2]string{{"unit", r.Unit}, {"zone", r.Zone}, {"name", r.Name}, {"quality", r.Quality}} {
		if f[1] != "" {
			dst = appendText(dst, f[0], f[1])
		}
	}
	if r.Position != nil {
		dst = strconv.AppendFloat(append(dst, `,"lat":`...), r.Position.Lat, 'g', -1, 64)
		dst = strconv.AppendFloat(append(dst, `,"lon":`...), r.Position.Lon, 'g', -1, 64)
	}
	if r.Historical {
		dst = append(dst, `,"historical":true`...)
	}
	for _, l := range r.Labels {
		dst = appendText(dst, labelPrefix+l.Name, l.Value)
	}
	return append(dst, '}')
}

// appendTime appends a UTC time with milliseconds. Package time is several times faster for RFC3339 than for a layout.
func appendTime(dst []byte, t time.Time) []byte {
	dst = t.AppendFormat(dst, time.RFC3339)
	ms := t.Nanosecond() / int(time.Millisecond)
	return append(dst[:len(dst)-len("Z")], '.', byte('0'+ms/100), byte('0'+ms/10%10), byte('0'+ms%10), 'Z')
}

func appendText(dst []byte, name, value string) []byte {
	return appendQuoted(append(appendQuoted(append(dst, ','), name), ':'), value)
}

func appendQuoted(dst []byte, s string) []byte {
	if strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == '"' || r == '\\' || r == '\uFFFD' }) {
		quoted, _ := json.Marshal(s) // a string always encodes
		return append(dst, quoted...)
	}
	return append(append(append(dst, '"'), s...), '"')
}

// Format implements payload.Format.
type Format struct{}

// Name implements payload.Format.
func (Format) Name() string { return "reading" }

// Detect implements payload.Format.
func (Format) Detect(in *payload.Input) bool { return IsReading(&in.Message) }

// IsReading reports whether a record is in this format.
func IsReading(m *payload.Message) bool { return string(m.Header(HeaderFormat)) == "reading" }

var errIncomplete = errors.New("invalid reading: time, device and measure are required")

// Decode implements payload.Format.
func (Format) Decode(in *payload.Input, out *payload.Batch) error {
	doc, err := jsonformat.Format{}.Parse(in.Value)
	if err != nil {
		return err
	}
	text := func(name string) string { return doc.Lookup(name).Text() }
	at, err := time.Parse(time.RFC3339Nano, text("time"))
	r := payload.Reading{
		Time: at.UnixMilli(), Device: text("device"), Measure: text("measure"), Value: value(doc), Unit: text("unit"),
		Zone: text("zone"), Name: payload.CleanText(text("name")), Quality: text("quality"),
		Primary: string(in.Header(HeaderPrimary)) == "true", Historical: text("historical") == "true",
		UnitInferred: in.Header(headerUnit) != nil, Transient: in.Header(headerTransient) != nil,
	}
	if err != nil || r.Device == "" || r.Measure == "" {
		return errIncomplete
	}
	if nanos, ok := doc.Lookup("time_nanos").Float(); ok && nanos > 0 && nanos < float64(time.Millisecond) {
		r.Nanos = int32(nanos)
	}
	if err := readReduction(doc, &r); err != nil {
		return err
	}
	// A gateway with a wrong clock corrects the record's timestamp after it has written the payload.
	if correction := in.Header(headerClock); correction != nil && r.Window != nil {
		r.Time = windowStart(&in.Message, r.Time, correction)
	} else if correction != nil {
		r.Time = in.Time
	}
	out.Dated = in.Header(payload.HeaderGateway) == nil // a gateway also writes the time of arrival
	lat, hasLat := doc.Lookup("lat").Float()
	if lon, hasLon := doc.Lookup("lon").Float(); hasLat && hasLon {
		r.Position = payload.NewPosition(lat, lon)
	}
	for i := range doc.Children {
		if name, ok := strings.CutPrefix(doc.Children[i].Key, labelPrefix); ok {
			r.Labels = payload.WithLabel(r.Labels, name, doc.Children[i].Text())
		}
	}
	if labels := doc.Lookup("labels"); labels != nil { // the Avro form
		for i := range labels.Children {
			r.Labels = payload.WithLabel(r.Labels, labels.Children[i].Key, labels.Children[i].Text())
		}
	}
	out.Named = true
	if text("type") == payload.None.String() {
		out.AddFault(r)
		return nil
	}
	out.Add(r)
	return nil
}

func value(doc *payload.Node) payload.Value {
	v, _, _ := doc.Lookup("value").Numeric()
	f, numeric := v.Float()
	switch kind := doc.Lookup("type").Text(); {
	case kind == "text":
		return payload.String(doc.Lookup("text").Text())
	case kind == "integer": // the Avro form has the exact value in a field of its own
		if exact, ok := payload.ParseNumber(cmp.Or(doc.Lookup("integer").Text(), doc.Lookup("text").Text())); ok {
			return exact
		}
	case kind == "boolean" && numeric:
		return payload.Bool(f != 0)
	case kind == "number" && numeric:
		return payload.Float(f)
	}
	return v
}
