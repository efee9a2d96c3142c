package reading

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload/decode"
)

// LoadSchema fetches the schemas that decoding a record needs. After an error the record must be read again later,
// because decoding it now would report it as unrecognised.
func LoadSchema(ctx context.Context, mappings *decode.Source, r *kgo.Record) error {
	d := mappings.Decoder()
	if d.Schemas() == nil || r.Attrs.IsControl() {
		return nil
	}
	m := MessageOf(r)
	if err := d.LoadSchemas(ctx, &m); err != nil {
		return fmt.Errorf("decode topic %s: %w", r.Topic, err)
	}
	return nil
}

// LoadSchemas is LoadSchema for all records of a poll. It also waits for the device registry.
func LoadSchemas(ctx context.Context, mappings *decode.Source, fetches kgo.Fetches) error {
	if devices := mappings.Decoder().Resolver(); devices != nil && !fetches.Empty() {
		if err := devices.Await(ctx); err != nil {
			return err
		}
	}
	if mappings.Decoder().Schemas() == nil {
		return nil
	}
	for r := range fetches.RecordsAll() {
		if err := LoadSchema(ctx, mappings, r); err != nil {
			return err
		}
	}
	return nil
}
