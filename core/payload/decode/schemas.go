package decode

import (
	"bytes"
	"context"
	"errors"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/payload/json"
)

var errFramed = errors.New("the payload is binary and may begin with a schema id. " +
	"If it uses a schema registry, set schemaRegistry.urls on the bridge or connector. " +
	`Otherwise, parse it in a mapping with "format: bytes" and jq`)

// WithSchemas returns a Source whose decoders also decode records that name a schema. It must be called before s is
// used, and s must not be used afterwards.
func (s *Source) WithSchemas(schemas payload.Schemas) *Source {
	if s == nil {
		s = Fixed(Default())
	}
	state := *s.state.Load()
	d := *state.decoder
	s.schemas, d.schemas, state.decoder = schemas, schemas, &d
	s.state.Store(&state)
	return s
}

// Schemas returns what was given to Source.WithSchemas, or nil.
func (d *Decoder) Schemas() payload.Schemas { return d.schemas }

// LoadSchemas fetches the schemas that Decode needs for a message. After an error, which wraps
// payload.ErrSchemaUnavailable, the caller must try again later instead of decoding the message.
func (d *Decoder) LoadSchemas(ctx context.Context, m *payload.Message) error {
	if d.schemas == nil || !d.schemas.Framed(m) {
		return nil
	}
	if len(d.mappings) > 0 {
		out := Result{in: payload.Input{Message: *m}}
		if out.locate(); d.takesRaw(&out) {
			return nil
		}
	}
	return d.schemas.Load(ctx, m)
}

// takesRaw reports whether a user's mapping ignores the message, or says that its format is not a schema's. A binary
// payload can begin like a schema id by chance.
func (d *Decoder) takesRaw(out *Result) bool {
	defer out.recover()
	if canonical.IsReading(&out.in.Message) {
		return false
	}
	letters := lettersOf(out.Source)
	for _, mp := range d.mappings {
		if mp.matches(out, letters) {
			return mp.Ignore || mp.format != nil && mp.format != (json.Format{})
		}
	}
	return false
}

// decodeFramed decodes a message that names a schema like one in JSON.
func (d *Decoder) decodeFramed(out *Result) {
	if d.takesRaw(out) {
		d.decodePlain(out)
		return
	}
	defer out.recover()
	format, err := d.schemas.Unframe(&out.in.Message)
	switch {
	case err == nil:
		out.detected, out.parseErr, out.in.Document, out.in.City = false, nil, nil, false
		out.locate()
		d.decodePlain(out)
		if out.unframed = out.in.Value; !canonical.IsReading(&out.in.Message) {
			out.Format = format
		}
	case errors.Is(err, payload.ErrSchemaUnknown) || errors.Is(err, payload.ErrSchemaUnavailable):
		if d.decodePlain(out); out.Err != nil {
			out.Err = err
		}
	default:
		out.Format, out.Err = format, err
	}
}

// Unframed returns the value of a message that names a schema, as JSON or text. It returns nil for other messages.
func (r *Result) Unframed() []byte { return r.unframed }

// looksFramed reports whether a value begins with a zero byte and an id of the size that registries give out.
func looksFramed(value []byte) bool {
	return len(value) > 5 && bytes.HasPrefix(value, []byte{0, 0}) && !bytes.HasPrefix(value, []byte{0, 0, 0, 0, 0})
}
