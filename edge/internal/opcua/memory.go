package opcua

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"sluice/edge/ingest"
)

// journalKind is the kind of this package's notes. edge/buffer/FORMAT.md has their layout.
const journalKind = 'u'

// Operations of a note.
const (
	opSession  = 's' // the state, as JSON
	opPosition = 'p' // the position, and the marks of some points
)

const (
	positionBytes = 4 + 4 + 8
	markBytes     = 8 + 8
	// marksPerNote keeps a checkpoint's notes well below the size of a batch.
	marksPerNote = 4096
)

// state identifies the session and the subscription on the server.
type state struct {
	ticket
	Subscription uint32 `json:"subscription,omitempty"` // 0: none
	// More are the subscriptions for the points that do not fit into the first.
	More []subscription `json:"more,omitempty"`
	// Detached is set while the subscription belongs to an earlier session.
	Detached bool `json:"detached,omitempty"`
	// Server identifies one run of one server. After a restart, the ids may be another client's.
	Server uint64 `json:"server,string"`
	// Items identifies the points and the settings of the subscription. 0: it must not be used any more.
	// Each of More adds 1, so that a release that ignores those subscribes again.
	Items   uint64 `json:"items,string"`
	Missing []int  `json:"missing,omitempty"` // the points that the server has rejected, by their index

	// These are as the server has revised them: the worst case among the points.
	IntervalMs  float64 `json:"interval_ms"`
	KeepAliveMs float64 `json:"keep_alive_ms"`
	SamplingMs  float64 `json:"sampling_ms"`
	QueueSize   uint32  `json:"queue_size"`
	// Hurried is set if the interval was chosen for a small queue.
	Hurried bool `json:"hurried,omitempty"`
}

// ids returns those of all subscriptions.
func (s state) ids() (ids []uint32) {
	if s.Subscription != 0 {
		ids = append(ids, s.Subscription)
	}
	for _, more := range s.More {
		ids = append(ids, more.ID)
	}
	return ids
}

// lag is how long the server may take to notice a change and send it.
func (s state) lag() time.Duration {
	return time.Duration(s.IntervalMs+s.SamplingMs) * time.Millisecond
}

// position is how far the server's values are stored. Its sequence numbers are those of the first subscription.
type position struct {
	sequence uint32 // of the last message that is stored completely; 0 before the first
	partial  uint32 // stored values of the next message
	complete int64  // no value up to this time is missing without a gap record, in ms since 1970; 0 at first
}

// memory is what the client remembers of a server across restarts. It changes only by notes.
type memory struct {
	state
	position
	marks map[uint64]mark // of the last stored sample, by the hash of the point's name
}

func (s state) note() []byte {
	body, _ := json.Marshal(s) // its numbers are finite
	return append([]byte{opSession}, body...)
}

func (p position) note() []byte {
	note := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte{opPosition}, p.sequence), p.partial)
	return binary.BigEndian.AppendUint64(note, uint64(p.complete))
}

func appendMark(dst []byte, key uint64, m mark) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, key), uint64(m))
}

var errTruncated = errors.New("the saved state of an OPC UA server in the disk buffer has a truncated entry")

func (m *memory) apply(note []byte) error {
	switch op, data := note[0], note[1:]; {
	case op == opSession:
		m.state = state{}
		return json.Unmarshal(data, &m.state)
	case op != opPosition:
		return fmt.Errorf("unknown operation %q in an OPC UA server's saved state in the disk buffer: "+
			"a newer release wrote it", op)
	case len(data) < positionBytes:
		return errTruncated
	default:
		be := binary.BigEndian
		m.position = position{be.Uint32(data), be.Uint32(data[4:]), int64(be.Uint64(data[8:]))}
		for data = data[positionBytes:]; len(data) >= markBytes; data = data[markBytes:] {
			m.marks[be.Uint64(data)] = mark(be.Uint64(data[8:]))
		}
	}
	return nil
}

// named puts the server's name before a note.
func (d *device) named(note []byte) []byte {
	return append(append([]byte{byte(len(d.config.Name))}, d.config.Name...), note...)
}

// change passes notes to queue, and applies them if that succeeds.
func (d *device) change(queue func(in *ingest.Input) error, notes ...[]byte) error {
	in := d.input()
	for _, note := range notes {
		in.Notes = ingest.AppendNote(in.Notes, journalKind, d.named(note))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	err := queue(&in)
	for i := 0; err == nil && i < len(notes); i++ {
		err = d.memory.apply(notes[i])
	}
	return err
}

// keepMarks forgets the points that are not among keys.
func (d *device) keepMarks(keys map[uint64]bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.memory.marks, func(key uint64, _ mark) bool { return !keys[key] })
}

// ledger implements ingest.Ledger.
type ledger struct{ *Client }

// Apply replays a note. It ignores those of servers that are no longer configured.
func (l ledger) Apply(note []byte) error {
	if len(note) < 1 || len(note) < 2+int(note[0]) {
		return errTruncated
	}
	end := 1 + int(note[0])
	for _, d := range l.devices {
		if d.config.Name == string(note[1:end]) {
			return d.memory.apply(note[end:]) // nothing else runs yet
		}
	}
	return nil
}

// Dump writes the memory of all servers.
func (l ledger) Dump(put func(note []byte) error) error {
	for _, d := range l.devices {
		if err := d.dump(put, l.marksMax); err != nil {
			return err
		}
	}
	return nil
}

// dump omits the marks beyond marksMax, which only stores their current values again after a new subscription.
func (d *device) dump(put func(note []byte) error, marksMax int) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	notes, n := [][]byte{d.memory.state.note(), d.memory.position.note()}, 0
	for key, m := range d.memory.marks {
		if n++; n > marksMax {
			break
		}
		if n%marksPerNote == 0 {
			notes = append(notes, d.memory.position.note())
		}
		notes[len(notes)-1] = appendMark(notes[len(notes)-1], key, m)
	}
	for _, note := range notes {
		if err := put(d.named(note)); err != nil {
			return err
		}
	}
	return nil
}
