package reading

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/record"
)

// Decoder decodes the records of a Kafka client with the current mappings. It reuses its memory, so each goroutine
// needs its own. The zero Decoder uses the built-in profiles.
type Decoder struct {
	Mappings *decode.Source

	message payload.Message
	result  decode.Result
}

// Decode returns the record as a message, and its readings. Both are valid until the next call.
func (d *Decoder) Decode(r *kgo.Record) (*payload.Message, *decode.Result) {
	d.message = MessageOf(r, d.message.Headers[:0])
	d.Mappings.Decoder().Decode(&d.message, &d.result)
	return &d.message, &d.result
}

// MessageOf converts a record. It appends the record's headers to the given slice, which may be nil.
func MessageOf(r *kgo.Record, headers []record.Header) payload.Message {
	for _, h := range r.Headers {
		headers = append(headers, record.Header(h))
	}
	return payload.Message{Topic: r.Topic, Key: r.Key, Value: r.Value, Headers: headers, Time: r.Timestamp.UnixMilli()}
}
