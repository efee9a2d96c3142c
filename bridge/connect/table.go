package connect

import (
	"encoding/json"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Message is a record as JSON shows it. A payload that is no JSON is a string, or base64 where it is no text.
type Message struct {
	Topic     string          `json:"topic"`
	Partition int32           `json:"partition"`
	Offset    int64           `json:"offset"`
	Time      time.Time       `json:"time"`
	Key       string          `json:"key,omitempty"`
	Value     json.RawMessage `json:"value"`
	Base64    []byte          `json:"value_base64,omitempty"`
}

// MessageOf shows a record.
func MessageOf(r *kgo.Record) Message {
	m := Message{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: r.Timestamp.UTC(), Key: string(r.Key), Value: json.RawMessage("null")}
	switch {
	case r.Value == nil:
	case json.Valid(r.Value):
		m.Value = r.Value
	case utf8.Valid(r.Value):
		m.Value, _ = json.Marshal(string(r.Value)) // text can always be encoded
	default:
		m.Base64 = r.Value
	}
	return m
}
