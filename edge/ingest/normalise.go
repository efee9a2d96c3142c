package ingest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"sluice/core/record"
	"sluice/edge/buffer"
)

const (
	formatAuto      = "auto"
	formatJSON      = "json"
	formatCBOR      = "cbor"
	formatSenMLJSON = "senml-json"
	formatSenMLCBOR = "senml-cbor"
	formatRaw       = "raw"

	normaliseJSON  = "json"
	normaliseSenML = "senml"
)

// timestampSource says where a record's time comes from.
type timestampSource struct {
	kind  byte // 0 gateway, 's' senml, 'j' JSON field
	field string
}

func parseTimestamp(text string) timestampSource {
	if field, ok := strings.CutPrefix(text, "json:"); ok {
		return timestampSource{'j', field}
	}
	if text == "senml" {
		return timestampSource{kind: 's'}
	}
	return timestampSource{}
}

func (t timestampSource) gateway() bool { return t.kind == 0 }

// normalise makes the records of a rule that looks into the payload. One that cannot be understood goes as it came.
func (c *route) normalise(in *Input, m buffer.Message, s *Scratch) []buffer.Message {
	out, err := c.understand(in, m, s)
	if err != nil {
		m.Headers = append(s.headers, record.Header{Key: HeaderError, Value: []byte(err.Error())})
		return append(s.Entry.Messages[:0], m)
	}
	return out
}

func (c *route) understand(in *Input, m buffer.Message, s *Scratch) ([]buffer.Message, error) {
	format := c.rule.Format
	if format == "" || format == formatAuto {
		format = Detect(in.ContentType, in.Payload)
	}
	if c.rule.Normalise == normaliseSenML || c.timestamp.kind == 's' {
		return c.senml(format, in, m, s)
	}
	value, err := toJSON(format, in.Payload)
	if err != nil {
		return nil, err
	}
	m.Headers = s.headers
	if c.rule.Normalise == normaliseJSON {
		m.Value = value
		m.Headers = withType(s.headers, "application/json")
	}
	if c.timestamp.kind == 'j' {
		if t, err := jsonTime(value, c.timestamp.field, c.zone, in.Time); err == nil {
			m.TimestampMs = t
		} else { // the arrival time stays
			m.Headers = append(m.Headers, record.Header{Key: HeaderError, Value: []byte(err.Error())})
		}
	}
	return append(s.Entry.Messages[:0], m), nil
}

// withType replaces the content type, in memory of its own.
func withType(headers []record.Header, contentType string) []record.Header {
	out := make([]record.Header, 0, len(headers)+1)
	for _, h := range headers {
		if h.Key != HeaderType {
			out = append(out, h)
		}
	}
	return append(out, record.Header{Key: HeaderType, Value: []byte(contentType)})
}

// senml resolves a pack. With normalise it becomes one record per measurement, else only the time is taken from it.
func (c *route) senml(format string, in *Input, m buffer.Message, s *Scratch) ([]buffer.Message, error) {
	pack, err := ParseSenML(format == formatSenMLCBOR || format == formatCBOR, in.Payload, in.Time)
	if err != nil {
		return nil, err
	}
	if c.rule.Normalise != normaliseSenML {
		m.Headers = s.headers
		if c.timestamp.kind == 's' {
			m.TimestampMs, m.Headers = recordTime(&pack[0], in.Time, s.headers)
		}
		return append(s.Entry.Messages[:0], m), nil
	}
	headers := withType(s.headers, "application/senml+json")
	out := s.Entry.Messages[:0]
	for _, r := range pack {
		one := m
		one.Headers = headers
		if one.Value, err = json.Marshal([]Measurement{r}); err != nil {
			return nil, fmt.Errorf("encode senml: %w", err)
		}
		if c.timestamp.kind == 's' {
			one.TimestampMs, one.Headers = recordTime(&r, in.Time, headers)
		}
		out = append(out, one)
	}
	return out, nil
}

// Detect guesses a payload's format by its content type, else by its first bytes.
func Detect(contentType string, payload []byte) string {
	kind, _, _ := strings.Cut(contentType, ";")
	kind = strings.ToLower(strings.TrimSpace(kind))
	switch kind {
	case "application/json", "text/json":
		return formatJSON
	case "application/senml+json":
		return formatSenMLJSON
	case "application/cbor":
		return formatCBOR
	case "application/senml+cbor":
		return formatSenMLCBOR
	case "application/octet-stream", "text/plain":
		return formatRaw
	}
	switch { // RFC 6839, RFC 8949: the suffix names the form of any such type
	case strings.HasSuffix(kind, "+json"):
		return formatJSON
	case strings.HasSuffix(kind, "+cbor"):
		return formatCBOR
	}
	trimmed := bytes.TrimLeft(payload, " \t\r\n")
	switch {
	case len(trimmed) == 0:
		return formatRaw
	case trimmed[0] == '{' || trimmed[0] == '[' && json.Valid(trimmed):
		return formatJSON
	case payload[0]>>5 == 4: // a CBOR array: SenML-CBOR is one of maps
		return formatSenMLCBOR
	case payload[0]>>5 == 5:
		return formatCBOR
	}
	return formatRaw
}

// toJSON returns payload as JSON: raw bytes become a string.
func toJSON(format string, payload []byte) ([]byte, error) {
	switch format {
	case formatJSON, formatSenMLJSON:
		if !json.Valid(payload) {
			return nil, fmt.Errorf("the payload is not JSON")
		}
		return payload, nil
	case formatCBOR, formatSenMLCBOR:
		v, err := DecodeCBOR(payload)
		if err != nil {
			return nil, err
		}
		return json.Marshal(v)
	}
	return json.Marshal(string(payload))
}
