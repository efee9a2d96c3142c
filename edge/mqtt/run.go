package mqtt

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/fxamacker/cbor/v2"
)

// Many offline sessions often queue the same messages. Their queues are therefore kept as runs, in which a message
// costs a pointer in memory and an id on disk, and the store has each message once. A run becomes outbound entries
// when the subscriber reaches it.
var (
	bucketRuns     = []byte("runs")     // keys as in bucketQueue
	bucketMessages = []byte("messages") // by id (8 bytes)
)

const (
	// runMax limits a run, because the store rewrites a whole run when it grows.
	runMax = 256
	// runsFormat is the gateway format that introduced runs.
	runsFormat = 3
)

// run is consecutive messages for one subscriber that have the same delivery options.
type run struct {
	seq      uint64 // order within the session, and the key in the store
	qos      byte
	retain   bool
	ids      []int
	messages []*message
	stored   int // how many of the messages the store has in this run
}

// runState is a run in the file.
type runState struct {
	Messages []uint64 `cbor:"1,keyasint"`
	QoS      byte     `cbor:"2,keyasint"`
	Retain   bool     `cbor:"3,keyasint,omitempty"`
	IDs      []int    `cbor:"4,keyasint,omitempty"`
}

func (s *Server) mayStoreRuns() bool { return s.formatAllows(runsFormat) }

// queuedLocked returns the number of messages that have not been sent.
func (s *session) queuedLocked() int { return len(s.out.queue) + s.out.inRuns }

func (s *session) appendToRunLocked(m *message, qos byte, retain bool, ids []int) {
	s.out.inRuns++
	if n := len(s.out.runs); n > 0 {
		r := s.out.runs[n-1]
		if len(r.messages) < runMax && r.qos == qos && r.retain == retain && slices.Equal(r.ids, ids) {
			r.messages = append(r.messages, m)
			return
		}
	}
	s.out.nextSeq++
	s.out.runs = append(s.out.runs, &run{seq: s.out.nextSeq, qos: qos, retain: retain, ids: ids, messages: []*message{m}})
}

// expandRunLocked moves the first run to the queue.
func (s *session) expandRunLocked() {
	r := s.out.runs[0]
	s.out.runs[0] = nil
	s.out.runs, s.out.inRuns = s.out.runs[1:], s.out.inRuns-len(r.messages)
	for _, m := range r.messages {
		s.out.nextSeq++
		s.out.queue = append(s.out.queue, &outbound{msg: m, qos: r.qos, retain: r.retain, ids: r.ids, seq: s.out.nextSeq})
	}
	s.spendLocked(r)
}

// spendLocked has the store delete a run that was removed from the session.
func (s *session) spendLocked(r *run) {
	if r.stored > 0 {
		s.out.spent = append(s.out.spent, r)
	}
	s.touchLocked()
}

// discardQueued removes the unsent messages that match.
func (s *session) discardQueued(match func(*message) bool) {
	s.out.Lock()
	defer s.out.Unlock()
	s.out.queue = slices.DeleteFunc(s.out.queue, func(o *outbound) bool {
		if !match(o.msg) {
			return false
		}
		s.forgetLocked(o)
		return true
	})
	runs := s.out.runs
	s.out.runs, s.out.inRuns = nil, 0
	for _, r := range runs {
		for _, m := range r.messages {
			if match(m) {
				s.out.bytes -= m.bytes()
			} else {
				s.appendToRunLocked(m, r.qos, r.retain, r.ids)
			}
		}
		s.spendLocked(r)
	}
}

// sharedMessages counts how many stored runs refer to each message. Only the store's goroutine uses it.
type sharedMessages struct {
	refs   map[*message]sharedRef
	lastID uint64
}

type sharedRef struct {
	id    uint64
	count int
}

func messageKey(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }

