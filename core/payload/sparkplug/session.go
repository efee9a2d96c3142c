package sparkplug

import (
	"maps"
	"slices"
	"time"

	"sluice/core/payload"
)

const (
	// DevicesMax limits the devices of an edge node. Large ones have a few hundred.
	// Limit: Devices of a Sparkplug B edge node.
	DevicesMax = 2000
	// SessionBytesMax limits the memory of a session. It holds about 50,000 metrics.
	SessionBytesMax = 8 << 20
	// RebirthInterval is the minimum time between two rebirth requests to a node, whose births can be large.
	RebirthInterval = 30 * time.Second

	// entryBytes approximates the memory of a definition or a device, without its text.
	entryBytes = 128
)

// Session is what a gateway knows about one edge node and its devices. It has no clock and does no I/O. The zero value
// has seen no message. A Session is not safe for concurrent use.
type Session struct {
	state
	size int

	// MarshalBinary omits these, because any message can change them.
	seq              sequence
	rebirthNeeded    bool
	rebirthRequested time.Time
	unbroken         bool // every message since the node's birth was seen, so no later birth can have been missed
}

// state is the durable part of a session.
type state struct {
	BdSeq   *uint64           `json:"bdSeq,omitempty"`
	Devices map[string]*birth `json:"devices"` // the node itself is ""
}

// birth holds the latest birth of a node or a device. Its aliases remain valid after a death.
type birth struct {
	Online  bool         `json:"online"`
	Metrics []definition `json:"metrics,omitempty"`

	index index
}

type sequence struct {
	last  uint8
	known bool
}

// Outcome is what a gateway must do with a message.
type Outcome struct {
	// Header is the value of the record's Header. It is nil if the payload needs none.
	Header []byte
	// Changed is set if the session must be saved. Data messages never set it.
	Changed bool
	// Rebirth is set if the node should be sent a RebirthRequest, at most once in RebirthInterval.
	Rebirth bool

	Gap        bool // messages before this one were lost
	Unresolved bool // a metric is in no known birth
	Truncated  bool // the session or the header reached a limit
}

// Observe advances the session by one message of its node. It ignores invalid payloads, which Format reports.
func (s *Session) Observe(t Topic, data []byte, now time.Time) (o Outcome) {
	if !t.FromNode() {
		return o
	}
	e, err := parseEnvelope(data)
	if err != nil {
		return o
	}
	var h header
	h.Gap = s.advance(t, &e)
	s.unbroken = t.Type == nodeBirth || s.unbroken && h.Gap == nil
	switch t.Device = payload.CleanText(t.Device); t.Type {
	case nodeBirth:
		s.restart(&e)
		o.Changed, h.Truncated = true, !s.declare("", &e)
	case deviceBirth:
		o.Changed, h.Truncated = true, !s.declare(t.Device, &e)
	case nodeDeath:
		o.Changed = s.endNode(&e, &h)
	case deviceDeath:
		o.Changed = s.Devices[t.Device].end()
	default:
		o.Unresolved = !s.resolve(t.Device, &e, &h)
	}
	// A dead node cannot respond to a request.
	if t.Type != nodeDeath {
		unborn := !s.Online() || t.Type == deviceData && !s.Devices[t.Device].online()
		o.Rebirth = s.requestRebirth(unborn || o.Unresolved || h.Gap != nil, now)
	}
	o.Header = h.encode()
	o.Gap, o.Truncated = h.Gap != nil, h.Truncated
	return o
}

// Sequence returns the latest sequence number. A gateway that stores it can detect a gap across a restart.
func (s *Session) Sequence() (last uint8, known bool) { return s.seq.last, s.seq.known }

// SetSequence restores the latest sequence number.
func (s *Session) SetSequence(last uint8) { s.seq = sequence{last, true} }

// Online reports whether the node was born and has not died since.
func (s *Session) Online() bool { return s.Devices[""].online() }

// Size returns the approximate memory of the session in bytes.
func (s *Session) Size() int { return entryBytes + s.size }

// advance checks the sequence number. A birth may begin at any number, and a repeated number is a redelivery.
func (s *Session) advance(t Topic, e *envelope) (g *gap) {
	if t.Type == nodeDeath {
		return nil
	}
	if t.Type != nodeBirth && s.seq.known && e.hasSeq && e.seq-s.seq.last > 1 {
		g = &gap{Expected: s.seq.last + 1, Received: e.seq}
	}
	s.seq = sequence{e.seq, e.hasSeq}
	return g
}

