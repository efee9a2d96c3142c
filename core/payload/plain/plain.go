// Package plain decodes payloads that are one bare value, such as 21.5, true or ON. The topic names the device and the
// measure.
package plain

import (
	"errors"

	"sluice/core/payload"
)

// Format decodes a number or a boolean.
type Format struct{}

// Name implements payload.Format.
func (Format) Name() string { return "plain" }

// Detect implements payload.Format.
func (Format) Detect(in *payload.Input) bool {
	_, _, ok := payload.ParseScalar(string(unquote(in.Value)))
	return ok
}

var errNotNumeric = errors.New(`the payload is not a number or a boolean; a mapping with "format: text" keeps text`)

// Decode implements payload.Format.
func (Format) Decode(in *payload.Input, out *payload.Batch) error {
	v, unit, ok := payload.ParseScalar(string(unquote(in.Value)))
	if !ok {
		return errNotNumeric
	}
	out.Add(payload.Reading{Time: in.Time, Value: v, Unit: unit})
	return nil
}

// Text decodes any payload as one value: a number or a boolean if possible, and otherwise text.
type Text struct{}

// Name implements payload.Format.
func (Text) Name() string { return "text" }

// Detect reports false: any payload would match, so a mapping must select this format.
func (Text) Detect(*payload.Input) bool { return false }

// Decode implements payload.Format.
func (Text) Decode(in *payload.Input, out *payload.Batch) error {
	if (Format{}).Decode(in, out) != nil {
		out.Add(payload.Reading{Time: in.Time, Value: payload.String(string(unquote(in.Value)))})
	}
	return nil
}

// ParseIn returns the text as a document, for a jq program.
func (Text) ParseIn(_ *payload.Arena, data []byte) (*payload.Node, error) {
	text := payload.CleanText(string(payload.Trim(data)))
	return &payload.Node{Shape: payload.Scalar, Value: payload.String(text)}, nil
}

// Bytes presents a binary payload to a jq program as an array of numbers from 0 to 255.
type Bytes struct{}

// Name implements payload.Format.
func (Bytes) Name() string { return "bytes" }

// Detect reports false: any payload would match, so a mapping must select this format.
func (Bytes) Detect(*payload.Input) bool { return false }

// Decode returns an error: only a jq program can give the bytes a meaning.
func (Bytes) Decode(*payload.Input, *payload.Batch) error {
	return errors.New(`format "bytes" requires a jq program`)
}

// ParseIn implements payload.Syntax.
func (Bytes) ParseIn(_ *payload.Arena, data []byte) (*payload.Node, error) {
	if len(data) > payload.FieldsMax {
		return nil, payload.ErrTooManyFields
	}
	n := &payload.Node{Shape: payload.Array, Children: make([]payload.Node, len(data))}
	for i, b := range data {
		n.Children[i] = payload.Node{Shape: payload.Scalar, Value: payload.Int(int64(b))}
	}
	return n, nil
}

// unquote trims the payload and removes the quotes that a JSON encoder puts around a string.
func unquote(p []byte) []byte {
	p = payload.Trim(p)
	if len(p) >= 2 && p[0] == '"' && p[len(p)-1] == '"' {
		return p[1 : len(p)-1]
	}
	return p
}
