package ingest

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/payload/decode"
	"sluice/core/payload/undecoded"
	"sluice/core/record"
	"sluice/edge/buffer"
)

// A reading's record takes about 350 bytes, however short its field was. These limit the records that are queued as
// one entry. A message that exceeds them is stored unchanged, and the bridge decodes it.
const (
	// messageReadingsBytesMax applies to one message: about 10,000 readings.
	messageReadingsBytesMax = 4 << 20
	// entryReadingsBytesMax applies to all messages of an HTTP request. It is the size of the buffer's queue.
	entryReadingsBytesMax = 16 << 20
	// budgetShare: one entry's readings take at most this fraction of the buffer's budget.
	budgetShare = 4
	// reasonBytesMax limits the reason in a header.
	reasonBytesMax = 512
)

// Decoding turns the messages of rules with Decode into readings, and reports those that it could not decode.
type Decoding struct {
	mappings   *decode.Source
	entryBytes int64
	results    sync.Pool // of *decode.Result
	log        undecoded.Log
	logged     atomic.Pointer[decode.Decoder] // the mappings to which the log's reasons apply

	set                                *metrics.Set
	decoded, partial, failed, readings *metrics.Counter
}

// NewDecoding decodes with the given mappings, which may be nil. budgetBytes is the buffer's budget, or 0.
func NewDecoding(mappings *decode.Source, budgetBytes int64) *Decoding {
	set := metrics.NewSet()
	d := &Decoding{
		mappings: mappings, entryBytes: entryReadingsBytesMax, set: set,
		results:  sync.Pool{New: func() any { return &decode.Result{WantStates: true} }},
		decoded:  set.NewCounter("sluice_ingest_decoded_messages_total"),
		partial:  set.NewCounter("sluice_ingest_partly_decoded_messages_total"),
		failed:   set.NewCounter("sluice_ingest_undecoded_messages_total"),
		readings: set.NewCounter("sluice_ingest_readings_total"),
	}
	if budgetBytes > 0 {
		d.entryBytes = min(d.entryBytes, budgetBytes/budgetShare)
	}
	return d
}

// decode replaces the one record in s.Entry with those of its readings. The original stays unless it was decoded
// completely.
func (d *Door) decode(c *route, in *Input, s *Scratch, dryRun bool) {
	original := s.Entry.Messages[0]
	m := payload.Message{
		Topic: string(original.Topic), Key: original.Key, Value: original.Value, Headers: original.Headers,
		Time: original.TimestampMs,
	}
	if c.rule.NoHeaders { // the readings must still be named after their sender
		m.Headers = append(s.appendStandardHeaders(nil, in), m.Headers...)
	}
	result := d.decoding.results.Get().(*decode.Result)
	defer d.decoding.results.Put(result)
	if d.decoding.mappings.Decoder().Decode(&m, result); result.Ignored {
		return
	}
	if c.heartbeat != nil && !d.tracks(in) { // the messages of a tracked protocol depend on each other
		reason := reasonOf(&m, result)
		if s.Entry.Messages[0].Headers = c.filteredHeaders(original.Headers, reason); !dryRun {
			d.decoding.count(&m, result, reason)
			d.filter(&c.rule, append(result.Readings, result.States...), reason == "", s)
		}
		return
	}
	room := min(messageReadingsBytesMax, d.decoding.entryBytes-s.readingsBytes)
	all := append(result.Readings, result.States...)
	records, size, err := c.readingRecords(in, original, all, room)
	if err == nil {
		err = d.sizes.check(records)
	}
	if err != nil {
		all, records, size, result.Readings, result.Err = nil, nil, 0, nil, err
	}
	s.readingsBytes += size
	reason := reasonOf(&m, result)
	if !dryRun {
		d.decoding.count(&m, result, reason)
	}
	if reason != "" {
		original.Headers = withError(without(original.Headers, HeaderError), reason)
	}
	if n := len(result.Readings); n > 0 {
		original.Headers = with(original.Headers, payload.HeaderDecoded, strconv.Itoa(n))
	}
	if reason != "" || c.rule.KeepOriginal {
		records = append(records, original)
	}
	if s.Entry.Messages = records; !dryRun {
		d.reduce(&c.rule, all, in.Time, s)
	}
	if len(result.Readings) == 0 { // the states only update their dead bands: the bridge finds them in the original
		s.Entry.Messages = append(s.Entry.Messages[:0], original)
	}
}

