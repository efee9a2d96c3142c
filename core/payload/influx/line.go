package influx

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/influxdata/line-protocol/v2/lineprotocol"

	"sluice/core/payload"
)

// Lines returns the lines of a body with their numbers, without blank lines and comments. A line feed in a quoted
// string does not end a line.
func Lines(body []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		rest := body
		for number := 1; len(rest) > 0; number++ {
			line, after, _ := bytes.Cut(rest, []byte{'\n'})
			if text := payload.Trim(line); len(text) > 0 && text[0] != '#' {
				if bytes.IndexByte(line, '"') >= 0 {
					line, after = cut(rest, '\n')
				}
				if !yield(number, payload.Trim(line)) {
					return
				}
				number += bytes.Count(line, []byte{'\n'})
			}
			rest = after
		}
	}
}

// cut slices text around the first separator that is neither escaped nor in a quoted string.
func cut(text []byte, separator byte) (before, after []byte) {
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == separator:
			return text[:i], text[i+1:]
		case c == '\\' && i+1 < len(text) && strings.IndexByte(", =", text[i+1]) >= 0:
			i++
		case c == '=':
			i += quotedLength(text[i+1:])
		}
	}
	return text, nil
}

// quotedLength returns the length of the quoted string at the start of text, or 0. A string whose closing quote does
// not end a field is unterminated, and must not swallow the lines after it.
func quotedLength(text []byte) int {
	if len(text) == 0 || text[0] != '"' {
		return 0
	}
	for i := 1; i < len(text); i++ {
		switch {
		case text[i] == '\\':
			i++
		case text[i] != '"':
		case i+1 == len(text) || strings.IndexByte(", \r\n\x00", text[i+1]) >= 0:
			return i + 1
		default:
			return 0
		}
	}
	return 0
}

// point is a parsed line.
type point struct {
	line        int
	measurement string
	tags        []payload.Label // sorted by name
	fields      []field
	timestamp   string // "" if there is none
}

type field struct {
	name  string
	value payload.Value
	err   error
}

var errNoFields = errors.New("no fields: expected measurement[,tag=value] field=value [timestamp]")

// parse returns an error if the measurement or a tag is invalid. An invalid field has an error of its own.
func parse(number int, line []byte) (point, error) {
	if !utf8.Valid(line) {
		line = []byte(payload.CleanText(string(line)))
	}
	p := point{line: number}
	end := 1 // of the tags, in which quotes have no meaning
	for end < len(line) && (line[end] != ' ' || line[end-1] == '\\') {
		end++
	}
	fields, after := cut(bytes.TrimLeft(line[min(end, len(line)):], " "), ' ')
	if bytes.IndexByte(fields, '=') < 0 {
		return p, errNoFields
	}
	p.timestamp = string(bytes.TrimSpace(after))
	d := lineprotocol.NewDecoderWithBytes(line)
	if err := p.parseSeries(d); err != nil {
		return p, err
	}
	// The decoder abandons a line at its first invalid field. Each field after that gets a decoder of its own.
	for failed := false; len(fields) > 0 && len(p.fields) <= payload.FieldsMax; {
		var text []byte
		if text, fields = cut(fields, ','); failed {
			d = lineprotocol.NewDecoderWithBytes(append([]byte("m "), text...))
			d.Next()
		}
		f := nextField(d, text)
		p.fields, failed = append(p.fields, f), failed || f.err != nil
	}
	return p, nil
}

func (p *point) parseSeries(d *lineprotocol.Decoder) error {
	d.Next()
	measurement, err := d.Measurement()
	if len(measurement) > payload.NameBytesMax {
		return fmt.Errorf("the measurement is longer than %d bytes", payload.NameBytesMax)
	}
	p.measurement = string(measurement)
	for err == nil {
		var name, value []byte
		if name, value, err = d.NextTag(); name == nil {
			break
		}
		p.tags = append(p.tags, payload.Label{Name: string(name), Value: string(value)})
	}
	if syntax, ok := errors.AsType[*lineprotocol.DecodeError](err); ok {
		return fmt.Errorf("invalid measurement or tag at column %d: expected measurement[,tag=value]", syntax.Column)
	}
	slices.SortStableFunc(p.tags, func(a, b payload.Label) int { return strings.Compare(a.Name, b.Name) })
	return err
}

// nextField decodes the field whose text is given.
func nextField(d *lineprotocol.Decoder, text []byte) field {
	name, v, err := d.NextField()
	if err != nil || name == nil {
		name, value := cut(text, '=')
		return field{name: string(name), err: fmt.Errorf("invalid value %q", payload.Abbreviate(string(value)))}
	}
	f := field{name: string(name)}
	switch v.Kind() {
	case lineprotocol.Int:
		f.value = payload.Int(v.IntV())
	case lineprotocol.Uint:
		f.value = payload.Uint(v.UintV())
	case lineprotocol.Float:
		f.value = payload.Float(v.FloatV())
	case lineprotocol.Bool:
		f.value = payload.Bool(v.BoolV())
	default:
		f.value = payload.String(v.StringV())
	}
	return f
}

// parseTimestamp returns 0 if the line has no timestamp.
func (p *point) parseTimestamp() (int64, error) {
	if p.timestamp == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(p.timestamp, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("invalid timestamp %q: expected an integer", payload.Abbreviate(p.timestamp))
	}
	return n, nil
}

// Validate returns an error that names the first invalid line of a body. No timestamp is invalid because of the
// precision: Format uses the record's time for one that is out of range.
func Validate(body []byte, precision string) error {
	if _, err := ParsePrecision(precision); err != nil {
		return err
	}
	empty := true
	for number, line := range Lines(body) {
		if err := validateLine(line); err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
		empty = false
	}
	if empty {
		return errNoLines
	}
	return nil
}

func validateLine(line []byte) error {
	p, err := parse(0, line)
	if err != nil {
		return err
	}
	for _, f := range p.fields {
		if f.err != nil {
			return fmt.Errorf("field %q: %w", payload.Abbreviate(f.name), f.err)
		}
	}
	_, err = p.parseTimestamp()
	return err
}
