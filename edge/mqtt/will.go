package mqtt

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/fxamacker/cbor/v2"

	"sluice/edge/buffer"
	"sluice/edge/ingest"
)

// A will moves from the store to the buffer, which have no common sync. So the store keeps it, as a due will, until it
// has been handed out, and its batch has a local message with its id. After a crash, the replay of local messages
// removes the wills that reached the buffer, and the remaining due ones are published.
var bucketWills = []byte("wills") // client id, 0, will id (8 bytes)

const (
	// willGraceMin is the least time that a connection's will and session wait for the client after a restart.
	willGraceMin = 30 * time.Second
	// oldWillID stands for the id of a will that an earlier release stored.
	oldWillID = 1
)

func newWillID() uint64 { return rand.Uint64() | 2 }

func willKey(m *message) string { return string(queueKey(m.From, m.WillID)) }

// storeWill sets the will's fields.
func (s *sessionState) storeWill(m *message) {
	if m != nil {
		s.Will, s.WillExpiry, s.WillExpires = m, m.expiry, m.hasExpiry
	}
}

// loadWill returns the will, or nil.
func (s *sessionState) loadWill() *message {
	if s.Will != nil {
		s.Will.expiry, s.Will.hasExpiry = s.WillExpiry, s.WillExpires
		s.Will.WillID = max(s.Will.WillID, oldWillID)
	}
	return s.Will
}

// publishWillLocked sends a session's will, as any message: through the buffer.
func (s *Server) publishWillLocked(sess *session) {
	m := sess.will
	sess.will, sess.willAt = nil, time.Time{}
	if m == nil {
		return
	}
	due := &sessionState{Owner: sess.owner}
	due.storeWill(m)
	s.mu.dueWills[willKey(m)] = due
	s.store.touchWill(willKey(m))
	s.putWillLocked(due, sess.in)
}

// publishDueWills publishes the wills that had not reached the buffer when the gateway last ran.
func (s *Server) publishDueWills(keys []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range keys {
		due, in := s.mu.dueWills[key], &inbound{}
		if due == nil { // the replay has found it
			continue
		}
		if sess := s.mu.sessions[due.Will.From]; sess != nil {
			in = sess.in
		}
		s.putWillLocked(due, in)
	}
}

// putWillLocked queues a will behind the client's parked messages.
func (s *Server) putWillLocked(due *sessionState, in *inbound) {
	m := due.Will
	input := ingest.Input{
		Client: m.From, User: due.Owner, Topic: m.Topic, Payload: m.Payload, QoS: m.QoS, Retain: m.Retain,
		Properties: m.Props, Time: time.Now(), WillID: m.WillID,
	}
	if m.hasExpiry {
		input.Expires = input.Time.Add(time.Duration(m.expiry) * time.Second)
	}
	in.Lock()
	defer in.Unlock()
	err := buffer.ErrFull
	if len(in.parked) == 0 {
		err = s.door.Put(&input, &ingest.Scratch{})
	}
	if errors.Is(err, buffer.ErrFull) {
		err = s.park(in, parked{input: input})
	}
	if err == nil || errors.Is(err, buffer.ErrStopped) || errors.Is(err, buffer.ErrFailed) {
		return // if it does not reach the disk, the next start publishes it
	}
	s.metrics.lostWills.Inc()
	s.logger.Warn("cannot store a will message", "client", m.From, "error", err)
	s.forgetWillLocked(m)
}

// willStored is called when a will is on the buffer's disk.
func (s *Server) willStored(m *message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetWillLocked(m)
	sess := s.mu.sessions[m.From]
	if sess != nil && sess.will != nil && sess.will.WillID == m.WillID { // in a replay: the store was behind
		sess.will, sess.willAt = nil, time.Time{}
		s.rememberLocked(sess)
	}
}

func (s *Server) forgetWillLocked(m *message) {
	delete(s.mu.dueWills, willKey(m))
	s.store.touchWill(willKey(m))
}

func (st *store) touchWill(key string) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.mu.wills = append(st.mu.wills, key)
}

func (s *Server) captureWillsLocked(writes []write, keys []string) []write {
	for _, key := range keys {
		w := write{bucket: bucketWills, key: []byte(key)}
		if due := s.mu.dueWills[key]; due != nil {
			w.value = mustEncode(due)
		}
		writes = append(writes, w)
	}
	return writes
}

func (st *store) loadDueWill(key, value []byte) error {
	due := &sessionState{}
	if cbor.Unmarshal(value, due) != nil || due.loadWill() == nil {
		return fmt.Errorf("the will %q is corrupt", key)
	}
	st.server.mu.dueWills[string(key)] = due
	return nil
}