func (sm *sharedMessages) acquire(writes []write, m *message) []write {
	ref := sm.refs[m]
	if ref.count == 0 {
		sm.lastID++
		ref.id = sm.lastID
		writes = append(writes, write{bucketMessages, messageKey(ref.id), encodeMessage(m)})
	}
	ref.count++
	sm.refs[m] = ref
	return writes
}

func (sm *sharedMessages) release(writes []write, m *message) []write {
	ref := sm.refs[m]
	if ref.count--; ref.count > 0 {
		sm.refs[m] = ref
		return writes
	}
	delete(sm.refs, m)
	return append(writes, write{bucketMessages, messageKey(ref.id), nil})
}

// captureRunsLocked appends the writes for the runs that have changed. A session that has ended loses all of them.
func (s *session) captureRunsLocked(writes []write) []write {
	shared := &s.server.store.shared
	if s.gone {
		s.out.spent, s.out.runs, s.out.inRuns = append(s.out.spent, s.out.runs...), nil, 0
	}
	for _, r := range s.out.runs {
		if r.stored == len(r.messages) {
			continue
		}
		state := runState{Messages: make([]uint64, len(r.messages)), QoS: r.qos, Retain: r.retain, IDs: r.ids}
		for i, m := range r.messages {
			if i >= r.stored {
				writes = shared.acquire(writes, m)
			}
			state.Messages[i] = shared.refs[m].id
		}
		r.stored = len(r.messages)
		writes = append(writes, write{bucketRuns, queueKey(s.id, r.seq), mustEncode(state)})
	}
	for _, r := range s.out.spent {
		for _, m := range r.messages[:r.stored] {
			writes = shared.release(writes, m)
		}
		if r.stored > 0 {
			writes = append(writes, write{bucketRuns, queueKey(s.id, r.seq), nil})
		}
	}
	s.out.spent = nil
	return writes
}

// loadRuns reads the runs of the loaded sessions, and schedules the deletion of what no session refers to.
func (st *store) loadRuns() error {
	byID := map[uint64]*message{}
	err := st.file.each(bucketMessages, func(key, value []byte) error {
		m := &message{}
		if len(key) != 8 || cbor.Unmarshal(value, m) != nil {
			return fmt.Errorf("queued message %x is corrupt", key)
		}
		st.shared.lastID = binary.BigEndian.Uint64(key) // the keys ascend
		byID[st.shared.lastID] = m
		return nil
	})
	if err != nil {
		return err
	}
	err = st.file.each(bucketRuns, func(key, value []byte) error { return st.loadRun(key, value, byID) })
	for id, m := range byID {
		if st.shared.refs[m].count == 0 {
			st.late = append(st.late, write{bucketMessages, messageKey(id), nil})
		}
	}
	return err
}

func (st *store) loadRun(key, value []byte, byID map[uint64]*message) error {
	var state runState
	if len(key) < 9 || cbor.Unmarshal(value, &state) != nil || len(state.Messages) == 0 {
		return fmt.Errorf("queue entry %x is corrupt", key)
	}
	s := st.server.mu.sessions[string(key[:len(key)-9])]
	if s == nil {
		st.late = append(st.late, write{bucketRuns, slices.Clone(key), nil})
		return nil
	}
	r := &run{
		seq: binary.BigEndian.Uint64(key[len(key)-8:]), qos: state.QoS, retain: state.Retain, ids: state.IDs,
		messages: make([]*message, len(state.Messages)), stored: len(state.Messages),
	}
	for i, id := range state.Messages {
		m := byID[id]
		if m == nil {
			return fmt.Errorf("the message queue of client %q refers to message %d, which is missing", s.id, id)
		}
		r.messages[i], st.shared.refs[m] = m, sharedRef{id, st.shared.refs[m].count + 1}
		s.out.bytes += m.bytes()
	}
	s.out.runs, s.out.inRuns = append(s.out.runs, r), s.out.inRuns+len(r.messages)
	s.out.nextSeq = max(s.out.nextSeq, r.seq)
	return nil
}
