package consume

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	bridgereading "sluice/bridge/reading"
	"sluice/cmd/internal/cli"
	"sluice/core/payload/display"
)

type recordPrinter struct {
	w        *bufio.Writer
	format   []piece
	json     bool
	null     string // for a key or value that is null
	terminal bool   // text of records must not control it
	decode   display.Decoder
	schemas  display.Schemas                // decodes keys; may be nil
	failed   func(r *kgo.Record, err error) // called for values that decode rejects
}

func (p *recordPrinter) print(r *kgo.Record) {
	if p.json {
		p.printJSON(r)
		return
	}
	for _, f := range p.format {
		if f.verb == 0 {
			p.w.WriteString(f.text)
		} else {
			p.field(f.verb, r)
		}
	}
}

func (p *recordPrinter) field(verb byte, r *kgo.Record) {
	switch verb {
	case 't':
		p.w.WriteString(r.Topic)
	case 'p':
		fmt.Fprint(p.w, r.Partition)
	case 'o':
		fmt.Fprint(p.w, r.Offset)
	case 'k':
		p.text(p.key(r))
	case 's':
		if decoded, ok := p.decoded(r); ok {
			p.text(decoded)
		} else {
			p.text(r.Value)
		}
	case 'T':
		fmt.Fprint(p.w, r.Timestamp.UnixMilli())
	case 'd':
		if r.Timestamp.UnixMilli() == display.NoTimestamp {
			p.w.WriteString("-")
			return
		}
		p.w.WriteString(r.Timestamp.Format("2006-01-02T15:04:05.000Z07:00"))
	case 'K':
		fmt.Fprint(p.w, length(r.Key))
	case 'S':
		fmt.Fprint(p.w, length(r.Value))
	case 'R':
		p.w.Write(binary.BigEndian.AppendUint32(nil, uint32(length(r.Value))))
	case 'h':
		for i, h := range r.Headers {
			if i > 0 {
				p.w.WriteByte(',')
			}
			p.text([]byte(h.Key))
			p.w.WriteByte('=')
			p.text(h.Value)
		}
	}
}

// text prints bytes of a record, escaped if the output is a terminal.
func (p *recordPrinter) text(b []byte) {
	if b == nil {
		p.w.WriteString(p.null)
		return
	}
	if p.terminal {
		b = cli.Visible(b)
	}
	p.w.Write(b)
}

// key returns a record's key, decoded if it names a schema.
func (p *recordPrinter) key(r *kgo.Record) []byte {
	if p.schemas == nil {
		return r.Key
	}
	m := bridgereading.MessageOf(r)
	return p.schemas.KeyText(&m)
}

// decoded returns a value as JSON if --decode is given and succeeds.
func (p *recordPrinter) decoded(r *kgo.Record) ([]byte, bool) {
	if p.decode == nil || r.Value == nil {
		return nil, false
	}
	m := bridgereading.MessageOf(r)
	out, err := p.decode(&m)
	if err != nil {
		p.failed(r, err)
		return nil, false
	}
	return out, true
}

func length(b []byte) int {
	if b == nil {
		return -1
	}
	return len(b)
}

// JSONOut is one line of `consume -o json`. Keys and values that are not UTF-8 are in the Base64 fields.
type JSONOut struct {
	Topic     string           `json:"topic"`
	Partition int32            `json:"partition"`
	Offset    int64            `json:"offset"`
	Timestamp *time.Time       `json:"timestamp"` // null where the record has none
	Key       *string          `json:"key"`
	KeyB64    []byte           `json:"keyBase64,omitempty"`
	Value     any              `json:"value"` // text; JSON with --decode
	ValueB64  []byte           `json:"valueBase64,omitempty"`
	Headers   []display.Header `json:"headers,omitempty"`
}

func (p *recordPrinter) printJSON(r *kgo.Record) {
	out := JSONOut{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}
	if r.Timestamp.UnixMilli() != display.NoTimestamp {
		at := display.ClampTime(r.Timestamp.UTC())
		out.Timestamp = &at
	}
	out.Key, out.KeyB64 = display.TextOrBytes(p.key(r))
	if decoded, ok := p.decoded(r); ok {
		out.Value = json.RawMessage(decoded)
	} else {
		out.Value, out.ValueB64 = display.TextOrBytes(r.Value)
	}
	for _, h := range r.Headers {
		j := display.Header{Name: h.Key}
		j.Value, j.ValueB64 = display.TextOrBytes(h.Value)
		out.Headers = append(out.Headers, j)
	}
	line, err := display.Marshal(out)
	if err != nil {
		panic("BUG: encode a record as JSON: " + err.Error())
	}
	if p.terminal {
		line = cli.VisibleJSON(line)
	}
	p.w.Write(append(line, '\n'))
}
