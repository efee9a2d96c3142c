package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/leader"
	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/payload/display"
)

// Message is a record prepared for display.
type Message struct {
	Partition int32      `json:"partition"`
	Offset    int64      `json:"offset"`
	Timestamp *time.Time `json:"timestamp"` // null where the record has none
	Key       *string    `json:"key"`       // null if absent or not UTF-8
	KeyB64    []byte     `json:"keyBase64,omitempty"`
	// Value is text, hexadecimal digits if Format is hex, or JSON for all formats other than text and raw.
	Value      *string          `json:"value"`
	ValueB64   []byte           `json:"valueBase64,omitempty"` // replaces Value if Format is raw and it is not UTF-8
	Format     string           `json:"format"`
	ValueBytes int              `json:"valueBytes"`
	Cut        bool             `json:"cut,omitempty"` // the value is truncated
	Headers    []display.Header `json:"headers"`
	// SchemaError is why a value that seems to name a schema is not decoded.
	SchemaError string `json:"schemaError,omitempty"`
	// Transaction is "aborted", or "open" while the outcome is unknown. It is absent for committed records.
	Transaction string `json:"transaction,omitempty"`
}

// viewer turns records into messages.
type viewer struct {
	topic  string
	decode string
	bytes  int
	indent bool

	schemas  display.Schemas              // nil unless they apply
	mappings *decode.Source               // with schemas
	load     func(*payload.Message) error // set with schemas
}

func (v *viewer) useSchemas(ctx context.Context, schemas display.Schemas) {
	if schemas == nil || v.decode != "auto" && v.decode != "readings" {
		return
	}
	var unavailable error // asking again for each record would use up the search's time
	v.schemas, v.mappings, v.load = schemas, v.mappings.WithSchemas(schemas), func(m *payload.Message) error {
		if unavailable == nil {
			unavailable = schemas.Load(ctx, m)
		}
		return unavailable
	}
}

// key returns a record's key as it is shown, and loads the schemas that the record names.
func (v *viewer) key(m *payload.Message) []byte {
	if v.schemas == nil || !v.schemas.Framed(m) {
		return m.Key
	}
	_ = v.load(m) // schemaError reports it
	return v.schemas.KeyText(m)
}

func (v *viewer) hasKey(r fetchedRecord, key string) bool {
	return string(r.Key) == key ||
		v.schemas != nil && string(v.key(&payload.Message{Key: r.Key, Value: r.Value, Headers: r.Headers})) == key
}

// schemaError returns why a value that names a schema cannot be decoded, or "".
func (v *viewer) schemaError(m *payload.Message) string {
	if v.schemas == nil || !v.schemas.Framed(m) {
		return ""
	}
	if _, _, err := v.schemas.ValueJSON(m); err != nil {
		return cmp.Or(v.load(m), err).Error()
	}
	return ""
}

func (v *viewer) message(partition int32, r fetchedRecord) Message {
	m := Message{
		Partition: partition, Offset: r.offset, Format: "null", ValueBytes: len(r.Value),
		Headers: []display.Header{}, Transaction: r.transaction,
	}
	if r.timestamp != display.NoTimestamp {
		at := display.ClampTime(time.UnixMilli(r.timestamp).UTC())
		m.Timestamp = &at
	}
	shown := payload.Message{Topic: v.topic, Key: r.Key, Value: r.Value, Headers: r.Headers, Time: r.timestamp}
	m.Key, m.KeyB64 = copyText(v.key(&shown))
	for _, h := range r.Headers {
		j := display.Header{Name: h.Key}
		j.Value, j.ValueB64 = copyText(h.Value)
		m.Headers = append(m.Headers, j)
	}
	if r.Value != nil && v.decode == "raw" {
		m.Value, m.ValueB64 = copyText(r.Value)
		m.Format = "raw"
	} else if r.Value != nil {
		text := ""
		text, m.Format = v.text(&shown)
		if m.Format == "hex" || m.Format == "text" {
			m.SchemaError = v.schemaError(&shown)
		}
		m.Value, m.Cut = truncate(text, v.bytes)
	}
	return m
}

// copyText copies a key or a header value, because the record's memory is reused.
func copyText(b []byte) (*string, []byte) {
	text, raw := display.TextOrBytes(b)
	return text, append([]byte(nil), raw...)
}

// text renders a value in the requested format, or else as text or hexadecimal digits.
func (v *viewer) text(r *payload.Message) (text, format string) {
	switch v.decode {
	case "hex":
		return v.hex(r.Value), "hex"
	case "text":
		return string(r.Value), "text"
	}
	if out, format, err := v.decoded(r); err == nil {
		if v.indent {
			var pretty bytes.Buffer
			if json.Indent(&pretty, out, "", "  ") == nil {
				out = pretty.Bytes()
			}
		}
		return string(out), format
	}
	if utf8.Valid(r.Value) {
		return string(r.Value), "text"
	}
	return v.hex(r.Value), "hex"
}

func (v *viewer) decoded(r *payload.Message) (out []byte, format string, err error) {
	if v.decode == "auto" {
		return display.DetectWith(v.schemas, r)
	}
	decode, err := display.NewDecoder(v.decode, v.mappings)
	if err == nil {
		out, err = decode(r)
	}
	return out, v.decode, err
}

// hex encodes only the part that is shown.
func (v *viewer) hex(b []byte) string { return hex.EncodeToString(b[:min(len(b), v.bytes)]) }

// truncate limits a text to a number of bytes, at a character boundary.
func truncate(text string, limit int) (*string, bool) {
	if len(text) <= limit {
		return &text, false
	}
	for limit > 0 && !utf8.RuneStart(text[limit]) {
		limit--
	}
	return new(strings.Clone(text[:limit])), true // the copy lets the rest be collected
}

// NewMessage is a record to produce.
type NewMessage struct {
	Partition *int32            `json:"partition,omitempty"` // chosen by the key if omitted
	Key       *string           `json:"key,omitempty"`
	Value     *string           `json:"value"` // null is a tombstone
	Headers   map[string]string `json:"headers,omitempty"`
}

// WrittenMessage is the position of a produced record.
type WrittenMessage struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
}

// ClientOptions returns the options that the Kafka client needs for Produce.
func (m *NewMessage) ClientOptions() []kgo.Opt {
	options := []kgo.Opt{kgo.RecordDeliveryTimeout(30 * time.Second)}
	if m.Partition != nil {
		options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	return options
}

// Produce writes one record and waits for its acknowledgement.
func (c *Client) Produce(ctx context.Context, topic string, m *NewMessage) (WrittenMessage, error) {
	r := &kgo.Record{Topic: topic}
	if m.Partition != nil {
		r.Partition = *m.Partition
	}
	if m.Key != nil {
		r.Key = []byte(*m.Key)
	}
	if m.Value != nil {
		r.Value = []byte(*m.Value)
	}
	for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(m.Headers[name])})
	}
	if err := leader.ProduceSync(ctx, c.kafka, r).FirstErr(); err != nil {
		return WrittenMessage{}, fmt.Errorf("produce to %s: %w", topic, err)
	}
	return WrittenMessage{r.Partition, r.Offset}, nil
}
