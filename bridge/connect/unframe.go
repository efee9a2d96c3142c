package connect

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/reading"
	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/payload/framed"
	"sluice/core/serde"
)

// convertWhole converts a record for a sink that stores it whole. One that names a schema reaches the sink as JSON. If
// it cannot be decoded, it may be binary data that only begins like an id, so the sink gets it unchanged.
func (f *feed) convertWhole(it *item) (err error) {
	r, reason := f.unframe(it.row.Record)
	if errors.Is(reason, payload.ErrSchemaUnavailable) {
		return reason
	}
	it.row.Value, err = f.Sink.Convert(r)
	if it.write = err == nil; reason == nil {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: %w", err, reason)
	}
	it.skippedFields = 1
	m := reading.MessageOf(r)
	f.runner.undecodedOf(f.Name).Add(&m, &decode.Result{Source: decode.SourceOf(&m)},
		"the record is stored without decoding: "+reason.Error(), time.Now())
	return nil
}

// unframe returns a copy of a record with its value and key decoded, or else the record itself.
func (f *feed) unframe(r *kgo.Record) (*kgo.Record, error) {
	m, schemas := reading.MessageOf(r), framed.Of(f.decoder.Mappings)
	if schemas == nil || !f.decoder.Mappings.Decoder().NeedsSchema(&m) {
		return r, nil
	}
	value, _, err := schemas.ValueJSON(&m)
	if err != nil {
		return r, err
	}
	decoded := *r
	decoded.Key, decoded.Value = schemas.KeyText(&m), value
	decoded.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool {
		return h.Key == serde.KeyHeader || h.Key == serde.ValueHeader
	})
	return &decoded, nil
}
