package reduce

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"sluice/core/payload"
	"sluice/edge/buffer"
	"sluice/edge/ingest"
)

// journalKind is the kind of this package's notes. edge/buffer/FORMAT.md has their layout.
const journalKind = 'w'

// Operations of a note. Notes hold a window's whole summary, so applying one twice does no harm.
const (
	opOpen   = 'o' // id, summary, template
	opUpdate = 'u' // id, summary, ends
	opClose  = 'x' // id
)

// summaryBytes is the size of a flag, the count, the minimum, the maximum and the sum.
const summaryBytes = 1 + 4*8

// endsBytes is the size of the first and the last value and their times. Only an update has them, because earlier
// releases ignore what follows its summary.
const endsBytes = 2*8 + 2*4

// template is what an aggregate's record takes from the first reading of its window.
type template struct {
	Series  []byte      `cbor:"1,keyasint"`
	Start   int64       `cbor:"2,keyasint"`
	Millis  int64       `cbor:"3,keyasint"`
	GraceMs int64       `cbor:"4,keyasint"`
	Offset  int64       `cbor:"5,keyasint"` // of the buffer; it identifies the state of the clock
	Topic   []byte      `cbor:"6,keyasint"`
	Key     []byte      `cbor:"7,keyasint"`
	Headers [][2][]byte `cbor:"8,keyasint"`

	Names      [6][]byte   `cbor:"9,keyasint"` // device, measure, unit, zone, display name, quality
	Position   *[2]float64 `cbor:"10,keyasint,omitempty"`
	Labels     [][2][]byte `cbor:"11,keyasint,omitempty"`
	Historical bool        `cbor:"12,keyasint,omitempty"`
	Interval   int64       `cbor:"13,keyasint"`
	Transient  bool        `cbor:"14,keyasint,omitempty"`
}

func encodeTemplate(key windowKey, r *payload.Reading, m *buffer.Message, grace time.Duration, offset int64) []byte {
	t := template{
		Series: []byte(key.series), Start: key.start, Millis: key.millis, GraceMs: grace.Milliseconds(),
		Offset: offset, Topic: m.Topic, Key: m.Key, Historical: r.Historical, Interval: r.Interval,
		Transient: r.Transient,
	}
	for i, name := range [...]string{r.Device, r.Measure, r.Unit, r.Zone, r.Name, r.Quality} {
		t.Names[i] = []byte(name)
	}
	for _, h := range m.Headers {
		if h.Key != ingest.HeaderRetain {
			t.Headers = append(t.Headers, [2][]byte{[]byte(h.Key), h.Value})
		}
	}
	for _, l := range r.Labels {
		t.Labels = append(t.Labels, [2][]byte{[]byte(l.Name), []byte(l.Value)})
	}
	if r.Position != nil {
		t.Position = &[2]float64{r.Position.Lat, r.Position.Lon}
	}
	data, err := cbor.Marshal(t)
	if err != nil {
		panic("BUG: cannot encode the record template of an aggregation window: " + err.Error())
	}
	return data
}

// templateDecoder accepts any number of headers: a message may have more user properties than the default allows.
var templateDecoder, _ = cbor.DecOptions{MaxArrayElements: math.MaxInt32}.DecMode() // these options are valid

func decodeTemplate(data []byte) (t template, err error) {
	err = templateDecoder.Unmarshal(data, &t)
	return t, err
}

func (t *template) reading() payload.Reading {
	r := payload.Reading{Historical: t.Historical, Interval: t.Interval, Transient: t.Transient}
	for i, name := range [...]*string{&r.Device, &r.Measure, &r.Unit, &r.Zone, &r.Name, &r.Quality} {
		*name = string(t.Names[i])
	}
	for _, l := range t.Labels {
		r.Labels = append(r.Labels, payload.Label{Name: string(l[0]), Value: string(l[1])})
	}
	if t.Position != nil {
		r.Position = payload.NewPosition(t.Position[0], t.Position[1])
	}
	return r
}