// reasonOf returns why a message was not decoded completely, or "".
func reasonOf(m *payload.Message, result *decode.Result) string {
	var reasons []string
	if earlier := m.Header(HeaderError); earlier != nil {
		reasons = append(reasons, string(earlier))
	}
	if result.Err != nil {
		reasons = append(reasons, result.Err.Error())
	} else {
		reasons = append(reasons, result.Warnings...)
	}
	reason := strings.Join(reasons, "; ")
	if len(reason) > reasonBytesMax {
		return strings.ToValidUTF8(reason[:reasonBytesMax], "") + "…"
	}
	return reason
}

// readingRecords returns one record per reading and their size, or an error if they need more than room bytes.
func (c *route) readingRecords(
	in *Input, original buffer.Message, readings []payload.Reading, room int64,
) (records []buffer.Message, size int64, err error) {
	shared := without(original.Headers, HeaderType, HeaderError)
	for _, h := range in.Headers { // they describe the original payload
		shared = without(shared, h.Key)
	}
	if c.rule.NoHeaders { // without the arrival time, a wrong clock could not be corrected
		shared = with(shared, HeaderTime, strconv.FormatInt(in.Time.UnixMilli(), 10))
	}
	var headers []record.Header
	records = slices.Grow(records, len(readings))
	for i := range readings {
		r := &readings[i]
		r.Interval += c.rule.interval() // an input may have a heartbeat of its own
		if last := &readings[max(0, i-1)]; i == 0 ||
			r.Primary != last.Primary || r.State != last.State || r.UnitInferred != last.UnitInferred {
			headers = canonical.AppendHeaders(slices.Clip(shared), r)
		}
		m := original
		m.Value, m.Headers, m.TimestampMs = canonical.Append(make([]byte, 0, 192), r), headers, r.Time
		if c.rule.Key == "" {
			m.Key = []byte(r.Device)
		}
		if size += m.Bytes(); size > room {
			return nil, 0, fmt.Errorf("the message decodes to %d readings, whose records would exceed the limit of %d bytes; "+
				"send fewer readings per message", len(readings), room)
		}
		records = append(records, m)
	}
	return records, size, nil
}

// without returns a copy of headers that lacks those with the given keys.
func without(headers []record.Header, keys ...string) []record.Header {
	return slices.DeleteFunc(slices.Clone(headers), func(h record.Header) bool { return slices.Contains(keys, h.Key) })
}

func (d *Decoding) count(m *payload.Message, result *decode.Result, reason string) {
	d.readings.Add(len(result.Readings))
	switch {
	case reason == "":
		d.decoded.Inc()
		return
	case len(result.Readings) > 0:
		d.partial.Inc()
	default:
		d.failed.Inc()
	}
	d.currentLog().Add(m, result, reason, time.Now())
}

// currentLog returns the log, which is emptied when the mappings have changed.
func (d *Decoding) currentLog() *undecoded.Log {
	if now := d.mappings.Decoder(); d.logged.Swap(now) != now {
		d.log.Reset()
	}
	return &d.log
}

// DecodingStatus is the section "readings" of /status.
type DecodingStatus struct {
	Readings  uint64            `json:"readings"`
	Decoded   uint64            `json:"decoded_messages"`
	Partial   uint64            `json:"partly_decoded_messages"`
	Failed    uint64            `json:"undecoded_messages"`
	Undecoded []undecoded.Entry `json:"undecoded"`
	Mappings  decode.Status     `json:"mappings"`
}

// Status returns a DecodingStatus.
func (d *Decoding) Status() any { return d.status() }

// PublicStatus is Status without the samples, for clients that may not read other devices' messages.
func (d *Decoding) PublicStatus() any {
	status := d.status()
	for i := range status.Undecoded {
		status.Undecoded[i].Sample = ""
	}
	return status
}

func (d *Decoding) status() DecodingStatus {
	return DecodingStatus{
		Readings: d.readings.Get(), Decoded: d.decoded.Get(), Partial: d.partial.Get(), Failed: d.failed.Get(),
		Undecoded: d.currentLog().Entries(time.Now()), Mappings: d.mappings.Status(),
	}
}

// WritePrometheus writes the metrics.
func (d *Decoding) WritePrometheus(w io.Writer) { d.set.WritePrometheus(w) }
