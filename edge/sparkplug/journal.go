package sparkplug

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice/core/payload/sparkplug"
	"sluice/edge/ingest"
)

// journalKind is the kind of this package's notes. A note has an operation, a name, a sender and data; see
// edge/buffer/FORMAT.md.
const journalKind = 's'

// Operations of a note.
const (
	opMessage  = 'm' // a birth or a death: topic, sender, payload
	opSequence = 'q' // node id, the last seq
	opSession  = 's' // in a checkpoint: node id, sender, the saved session
	opRemove   = 'x' // node id
)

func noteBody(op byte, name, sender string, data []byte) []byte {
	body := append(make([]byte, 0, 1+2*binary.MaxVarintLen32+len(name)+len(sender)+len(data)), op)
	body = append(binary.AppendUvarint(body, uint64(len(name))), name...)
	body = append(binary.AppendUvarint(body, uint64(len(sender))), sender...)
	return append(body, data...)
}

func appendNote(dst []byte, op byte, name, sender string, data []byte) []byte {
	return ingest.AppendNote(dst, journalKind, noteBody(op, name, sender, data))
}

var errTruncated = errors.New("a journal entry for Sparkplug state is truncated")

func parseNote(body []byte) (op byte, name, sender string, data []byte, err error) {
	if len(body) == 0 {
		return 0, "", "", nil, errTruncated
	}
	op, data = body[0], body[1:]
	for _, text := range [...]*string{&name, &sender} {
		size, n := binary.Uvarint(data)
		if n <= 0 || uint64(len(data)-n) < size {
			return 0, "", "", nil, errTruncated
		}
		*text, data = string(data[n:n+int(size)]), data[n+int(size):]
	}
	return op, name, sender, data, nil
}

// ledger implements ingest.Ledger.
type ledger struct{ *Tracker }

// Apply replays a note.
func (l ledger) Apply(note []byte) error {
	op, name, sender, data, err := parseNote(note)
	if err != nil {
		return err
	}
	l.Lock()
	defer l.Unlock()
	n := l.nodes[name]
	switch op {
	case opMessage:
		topic, _ := sparkplug.ParseTopic(name)
		l.observe(topic, sender, data, time.Time{}) // at the zero time, no rebirth request is due
	case opSequence:
		if n != nil && len(data) == 1 {
			n.session.SetSequence(data[0])
		}
	case opRemove, opSession:
		if n != nil {
			l.remove(n)
		}
		if op == opSession {
			return l.restore(&node{id: name, sender: sender}, data)
		}
	default:
		return fmt.Errorf("a journal entry for Sparkplug state has the unknown operation %q: a newer release wrote it", op)
	}
	return nil
}

func (l ledger) restore(n *node, saved []byte) error {
	if err := n.session.UnmarshalBinary(saved); err != nil {
		return fmt.Errorf("restore sparkplug node %q: %w", n.id, err)
	}
	l.nodes[n.id] = n
	l.touch(n)
	return nil
}

// Dump writes all nodes, one at a time so that messages need not wait for all of them.
func (l ledger) Dump(put func(note []byte) error) error {
	l.Lock()
	ids := slices.Collect(maps.Keys(l.nodes))
	l.Unlock()
	for _, id := range ids {
		if err := l.dump(id, put); err != nil {
			return err
		}
	}
	return nil
}

// dump holds the lock while it queues the node, so that every other note of the node is either included or follows.
func (l ledger) dump(id string, put func(note []byte) error) error {
	l.Lock()
	defer l.Unlock()
	n := l.nodes[id]
	if n == nil {
		return nil
	}
	saved, err := n.session.MarshalBinary()
	if err != nil {
		return fmt.Errorf("save sparkplug node %q: %w", id, err)
	}
	if err := put(noteBody(opSession, id, n.sender, saved)); err != nil {
		return err
	}
	if seq, known := n.session.Sequence(); known {
		return put(noteBody(opSequence, id, "", []byte{seq}))
	}
	return nil
}
