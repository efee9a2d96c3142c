package inventory

import (
	"cmp"
	"slices"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/payload/timestamp"
)

const (
	// sendersMax is how many senders of one address are remembered.
	sendersMax = 4
	// returnsMin is how often senders must take turns to count as different devices. One that roams returns less often.
	returnsMin = 3
	// turnMax is the longest time between two turns. It is above the interval of hourly sensors.
	turnMax = 2 * time.Hour
	// A change of a device's sender is written after settleMin, and each further version doubles that, up to 17 hours.
	// A client with a random id therefore does not cost a write per connection.
	settleMin, settleDoublings = time.Minute, 10
)

// activity is what a bridge has observed of an address since its start.
type activity struct {
	arrival int64  // of the newest message, in milliseconds; earlier ones say nothing about the present
	turns   *turns // nil while the sender is that of the record
}

// turns tracks the changes of an address's sender.
type turns struct {
	senders []Sender // the latest first
	returns int      // to a sender in the list
	last    int64    // the arrival of the last change
}

// observe proposes a record for a new device, or a new version if a message contradicts the current one.
func (g *Registry) observe(own, root *entry, in *message, r *payload.Reading, reportedZone string) {
	if g.current.IsZero() {
		return // new devices cannot be distinguished from known ones
	}
	at := time.Now()
	if arrival := in.Arrival(); arrival.Unix() >= timestamp.NumberMin && arrival.Before(at) {
		at = arrival
	}
	at = at.UTC().Truncate(time.Millisecond)
	_, listed := in.list.Lookup(own.Address.Name)
	seen := Seen{First: own.Seen.First, Changed: at, Zone: r.Zone, DisplayName: r.Name, Listed: listed}
	if seen.Topic = cmp.Or(own.Seen.Topic, in.Topic); own.Address.Zone == "" {
		seen.UnitZone = reportedZone
	}
	city, _ := decode.ParseCity(in.source)
	if seen.Measure = cmp.Or(own.Seen.Measure, city.Measure); own.slot == 0 {
		seen.Senders = []Sender{in.sender}
		in.refused = !g.register(own, seen) || in.refused
		return
	}
	if !root.Retired.IsZero() && at.After(root.Retired) {
		g.propose(root).Retired = time.Time{}
	}
	if city.Measure != "" && city.Measure != seen.Measure {
		if !own.Seen.Shared && !slices.Contains(own.Seen.Senders, in.sender) && at.After(own.Seen.Changed) {
			g.propose(own).Seen.Shared = true
		}
		return
	}
	if own.hasReported() && at.UnixMilli() <= own.arrival {
		return
	}
	if own.arrival = at.UnixMilli(); len(own.Seen.Senders) > 1 &&
		len(g.index.unsplitSenders(own.Address, own.Seen.Senders)) <= 1 {
		own.turns, seen.Senders = nil, []Sender{in.sender}
		g.propose(own).Seen = seen
		return
	}
	was, senders := &own.Seen, own.senders(in.sender)
	seen.Shared = was.Shared && slices.Equal(senders, was.Senders)
	urgent := !own.hasReported() || len(senders) > len(was.Senders) || seen.UnitZone != was.UnitZone ||
		seen.Topic != was.Topic
	differs := !slices.Equal(senders, was.Senders) ||
		seen.Zone != was.Zone || seen.DisplayName != was.DisplayName || seen.Listed != was.Listed
	if urgent || differs && at.Sub(was.Changed) >= settleMin<<min(max(own.Version-1, 0), settleDoublings) {
		if seen.Senders = senders; !own.hasReported() {
			seen.First = time.Now().UTC().Truncate(time.Millisecond)
		}
		g.propose(own).Seen = seen
	}
}

// register adds a new device to the index, so that the next readings take it into account before it is written.
// It reports false at a limit.
func (g *Registry) register(e *entry, seen Seen) bool {
	x := g.index
	if gateway := seen.Senders[0].Gateway; x.live >= g.limits.Total ||
		gateway != "" && x.byGateway[gateway] >= g.limits.PerGateway {
		return false
	}
	d, key := *e.Device, ""
	if deleted := x.entry(d.ID); deleted != nil {
		if !seen.Changed.After(deleted.Edited) {
			return true // an old record is being read again
		}
		d.Version, key = deleted.Version, deleted.key
	}
	// The first device with a name keeps it, even if this bridge's clock is behind.
	d.Seen, d.Seen.First = seen, time.Now().UTC().Truncate(time.Millisecond)
	if others := x.named(d.Address.Name); len(others) > 0 {
		if first := others[len(others)-1].Seen.First; !d.Seen.First.After(first) {
			d.Seen.First = first.Add(time.Millisecond)
		}
	}
	added := x.put(&d, key)
	added.suffixed = e.suffixed
	g.proposals[added.slot] = proposal{version: d.Version + 1}
	return true
}

// proposal is the next version of a device.
type proposal struct {
	version int64
	changed *Device // nil if the index has all else, so that a city's first minute takes little memory
}

// propose returns the next version of a device, for the caller to modify. It is written by the next Sync.
func (g *Registry) propose(e *entry) *Device {
	if p := g.proposals[e.slot]; p.changed != nil && p.version == e.Version+1 {
		return p.changed
	}
	d := *e.Device
	d.Version++
	g.proposals[e.slot] = proposal{d.Version, &d}
	return &d
}

// senders notes the sender of a new message, and returns what the record should list.
func (e *entry) senders(s Sender) []Sender {
	stored := e.Seen.Senders
	if e.turns == nil {
		if len(stored) == 1 && stored[0] == s {
			return stored
		}
		if e.turns = (&turns{senders: slices.Clone(stored), last: e.arrival}); len(stored) > 1 {
			e.turns.returns = returnsMin
		}
	}
	t := e.turns
	if e.arrival-t.last > turnMax.Milliseconds() {
		t.senders, t.returns = t.senders[:min(len(t.senders), 1)], 0
	}
	if i := slices.Index(t.senders, s); i != 0 {
		if i > 0 {
			t.senders, t.returns = slices.Delete(t.senders, i, i+1), t.returns+1
		}
		t.senders, t.last = slices.Insert(t.senders[:min(len(t.senders), sendersMax-1)], 0, s), e.arrival
	}
	switch {
	case t.returns < returnsMin:
		return []Sender{s}
	case len(stored) >= len(t.senders):
		return stored
	}
	return slices.Clone(t.senders)
}
