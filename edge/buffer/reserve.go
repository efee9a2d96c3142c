package buffer

import (
	"slices"
	"sync"
)

const (
	// reserveShare is the divisor of the budget that gives the space reserved for all priority lanes together. Urgent
	// messages are small, so an eighth leaves most of the budget to the bulk.
	reserveShare = 8
	// diskReserveShare is the same for ReserveBytes. Half of those always stay free for the gateway's own files.
	diskReserveShare = 4
)

// priorities are the lanes with reserved space.
type priorities struct {
	sync.Mutex
	lanes []string
	used  usage // written since the buffer became full
}

// Prioritize reserves space for the named lanes; "" is the default lane. While the buffer is full, it still accepts
// their messages up to the reserve, and it drops the messages of other lanes first. It may be called at any time.
func (b *Buffer) Prioritize(lanes []string) {
	b.priorities.Lock()
	defer b.priorities.Unlock()
	b.priorities.lanes = slices.Clone(lanes)
	nudge(b.trim)
}

func (b *Buffer) priorityLanes() []string {
	b.priorities.Lock()
	defer b.priorities.Unlock()
	return b.priorities.lanes
}

// sharedBudget is the part of the budget that any lane may fill. The policies that drop messages free the reserve when
// it is needed, so they do not keep it empty.
func (b *Buffer) sharedBudget() int64 {
	if b.o.WhenFull != Refuse || len(b.priorityLanes()) == 0 {
		return b.o.BudgetBytes
	}
	return b.o.BudgetBytes - b.o.BudgetBytes/reserveShare
}

// reserveWhenFull returns how much the priority lanes may write together while other messages are refused.
func (b *Buffer) reserveWhenFull() int64 {
	budget, disk := b.o.BudgetBytes/reserveShare, b.o.ReserveBytes/diskReserveShare
	switch {
	case b.disk.low && b.disk.free < b.o.ReserveBytes/2:
		return 0
	case !b.disk.low:
		return budget
	case b.o.BudgetBytes > 0 && b.log.Bytes() > b.sharedBudget():
		return min(budget, disk)
	}
	return disk
}

// WhyNot is Why for the messages of one lane: it is nil while that lane has reserved space left.
func (b *Buffer) WhyNot(lane []byte) error {
	r := b.refusal.Load()
	if r == nil {
		return nil
	}
	p := &b.priorities
	p.Lock()
	defer p.Unlock()
	if !slices.Contains(p.lanes, string(lane)) {
		return r.err
	}
	left := r.reserve / int64(len(p.lanes))
	for _, l := range p.used {
		if l.lane == string(lane) {
			left -= l.bytes
		}
	}
	if left <= 0 {
		return r.err
	}
	return nil
}

// AdmitLane returns WhyNot, and counts the refusal.
func (b *Buffer) AdmitLane(lane []byte) error {
	why := b.WhyNot(lane)
	if why != nil {
		b.metrics.refused.Inc()
	}
	return why
}

// charge deducts the messages that a full buffer has accepted from the reserves of their lanes.
func (p *priorities) charge(messages []Message) {
	p.Lock()
	defer p.Unlock()
	for i := range messages {
		m := &messages[i]
		p.used.addRecord(laneIn(m.Headers), m.Key, m.Value)
	}
}

func (p *priorities) refill() {
	p.Lock()
	defer p.Unlock()
	p.used = nil
}

// protectedLanes returns the priority lanes whose unsent messages fit into their reserve, so that none is dropped.
func (b *Buffer) protectedLanes() (protected []string) {
	names := b.priorityLanes()
	for _, name := range names {
		b.dropping.Lock()
		from := b.passed.unsentFrom(name)
		b.dropping.Unlock()
		reserve := b.limit() / reserveShare / int64(len(names))
		exceeds := func(l laneUsage) bool { return l.lane == name && l.bytes > reserve }
		if !slices.ContainsFunc(b.usageFrom(max(from, b.Confirmed())), exceeds) {
			protected = append(protected, name)
		}
	}
	return protected
}

// unsentFrom returns the lowest offset at which a record of the lane may be unsent.
func (l lanes) unsentFrom(lane string) int64 {
	if s, ok := l[lane]; ok && l[""].to >= s.from {
		return s.to
	}
	return l[""].to
}
