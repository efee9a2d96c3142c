package connect

import (
	"context"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/reading"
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
	// Value. An error is permanent.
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
		decoder := framed.Of(f.decoder.Mappings)
		if v, err = decoder.Value(ctx, &m); err != nil {
			return err
		}
		schema, _, _ = serde.Unframe(m.Header(serde.ValueHeader), m.Value)
		if schema, err = decoder.Numbered(ctx, schema); err != nil {
			return err
		}
	}
	value, size, err := f.Sink.(SchemaSink).ConvertValue(it.row.Record, schema, v)
	it.row.Value, it.write, it.readings = value, err == nil, size/bytesPerReading
	return err
}