func (w *window) note(op byte) []byte {
	note := binary.AppendUvarint(append(make([]byte, 0, 72), op), w.id)
	if op == opClose {
		return note
	}
	if note = append(note, 0); w.gatewayTime {
		note[len(note)-1] = 1
	}
	note = binary.BigEndian.AppendUint64(note, uint64(w.summary.Count))
	for _, f := range [...]float64{w.summary.Min, w.summary.Max, w.summary.Sum} {
		note = binary.BigEndian.AppendUint64(note, math.Float64bits(f))
	}
	if op == opOpen {
		return append(note, w.template...)
	}
	if s := &w.summary; s.Ends {
		note = binary.BigEndian.AppendUint64(note, math.Float64bits(s.First))
		note = binary.BigEndian.AppendUint64(note, math.Float64bits(s.Last))
		note = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(note, uint32(s.FirstMs)), uint32(s.LastMs))
	}
	return note
}

func (w *window) setSummary(data []byte) {
	float := func(at int) float64 { return math.Float64frombits(binary.BigEndian.Uint64(data[at:])) }
	w.gatewayTime = data[0] == 1
	w.summary = payload.Window{
		Millis: w.key.millis, Count: int64(binary.BigEndian.Uint64(data[1:])),
		Min: float(9), Max: float(17), Sum: float(25),
	}
	if s := &w.summary; len(data) >= summaryBytes+endsBytes {
		s.First, s.Last, s.Ends = float(33), float(41), true
		s.FirstMs, s.LastMs = int64(binary.BigEndian.Uint32(data[49:])), int64(binary.BigEndian.Uint32(data[53:]))
	}
}

// ledger implements ingest.Ledger.
type ledger struct{ *Reducer }

var errTruncated = errors.New("the saved state of an aggregation window has a truncated entry")

// Apply replays a note. Updates of an unknown window precede its note in a checkpoint, which includes them.
func (l ledger) Apply(note []byte) error {
	id, n := binary.Uvarint(note[min(1, len(note)):])
	if n <= 0 {
		return errTruncated
	}
	op, data := note[0], note[1+n:]
	if op != opOpen && op != opUpdate && op != opClose {
		return fmt.Errorf("unknown operation %q in the saved state of an aggregation window: "+
			"a newer release wrote it", op)
	}
	if op != opClose && len(data) < summaryBytes {
		return errTruncated
	}
	l.Lock()
	defer l.Unlock()
	if w := l.byID[id]; w != nil && op == opUpdate {
		w.setSummary(data)
	} else if w != nil && bytes.Equal(note, w.note(opOpen)) {
		return nil // of a checkpoint; a power cut may have taken the update with the ends that follows it
	} else if w != nil {
		l.remove(w)
	}
	if op == opOpen {
		return l.restore(id, data)
	}
	return nil
}

func (l ledger) restore(id uint64, data []byte) error {
	w := &window{id: id, template: bytes.Clone(data[summaryBytes:]), restored: true}
	t, err := decodeTemplate(w.template)
	if err != nil {
		return fmt.Errorf("restore window %d: %w", id, err)
	}
	w.key = windowKey{string(t.Series), t.Start, t.Millis}
	w.setSummary(data[:summaryBytes])
	if len(t.Headers) > 0 && string(t.Headers[0][0]) == buffer.HeaderLane {
		w.lane = t.Headers[0][1]
	}
	now := time.Now()
	remaining := min(max(t.Start+t.Millis-now.UnixMilli(), 0), t.Millis) // whatever the clock shows
	w.deadline = now.Add(time.Duration(remaining+t.GraceMs) * time.Millisecond)
	l.insert(w)
	return nil
}

// Dump writes all windows, one at a time so that messages need not wait for all of them.
func (l ledger) Dump(put func(note []byte) error) error {
	l.Lock()
	ids := slices.Sorted(maps.Keys(l.byID))
	l.Unlock()
	for _, id := range ids {
		if err := l.dump(id, put); err != nil {
			return err
		}
	}
	return nil
}

// dump holds the lock while it queues the window, so that every other note of the window is included or follows.
func (l ledger) dump(id uint64, put func(note []byte) error) error {
	l.Lock()
	defer l.Unlock()
	if w := l.byID[id]; w != nil {
		return errors.Join(put(w.note(opOpen)), put(w.note(opUpdate)))
	}
	return nil
}
