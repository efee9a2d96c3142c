// Package influx decodes InfluxDB line protocol. Each field is a reading, and an invalid line or field does not affect
// the others.
//
// Labels are not part of a series' identity, so the tag values are also in the names. Tags such as host and device name
// the device, and the other values go into the measure: cpu,cpu=cpu0,host=web1 usage_idle=97 is the measure
// cpu.cpu0.usage_idle of the device web1. Without such a tag, all values name the device. The tags unit and zone set
// the reading's unit and zone.
package influx

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"sluice/core/payload"
)

// Format implements payload.Format.
type Format struct{}

// Name implements payload.Format.
func (Format) Name() string { return "influx" }

// detectLinesMax limits the lines that Detect parses.
const detectLinesMax = 8

// Detect reports whether the gateway marked the payload, or at least half of its first lines are line protocol.
func (Format) Detect(in *payload.Input) bool {
	if in.Header(HeaderPrecision) != nil {
		return true
	}
	if bytes.IndexByte(in.Value, '=') < 0 {
		return false
	}
	seen, plausible := 0, 0
	for number, line := range Lines(in.Value) {
		if p, err := parse(number, line); err == nil && p.isPlausible() {
			plausible++
		}
		if seen++; 2*plausible >= seen || seen == detectLinesMax {
			break
		}
	}
	return plausible > 0 && 2*plausible >= seen
}

// proseWords begin log messages and commands that are also valid lines, such as "error code=5".
var proseWords = strings.Fields("trace debug info notice warn warning err error fatal panic failed ok get set")

// isPlausible reports whether a valid line is unlikely to be text that has the same syntax by chance.
func (p *point) isPlausible() bool {
	if _, err := p.parseTimestamp(); err != nil || !isWord(p.measurement) {
		return false
	}
	if len(p.tags) > 0 {
		return true
	}
	return slices.ContainsFunc(p.fields, func(f field) bool { return f.err == nil && isWord(f.name) }) &&
		(p.timestamp != "" || !slices.Contains(proseWords, strings.ToLower(p.measurement)))
}

// isWord reports whether s could be a name. Home Assistant uses units as measurements.
func isWord(s string) bool {
	return !strings.HasSuffix(s, ":") && !strings.ContainsFunc(s, func(r rune) bool {
		return r < unicode.MaxASCII && !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-./:% ", r)
	})
}

var errNoLines = errors.New("the payload has no lines")

// Decode implements payload.Format.
func (Format) Decode(in *payload.Input, out *payload.Batch) error {
	points := parseAll(in.Value, out)
	if len(points) == 0 && out.Skipped == 0 {
		return errNoLines
	}
	all := make([]series, len(points))
	for i := range points {
		all[i] = points[i].series()
	}
	shared := collisions(points, all)
	unit := cmp.Or(precisions[string(in.Header(HeaderPrecision))], time.Nanosecond)
	for i, s := range all {
		p := &points[i]
		r := payload.Reading{Time: in.Time, Zone: s.zone, Device: s.device, Unit: s.unit, Labels: s.labels}
		if !in.FixedTime {
			at, err := p.timeOf(unit, in.Time)
			if r.SetTime(at); err != nil {
				out.Warn("line %d: %v; the Kafka record's timestamp is used", p.line, err)
			}
			out.Dated = out.Dated || err == nil && p.timestamp != ""
		}
		for _, f := range p.fields {
			prefix := s.prefix
			if shared[seriesKey{s.zone, s.device, s.prefix, f.name}] {
				prefix = dotted(p.measurement, s.tagSet)
			}
			r.Measure, r.Value, r.Primary = measure(prefix, f.name), f.value, f.name == "value" && len(points) == 1
			switch reason := r.Check(); {
			case f.err != nil:
				out.Skip(r.Measure, fmt.Sprintf("%v in line %d", f.err, p.line))
			case reason != "":
				out.Skip(r.Measure, fmt.Sprintf("%s in line %d", reason, p.line))
			default:
				out.Add(r)
			}
		}
	}
	return nil
}

// parseAll returns the valid lines, and reports the others.
func parseAll(body []byte, out *payload.Batch) (points []point) {
	fields := 0
	for number, line := range Lines(body) {
		if fields >= payload.FieldsMax {
			out.Warn("ignored line %d and all later lines: the message has more than %d fields", number, payload.FieldsMax)
			break
		}
		p, err := parse(number, line)
		if err != nil {
			out.Partial = true
			out.Warn("line %d: %v", number, err)
			continue
		}
		points, fields = append(points, p), fields+len(p.fields)
	}
	return points
}
