// Package framed decodes keys and values that name a schema of a registry, in their first bytes or in a header.
//
// It links all schema languages, so sluice-edge must not import it. Package decode knows it only as payload.Schemas.
package framed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/serde"
)

var (
	// ErrNotFramed is returned for a key or value that names no schema.
	ErrNotFramed = errors.New("the payload does not begin with a schema id")
	// ErrNotFound is how a Source says that the registry has no such schema.
	ErrNotFound = errors.New("the schema is not in the registry")
	// ErrDenied is how a Source says that the user may not read this schema. It is final like ErrNotFound, because
	// any producer could otherwise stop a consumer by naming another subject's schema.
	ErrDenied = errors.New("access is denied: grant Describe on the topic that the schema's subject is named after")
)

// Source fetches schemas. Any error other than ErrNotFound and ErrDenied means that the registry is unavailable.
type Source interface {
	ByID(ctx context.Context, id serde.ID) (serde.Definition, error)
	ByReference(ctx context.Context, ref serde.Reference) (serde.Definition, error)
}

// Of returns the Decoder that was given to mappings.WithSchemas, or nil.
func Of(mappings *decode.Source) *Decoder {
	d, _ := mappings.Decoder().Schemas().(*Decoder)
	return d
}

// part is the key or the value of a message.
type part struct {
	id     serde.ID
	data   []byte
	framed bool
}

func keyOf(m *payload.Message) (p part) {
	p.id, p.data, p.framed = serde.Unframe(m.Header(serde.KeyHeader), m.Key)
	return p
}

func valueOf(m *payload.Message) (p part) {
	p.id, p.data, p.framed = serde.Unframe(m.Header(serde.ValueHeader), m.Value)
	return p
}

// Value decodes a message's value, and fetches its schema if necessary. An error that wraps
// payload.ErrSchemaUnavailable is temporary.
func (d *Decoder) Value(ctx context.Context, m *payload.Message) (serde.Value, error) {
	return d.value(ctx, valueOf(m), serde.Plain)
}

// Key is Value for the key.
func (d *Decoder) Key(ctx context.Context, m *payload.Message) (serde.Value, error) {
	return d.value(ctx, keyOf(m), serde.Plain)
}

// TypedValue is Value in the form serde.Typed.
func (d *Decoder) TypedValue(ctx context.Context, m *payload.Message) (serde.Value, error) {
	return d.value(ctx, valueOf(m), serde.Typed)
}

// TypedKey is TypedValue for the key.
func (d *Decoder) TypedKey(ctx context.Context, m *payload.Message) (serde.Value, error) {
	return d.value(ctx, keyOf(m), serde.Typed)
}

func (d *Decoder) value(ctx context.Context, p part, form serde.Form) (serde.Value, error) {
	if !p.framed {
		return serde.Value{}, ErrNotFramed
	}
	s, err := d.Schema(ctx, p.id)
	if err != nil {
		return serde.Value{}, err
	}
	v, err := serde.DecodeAs(s, form, p.data)
	return v, p.mismatch(err)
}

func (p part) mismatch(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the payload does not match schema %s: %w", p.id, err)
}

// ValueJSON returns a message's value as JSON, and its format: avro, protobuf or json-schema. Like Unframe, it uses
// only the schemas that Load has fetched.
func (d *Decoder) ValueJSON(m *payload.Message) (out []byte, format string, err error) {
	v, format, err := d.decode(valueOf(m), serde.Reversible)
	if err != nil {
		return nil, format, err
	}
	return serde.AppendJSON(nil, v.Data), format, nil
}

// KeyText returns the key of a message whose key and value name a schema, as JSON or, for a string, as its text. It
// returns any other key unchanged.
func (d *Decoder) KeyText(m *payload.Message) []byte { return d.keyText(m, serde.Reversible) }

func (d *Decoder) keyText(m *payload.Message, form serde.Form) []byte {
	if p := keyOf(m); p.framed && d.Framed(m) {
		if v, _, err := d.decode(p, form); err == nil {
			return unquote(serde.AppendJSON(nil, v.Data))
		}
	}
	return m.Key
}

const jsonFormat = "json-schema"

// decode decodes a part whose schema is loaded, and returns the name of its format.
func (d *Decoder) decode(p part, form serde.Form) (v serde.Value, format string, err error) {
	if !p.framed {
		return v, "", ErrNotFramed
	}
	s, err := d.cached(p.id)
	if err != nil {
		return v, "", err
	}
	if format = strings.ToLower(s.Type()); s.Type() == serde.JSON {
		if format = jsonFormat; form == serde.Plain { // which would add the absent properties as nulls
			form = serde.Reversible
		}
	}
	v, err = serde.DecodeAs(s, form, p.data)
	return v, format, p.mismatch(err)
}

// unquote returns the text of a JSON string, and any other JSON unchanged.
func unquote(document []byte) []byte {
	if document[0] != '"' {
		return document
	}
	v, _ := serde.ParseJSON(document) // AppendJSON wrote it
	text, _ := v.(string)
	return append([]byte{}, text...)
}

// Framed implements payload.Schemas.
func (d *Decoder) Framed(m *payload.Message) bool { return valueOf(m).framed }

// Load implements payload.Schemas.
func (d *Decoder) Load(ctx context.Context, m *payload.Message) error {
	// A key is looked up only beside a value with a schema, because a key that is a number often begins with zeros.
	for _, p := range [...]part{valueOf(m), keyOf(m)} {
		if !p.framed {
			break
		}
		if _, err := d.Schema(ctx, p.id); errors.Is(err, payload.ErrSchemaUnavailable) {
			return err
		} else if err != nil {
			break
		}
	}
	return nil
}

// Unframe implements payload.Schemas.
func (d *Decoder) Unframe(m *payload.Message) (format string, err error) {
	_, format, err = d.unframe(m)
	return format, err
}

func (d *Decoder) unframe(m *payload.Message) (serde.Value, string, error) {
	v, format, err := d.decode(valueOf(m), serde.Lenient)
	shown := v
	if err == nil && format == jsonFormat {
		shown, _, err = d.decode(valueOf(m), serde.Reversible)
	}
	if err == nil { // the key names devices, so its form must never change
		m.Key, m.Value = d.keyText(m, serde.Plain), unquote(serde.AppendJSON(nil, shown.Data))
	}
	return v, format, err
}

// UnframeDocument is Unframe, and also returns the value as a document with the schema's types. That is nil for a
// single value, such as a string, which is a payload of its own.
func (d *Decoder) UnframeDocument(m *payload.Message) (document *payload.Node, format string, err error) {
	v, format, err := d.unframe(m)
	switch v.Data.(type) {
	case serde.Object, []any:
		b := builder{open: format == jsonFormat}
		n := b.node(v.Data, v.Type, 0)
		return &n, format, cmp.Or(err, b.err)
	}
	return nil, format, err
}