func (s *Session) requestRebirth(needed bool, now time.Time) bool {
	s.rebirthNeeded = s.rebirthNeeded || needed
	if !s.rebirthNeeded || now.Sub(s.rebirthRequested).Abs() < RebirthInterval {
		return false
	}
	s.rebirthNeeded, s.rebirthRequested = false, now
	return true
}

// restart forgets all aliases at a node's birth. A device that was online keeps its name, so that the node's death
// covers it even if it is not born again.
func (s *Session) restart(e *envelope) {
	s.BdSeq, s.rebirthNeeded, s.size = bdSeq(e), false, 0
	for name, b := range s.Devices {
		if name == "" || !b.Online {
			delete(s.Devices, name)
			continue
		}
		*b = birth{}
		s.size += b.size(name)
	}
}

// declare replaces the definitions of a device. It reports false if a limit was reached.
func (s *Session) declare(device string, e *envelope) (complete bool) {
	if old := s.Devices[device]; old != nil {
		s.size -= old.size(device)
		delete(s.Devices, device)
	}
	b := &birth{Online: true}
	if device != "" && (len(s.Devices) > DevicesMax || s.size+b.size(device) > SessionBytesMax) {
		return false
	}
	s.size += b.size(device)
	complete = true
	walker{visit: func(m *metric) {
		if m.name == "" {
			return
		}
		d := definition{Name: m.name, Type: m.dataType, Unit: m.unit}
		if d.Type > typeDateTimeArray { // the stored session has no name for it either
			d.Type = 0
		}
		if m.hasAlias {
			d.Alias = new(m.alias)
		}
		if complete = complete && s.size+d.size() <= SessionBytesMax; complete {
			b.Metrics = append(b.Metrics, d)
			s.size += d.size()
		}
	}}.walk(e)
	b.index = newIndex(b.Metrics)
	if s.Devices == nil {
		s.Devices = map[string]*birth{}
	}
	s.Devices[device] = b
	return complete
}

// resolve adds the definitions that a data message needs to the header. It reports false if a metric is unknown.
func (s *Session) resolve(device string, e *envelope, h *header) (complete bool) {
	var known index
	if b := s.Devices[device]; b != nil {
		known = b.index
	}
	added := map[*definition]bool{}
	complete = true
	walker{visit: func(m *metric) {
		if d := known.find(m); d == nil {
			complete = false
		} else if d.complete(m) && !added[d] {
			added[d] = true
			entry := *d
			if d.Alias != nil && known.byAlias[*d.Alias] == nil {
				entry.Alias = nil // it is ambiguous, which the reader of the header could not know
			}
			h.Metrics = append(h.Metrics, entry)
		}
	}}.walk(e)
	return complete
}

// endNode handles a node's death. The last will of an earlier connection can arrive after the birth of the current one,
// and then has another bdSeq.
func (s *Session) endNode(e *envelope, h *header) (changed bool) {
	if n := bdSeq(e); n != nil && s.BdSeq != nil && *n != *s.BdSeq {
		h.Stale = true
		return false
	}
	for _, name := range slices.Sorted(maps.Keys(s.Devices)) {
		changed = s.Devices[name].end() || changed
		if name != "" {
			h.Devices = append(h.Devices, name)
		}
	}
	return changed
}

func bdSeq(e *envelope) (n *uint64) {
	walker{visit: func(m *metric) {
		if m.name == bdSeqName && (m.value.slot == intSlot || m.value.slot == longSlot) {
			n = new(m.value.bits)
		}
	}}.walk(e)
	return n
}

func (b *birth) online() bool { return b != nil && b.Online }

// end marks the device as offline, and reports whether it was online.
func (b *birth) end() bool {
	if !b.online() {
		return false
	}
	b.Online = false
	return true
}

func (b *birth) size(device string) int {
	size := entryBytes + len(device)
	for i := range b.Metrics {
		size += b.Metrics[i].size()
	}
	return size
}

func (d *definition) size() int { return entryBytes + len(d.Name) + len(d.Unit) }
