package dashboard

import (
	"cmp"
	"slices"
)

// The work of one frame is limited, so that it does not grow with the number of devices. Beyond these numbers it is
// spread over several frames: with 100,000 devices, the counts and the averages are at most ten seconds old.
const (
	devicesPerFrame = 5000   // that are checked for silence, or ordered for the overview
	membersPerFrame = 25_000 // of the zones' averages
)

// tally counts devices as the page does; see series.leads.
type tally struct{ devices, silent, clocks int32 }

func (t *tally) add(other tally, sign int32) {
	t.devices, t.silent, t.clocks = t.devices+sign*other.devices, t.silent+sign*other.silent, t.clocks+sign*other.clocks
}

// area is the devices of one zone, or those without a zone.
type area struct {
	name  string
	words string // the name, folded for the search
	size  int    // the number of device structs
	last  int64  // the last arrival
	tally
}

// recountLocked brings the tallies up to date with a device.
func (m *model) recountLocked(d *device, nowMs int64) {
	var now tally
	for _, s := range d.series {
		if !s.leads() {
			continue
		}
		if now.devices++; s.silent(nowMs) {
			now.silent++
		}
	}
	if d.clock.Offset != 0 {
		now.clocks = now.devices
	}
	for _, t := range [...]*tally{&m.tally, &d.area.tally} {
		t.add(d.tally, -1)
		t.add(now, 1)
	}
	m.cardsChanged = m.cardsChanged || d.zone == "" && now != d.tally
	d.tally, d.area.last, m.newest = now, max(d.area.last, d.last), max(m.newest, d.last)
}

// sweepLocked recounts the next n devices, because a device falls silent without an event.
func (m *model) sweepLocked(n int) {
	now := m.now().UnixMilli()
	for range min(n, len(m.all)) {
		m.swept = (m.swept + 1) % len(m.all)
		m.recountLocked(m.all[m.swept], now)
	}
}

// chore is work that is needed after a change, and whose cost grows with the model.
type chore struct {
	needed bool
	pause  int // frames until it may be done again
}

// begin reports whether the chore is to be done now. size is the number of items that it handles.
func (c *chore) begin(size int) bool {
	if !c.needed || c.pause > 0 {
		return false
	}
	c.needed, c.pause = false, size/devicesPerFrame
	return true
}

// recent holds the latestMax series with the last arrivals among those that were added.
type recent struct {
	flag flags // that its series have
	list []*series
}

func (r *recent) add(s *series) {
	if s.is(r.flag) {
		return
	}
	s.set(r.flag, true)
	if r.list = append(r.list, s); len(r.list) >= 4*latestMax {
		r.keep(latestMax)
	}
}

// keep drops all but the newest n series, and returns those, oldest first.
func (r *recent) keep(n int) []*series {
	r.list = slices.DeleteFunc(r.list, func(s *series) bool { return s.is(removed) })
	slices.SortStableFunc(r.list, func(a, b *series) int { return cmp.Compare(a.last, b.last) })
	dropped := max(0, len(r.list)-n)
	for _, s := range r.list[:dropped] {
		s.set(r.flag, false)
		s.set(fresh, s.is(fresh) && s.is(inChanged))
	}
	r.list = slices.Delete(r.list, 0, dropped)
	return r.list
}
