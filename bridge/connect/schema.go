package connect

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/reading"
	"sluice/core/payload"
	"sluice/core/payload/framed"
	"sluice/core/serde"
)

// bytesPerReading converts the size of a row to readings, so that readingsMax limits both kinds of rows.
const bytesPerReading = 128

// SchemaSink is a Sink that can store the fields of records that have a registered schema. The connector then decodes
// the records, and calls ConvertValue instead of Convert.
type SchemaSink interface {
	Sink
	// UsesSchemas reports whether the sink is configured to do so.
	UsesSchemas() bool
	// SetLogger is called before Open, with the logger for warnings about changes of a schema.
	SetLogger(*slog.Logger)
	// ConvertValue gives a record the form that Write expects, and returns its size in bytes. A tombstone has the zero
	// Value. A JSON object without a schema has no Type. An error is permanent.
	ConvertValue(r *kgo.Record, schema serde.ID, v serde.Value) (value any, size int, err error)
}

// UsesSchemas reports whether the connector needs Options.Mappings to have a schema registry.
func (c *Connector) UsesSchemas() bool {
	sink, ok := c.Sink.(SchemaSink)
	return ok && sink.UsesSchemas()
}

// decodeWithSchema converts the record of an item for a SchemaSink.
func (f *feed) decodeWithSchema(ctx context.Context, it *item) (err error) {
	m := reading.MessageOf(it.row.Record)
	var v serde.Value
	var schema serde.ID
	if m.Value != nil {
		if schema, v, err = f.decodeValue(ctx, &m, (*framed.Decoder).Value); err != nil {
			return err
		}
		if _, isObject := v.Data.(serde.Object); v.Type == nil && !isObject {
			return errNoFields
		}
	}
	value, size, err := f.Sink.(SchemaSink).ConvertValue(it.row.Record, schema, v)
	it.row.Value, it.write, it.readings = value, err == nil, size/bytesPerReading
	return err
}

// FieldSink is a Sink that can store a column for each field of a record, with all the types that its schema declares.
// The connector then decodes the records, and calls ConvertFields instead of Convert. It needs a registry only for
// records that name a schema.
type FieldSink interface {
	Sink
	// UsesFields reports whether the sink is configured to do so, and whether it needs Fields.Key.
	UsesFields() (values, keys bool)
	// ConvertFields gives a record the form that Write expects, and returns its size in bytes. It returns nil for a record
	// to ignore. An error is permanent.
	ConvertFields(r *kgo.Record, f Fields) (value any, size int, err error)
}

// Fields is a decoded record. A key or value without a schema has no Type; its Data is then JSON as serde.ParseJSON
// returns it, or for a key also a string or bytes. The Data of a tombstone is nil.
type Fields struct {
	Schema     serde.ID // of the value; zero unless it is registered
	Key, Value serde.Value
}

var errNoFields = fmt.Errorf("%w, and is not a JSON object", framed.ErrNotFramed)

// decodeFields converts the record of an item for a FieldSink.
func (f *feed) decodeFields(ctx context.Context, sink FieldSink, keys bool, it *item) (err error) {
	m := reading.MessageOf(it.row.Record)
	var fields Fields
	if m.Value != nil {
		if fields.Schema, fields.Value, err = f.decodeValue(ctx, &m, (*framed.Decoder).TypedValue); err != nil {
			return err
		}
	}
	if keys && m.Key != nil {
		if fields.Key, err = f.decodeKey(ctx, &m); err != nil {
			return fmt.Errorf("decode the key: %w", err)
		}
	}
	value, size, err := sink.ConvertFields(it.row.Record, fields)
	it.row.Value, it.readings = value, size/bytesPerReading
	it.write, it.ignored = err == nil && value != nil, err == nil && value == nil
	return err
}

// decodeValue decodes a value with its registered schema, with the schema in its envelope, or as plain JSON.
func (f *feed) decodeValue(
	ctx context.Context, m *payload.Message,
	decode func(*framed.Decoder, context.Context, *payload.Message) (serde.Value, error),
) (schema serde.ID, v serde.Value, err error) {
	id, _, isFramed := serde.Unframe(m.Header(serde.ValueHeader), m.Value)
	switch decoder := framed.Of(f.decoder.Mappings); {
	case isFramed && decoder != nil:
		if v, err = decode(decoder, ctx, m); err == nil {
			schema, err = decoder.Numbered(ctx, id)
		}
	case utf8.Valid(m.Value) && json.Valid(m.Value):
		v, err = f.envelopes.Decode(m.Value)
	case isFramed:
		err = fmt.Errorf("the payload appears to begin with the id of schema %s: set schemaRegistry.urls", id)
	default:
		err = errNoFields
	}
	return schema, v, err
}

// decodeKey is like decodeValue, but only an object or a quoted string is JSON: the key 007 stays text.
func (f *feed) decodeKey(ctx context.Context, m *payload.Message) (serde.Value, error) {
	if decoder := framed.Of(f.decoder.Mappings); decoder != nil {
		// A binary number often begins like a schema id, and the sink may find its key in the value.
		if v, err := decoder.TypedKey(ctx, m); err == nil || errors.Is(err, payload.ErrSchemaUnavailable) {
			return v, err
		}
	}
	switch {
	case !utf8.Valid(m.Key) || bytes.IndexByte(m.Key, 0) >= 0:
		return serde.Value{Data: m.Key}, nil
	case bytes.IndexAny(m.Key, `{"`) == 0 && json.Valid(m.Key):
		return f.envelopes.Decode(m.Key)
	}
	return serde.Value{Data: string(m.Key)}, nil
}
