// Package reading connects the bridge's Kafka consumers to core/payload, and tracks how often a device reports.
//
// Reading, ParseTopic, Decode and Field are the interface of earlier releases. They forward to core/payload.
package reading

import (
	"sluice/core/payload"
	"sluice/core/payload/decode"
)

// Reading is a numeric reading. New code uses payload.Reading.
type Reading struct {
	Source
	Value float64
	Unit  string
	Time  int64  // milliseconds since 1970
	Place *Place // nil if the payload has no position
}

// Place is a position in degrees (WGS 84).
type Place = payload.Position

// Source identifies a series. Kind is its measure.
type Source struct{ Zone, Kind, Device string }

// SourceOf returns the series of a reading.
func SourceOf(r *payload.Reading) Source { return Source{r.Zone, r.Measure, r.Device} }

// Numeric converts a reading, with booleans as 0 or 1. It reports false for text.
func Numeric(r *payload.Reading) (Reading, bool) {
	v, ok := r.Value.Float()
	return Reading{SourceOf(r), v, r.Unit, r.Time, r.Position}, ok
}

// ParseTopic forwards to decode.ParseCity.
func ParseTopic(topic string) (Source, bool) {
	c, ok := decode.ParseCity(topic)
	return Source{c.Zone, c.Measure, c.Device}, ok
}

// Decode returns the main value of a payload as a reading of s. Each name in a SenML pack with several names is a
// measure of its own.
func Decode(s Source, data []byte, timeMs int64) (out []Reading, ok bool) {
	const main = "\x01" // a measure that no payload names
	var result decode.Result
	decode.Default().Decode(&payload.Message{Key: []byte("city/z/" + main + "/d"), Value: data, Time: timeMs}, &result)
	for i := range result.Readings {
		r, numeric := Numeric(&result.Readings[i])
		if r.Zone, r.Device = s.Zone, s.Device; r.Kind == main {
			r.Kind = s.Kind
		} else if result.Format != "senml" || r.Kind[:1] == main {
			continue
		}
		if numeric {
			out = append(out, r)
		}
	}
	return out, len(out) > 0
}

// Field forwards to decode.Field.
func Field(data []byte, path string) (float64, bool) { return decode.Field(data, path) }
