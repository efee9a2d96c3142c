package influx

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"sluice/bridge/connect"
	"sluice/core/payload"
)

// point is one reading.
type point struct {
	time  int64  // in milliseconds
	nanos int32  // beyond them
	line  []byte // with its line break
	row   int    // the index of its record in a write
}

// nanosDigits turn a timestamp in milliseconds into one in nanoseconds.
const nanosDigits = 6

// tags are the names of the labels that become tags.
type tags []string

func (t tags) has(label string) bool { return slices.Contains(t, label) || slices.Contains(t, "*") }

// unit returns the tag for a reading's unit. An inferred one is a tag only on request, so that a release which infers
// more units starts no new series.
func (t tags) unit(r *payload.Reading) string {
	if r.UnitInferred && !t.has("unit") {
		return ""
	}
	return r.Unit
}

// tagName adds a prefix to a label's name if a server reserves it, or if it could be that of another tag or a field.
func tagName(label string) string {
	const prefix = "label_"
	if slices.Contains(reservedNames, label) || strings.HasPrefix(label, "_") || strings.HasPrefix(label, prefix) {
		return prefix + label
	}
	return label
}

var reservedNames = append(connect.AllColumns().Header(), "field", "db")

// appendLine appends a reading in line protocol. It appends nothing if the reading has no field. Each field always has
// the same type, so devices cannot cause a type conflict.
func appendLine(b []byte, measurement string, t tags, columns connect.Columns, r *payload.Reading) []byte {
	start := len(b)
	b = append(b, measurement...)
	standard := [...][2]string{{"device", r.Device}, {"measure", r.Measure}, {"unit", t.unit(r)}, {"zone", r.Zone}}
	for _, tag := range standard {
		if tag[1] != "" { // the protocol has no empty tags
			b = appendTagValue(append(append(append(b, ','), tag[0]...), '='), tag[1])
		}
	}
	for _, l := range r.Labels {
		if t.has(l.Name) {
			b = appendTagValue(append(appendTagValue(append(b, ','), tagName(l.Name)), '='), l.Value)
		}
	}
	separator := byte(' ')
	field := func(name, value string) {
		b, separator = append(append(append(append(b, separator), name...), '='), value...), ','
	}
	if f, ok := r.Value.Float(); ok && !math.IsNaN(f) && !math.IsInf(f, 0) {
		field("value", strconv.FormatFloat(f, 'g', -1, 64))
	}
	for _, c := range columns {
		switch text, ok := c.Cell(r); {
		case !ok:
		case c.Type == connect.NumberColumn:
			field(c.Name, text)
		case c.Type == connect.IntegerColumn:
			if _, err := strconv.ParseInt(text, 10, 64); err == nil { // InfluxDB 1 has no unsigned integers
				field(c.Name, text+"i")
			}
		default:
			field(c.Name, `"`+stringEscaper.Replace(text)+`"`)
		}
	}
	if separator == ' ' {
		return b[:start]
	}
	return append(strconv.AppendInt(append(b, ' '), r.Time, 10), '\n')
}

var stringEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// appendTagValue escapes a tag's value. Line protocol cannot represent a line break or a final backslash, and the
// servers disagree about a backslash before a special character. These are percent-encoded.
func appendTagValue(b []byte, value string) []byte {
	const escaped = ", ="
	for i := range len(value) {
		switch c := value[i]; {
		case strings.IndexByte(escaped, c) >= 0:
			b = append(b, '\\', c)
		case c == '\n', c == '\r', c == '\\' && (i+1 == len(value) || strings.IndexByte(escaped+`\`, value[i+1]) >= 0):
			b = fmt.Appendf(b, "%%%02X", c)
		default:
			b = append(b, c)
		}
	}
	return b
}
