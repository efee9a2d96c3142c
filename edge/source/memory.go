package source

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	"sluice/edge/ingest"
)

const (
	// inflightMax limits the messages of a source that await the buffer's sync.
	inflightMax = 1024
	// recentMax is how many QoS 1 messages are remembered: those in flight, and as many whose acknowledgement may have
	// been lost with the connection.
	recentMax = 2 * inflightMax
	// topicsMax limits the topics whose last message is remembered. Beyond it all are forgotten, which only stores some
	// retained messages again.
	topicsMax = 100_000

	receiptBytes = 2 + 8
	topicBytes   = 8 + 8
	// topicsPerNote keeps a checkpoint's notes well below the size of a batch.
	topicsPerNote = 4096
)

// journalKind is the kind of this package's notes. edge/buffer/FORMAT.md has their layout.
const journalKind = 'b'

// Operations of a note.
const (
	opMessage = 'm' // a receipt and the topic's hash
	opRecent  = 'r' // all receipts
	opTopics  = 't' // some topics, each with the hash of its last message
	opFilters = 'f' // the filters of the broker's session
)

// receipt identifies a message within a session. The packet id of a QoS 0 message is 0.
type receipt struct {
	id   uint16
	hash uint64
}

// memory is what a source remembers across restarts. It changes only by notes, except as acks describes.
type memory struct {
	recent    []receipt         // oldest first
	topics    map[uint64]uint64 // the hash of each topic's last message
	topicsMax int
	filters   []string // nil if the broker has no session
}

func hashOf(topic string, payload []byte) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(append([]byte(topic), 0)) // a hash never fails
	_, _ = h.Write(payload)
	return h.Sum64()
}

// has reports whether the last message with this packet id was the same message.
func (m *memory) has(r receipt) bool {
	for _, earlier := range slices.Backward(m.recent) {
		if earlier.id == r.id {
			return earlier.hash == r.hash
		}
	}
	return false
}

func appendReceipt(dst []byte, r receipt) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(dst, r.id), r.hash)
}

func readReceipt(data []byte) receipt {
	return receipt{binary.BigEndian.Uint16(data), binary.BigEndian.Uint64(data[2:])}
}

var errTruncated = errors.New("the saved state of an MQTT source in the disk buffer has a truncated entry")

func (m *memory) apply(op byte, data []byte) error {
	switch op {
	case opMessage:
		if len(data) != receiptBytes+8 {
			return errTruncated
		}
		r := readReceipt(data)
		if r.id != 0 {
			m.recent = append(m.recent[max(0, len(m.recent)+1-recentMax):], r)
		}
		m.setTopic(binary.BigEndian.Uint64(data[receiptBytes:]), r.hash)
	case opRecent:
		for m.recent = nil; len(data) >= receiptBytes; data = data[receiptBytes:] {
			m.recent = append(m.recent, readReceipt(data))
		}
	case opTopics:
		for ; len(data) >= topicBytes; data = data[topicBytes:] {
			m.setTopic(binary.BigEndian.Uint64(data), binary.BigEndian.Uint64(data[8:]))
		}
	case opFilters:
		if m.filters = nil; len(data) > 0 {
			m.filters = strings.Split(string(data), "\x00")
		}
	default:
		return fmt.Errorf("unknown operation %q in an MQTT source's saved state in the disk buffer: "+
			"a newer release wrote it", op)
	}
	return nil
}

func (m *memory) setTopic(topic, hash uint64) {
	if _, known := m.topics[topic]; !known && len(m.topics) >= m.topicsMax {
		clear(m.topics)
	}
	m.topics[topic] = hash
}

func (s *source) noteBody(op byte, data []byte) []byte {
	return append(append([]byte{op, byte(len(s.config.Name))}, s.config.Name...), data...)
}

// changeLocked passes a note to queue, and applies it if that succeeds.
func (s *source) changeLocked(op byte, data []byte, queue func(notes []byte) error) error {
	if err := queue(ingest.AppendNote(nil, journalKind, s.noteBody(op, data))); err != nil {
		return err
	}
	return s.memory.apply(op, data)
}

// ledger implements ingest.Ledger.
type ledger struct{ *Sources }

// Apply replays a note. It ignores those of sources that are no longer configured.
func (l ledger) Apply(note []byte) error {
	if len(note) < 2 || len(note) < 2+int(note[1]) {
		return errTruncated
	}
	name, data := note[2:2+int(note[1])], note[2+int(note[1]):]
	for _, s := range l.all {
		if s.config.Name == string(name) {
			return s.memory.apply(note[0], data) // nothing else runs yet
		}
	}
	return nil
}

// Dump writes the memory of all sources.
func (l ledger) Dump(put func(note []byte) error) error {
	for _, s := range l.all {
		if err := s.dump(put); err != nil {
			return err
		}
	}
	return nil
}

func (s *source) dump(put func(note []byte) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var recent []byte
	for _, r := range s.memory.recent {
		recent = appendReceipt(recent, r)
	}
	notes := [][]byte{s.noteBody(opRecent, recent), s.noteBody(opFilters, joinFilters(s.memory.filters))}
	for topics := range slices.Chunk(slices.Collect(maps.Keys(s.memory.topics)), topicsPerNote) {
		note := s.noteBody(opTopics, nil)
		for _, topic := range topics {
			note = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(note, topic), s.memory.topics[topic])
		}
		notes = append(notes, note)
	}
	for _, note := range notes {
		if err := put(note); err != nil {
			return err
		}
	}
	return nil
}

func joinFilters(filters []string) []byte { return []byte(strings.Join(filters, "\x00")) }
