package canonical

import (
	"bytes"

	"sluice/core/payload"
	jsonformat "sluice/core/payload/json"
	"sluice/core/record"
)

// AppendSeries appends what distinguishes the records into which a gateway split one message, and nothing for any other
// record. Thinning must count these series separately, or it would drop the same measure of every message.
func AppendSeries(dst []byte, r record.Record) []byte {
	in := payload.Input{Message: payload.Message{Headers: r.Headers}}
	if !(Format{}).Detect(&in) {
		return append(dst, in.Header(payload.HeaderMeasure)...)
	}
	doc, _ := jsonformat.Format{}.Parse(r.Value) // an invalid record has no fields
	return append(append(append(dst, doc.Lookup("device").Text()...), 0), doc.Lookup("measure").Text()...)
}

// Unsplit gives a record that a gateway decoded from a message the key and the timestamp that the message itself would
// have had. Alert rules match keys, and must not depend on the device's clock. Other records are not changed.
func Unsplit(m *payload.Message) {
	if !IsReading(m) || m.Header(payload.HeaderArrival) == nil {
		return
	}
	m.Time = m.Arrival().UnixMilli()
	topic := m.Header(payload.HeaderTopic)
	if topic != nil && bytes.Contains(m.Value, appendText(nil, "device", string(m.Key))) { // the route sets no key
		m.Key = topic
	}
}
