package stream

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
)

const (
	// packFromDefault is the number of groups from which an engine packs them. With fewer, their shares of cells are
	// large, and packing them after each reading would cost too much time.
	packFromDefault = 8192
	// sparesMax limits the unused details that are kept for the next groups to be unpacked.
	sparesMax = 16
)

// pack replaces the details of a device's group by their encoding, which takes a tenth of the memory. The group then
// falls behind the engine's time until it is unpacked, but only while that can change none of its alerts.
func (g *group) pack() {
	if g.packable() {
		g.due = g.nextChange()
		g.encode()
	}
}

func (g *group) packable() bool {
	e := g.rule.engine
	return e.count >= e.packFrom && g.details != nil && !g.pooled() && !g.gone && g.checkpoint == nil &&
		g.formerKeys == nil
}

// encode packs a group and leaves its due time as it is.
func (g *group) encode() {
	e := g.rule.engine
	c := coder{data: e.packing[:0]}
	g.code(&c)
	e.packing = appendCells(c.data, g.cells)
	if g.packed = string(e.packing); len(e.spares) < sparesMax {
		e.spares = append(e.spares, g.details)
	}
	g.details = nil
}

// unpack restores the group's details, and brings it up to the engine's time. It returns the group.
func (g *group) unpack() *group {
	if g.details != nil {
		return g
	}
	e, d := g.rule.engine, (*details)(nil)
	if n := len(e.spares); n > 0 {
		d, e.spares = e.spares[n-1], e.spares[:n-1]
	} else {
		d = &details{}
	}
	*d = details{history: history{cells: d.cells[:0]}, timeline: timeline{segments: d.segments[:0]}}
	e.packing = append(e.packing[:0], g.packed...)
	c := coder{data: e.packing, source: g.packed}
	g.details, g.packed = d, ""
	g.code(&c)
	var err error
	if g.cells, err = parseCells(g.cells, c.data); err != nil { // as for a stored state with such cells
		g.history = history{discarded: []interval{{To: g.heard / g.rule.step}}}
	}
	g.follow(g.rule.followed)
	return g
}

// nextChange returns a time before which the timeline gets no new segment unless a reading arrives.
func (g *group) nextChange() int64 {
	r, from := g.rule, g.now
	if g.unsettled || g.heard == 0 {
		return 0
	}
	g.now += g.windowSlices() + 2
	due, n := g.now*r.step, len(g.segments)
	out := timeline{append(r.engine.scratch[:0], g.segments[max(0, n-1):]...), g.current}
	g.scan(&out, from, len(g.cells), func(result segment, _ bool) bool {
		if len(out.segments) > min(1, n) {
			due = result.From.ms()
			return true
		}
		return false
	})
	g.now, r.engine.scratch = from, out.segments
	return due
}

// coder encodes or decodes fields, so that one list of them serves for both. The encoding never leaves the memory.
type coder struct {
	data   []byte
	source string // all that is being decoded; "" while encoding
}

// code covers all details except the cells, and those that keep a group from being packed.
func (g *group) code(c *coder) {
	slice, now := g.heard/g.rule.step, readingTick(g.heard)
	for _, v := range [...]*int64{&g.now, &g.first, &g.grace} {
		codeNear(c, v, slice)
	}
	for _, v := range [...]*int64{&g.lag, &g.filling, &g.skew, &g.intervalSeen, &g.serial, &g.burst} {
		codeNear(c, v, 0)
	}
	for _, v := range [...]*int{&g.unchanged, &g.cellLimit, &g.segmentLimit} {
		codeNear(c, v, 0)
	}
	for _, s := range [...]*string{
		&g.unit, &g.name, &g.recordKey, &g.gateway, &g.owner.Sender, &g.owner.Zone, &g.owner.Device,
	} {
		c.text(s)
	}
	codeList(c, &g.texts, c.text)
	codeList(c, &g.pages, func(sum *uint32) { codeNear(c, sum, 0) })
	for _, offsets := range [...]*[]offset{&g.applied, &g.skip} {
		codeList(c, offsets, func(o *offset) { codeNear(c, &o.Partition, 0); codeNear(c, &o.Next, 0) })
	}
	codeList(c, &g.discarded, func(d *interval) { codeNear(c, &d.From, slice); codeNear(c, &d.To, slice) })
	codeList(c, &g.segments, func(s *segment) { c.segment(s, now) })
	if codeNear(c, &g.current.since, now); g.current.since != 0 {
		c.segment(&g.current.fired, now)
		c.segment(&g.current.resolved, now)
	}
	codeList(c, &g.alerts, func(a *alert) { c.alert(a, now) })
}

func (c *coder) segment(s *segment, now tick) {
	codeNear(c, &s.From, now)
	codeNear(c, &s.To, now)
	codeNear(c, &s.Class, 0)
	codeNear(c, &s.Text, 0)
	c.float(&s.Value)
}

func (c *coder) alert(a *alert, now tick) {
	c.text(&a.ID)
	for _, t := range [...]*tick{&a.Since, &a.Fired, &a.End} {
		codeNear(c, t, now)
	}
	c.float(&a.Value)
	codeNear(c, &a.Revision, 0)
	codeNear(c, &a.Burst, 0)
	delayed := uint64(0)
	if a.Delayed {
		delayed = 1
	}
	a.Delayed = c.number(delayed) == 1
}

// number encodes and returns v, or returns the next number.
func (c *coder) number(v uint64) uint64 {
	if c.source == "" {
		c.data = binary.AppendUvarint(c.data, v)
		return v
	}
	v, n := binary.Uvarint(c.data)
	c.data = c.data[n:]
	return v
}

// float reverses the bytes, because round numbers end in zeros.
func (c *coder) float(v *float64) {
	*v = math.Float64frombits(bits.ReverseBytes64(c.number(bits.ReverseBytes64(math.Float64bits(*v)))))
}

func (c *coder) text(s *string) {
	n := int(c.number(uint64(len(*s))))
	if c.source == "" {
		c.data = append(c.data, *s...)
		return
	}
	*s, c.data = c.source[len(c.source)-len(c.data):][:n], c.data[n:]
}

// codeNear is short for 0, and for values that share their high bits with base.
func codeNear[T ~int | ~int32 | ~int64 | ~uint8 | ~uint32](c *coder, v *T, base T) {
	swap := func(v T) T { // so that 0 is encoded as 0
		switch v {
		case 0:
			return base
		case base:
			return 0
		}
		return v
	}
	*v = swap(T(c.number(uint64(swap(*v)^base))) ^ base)
}

func codeList[T any](c *coder, list *[]T, code func(*T)) {
	if n := int(c.number(uint64(len(*list)))); c.source != "" {
		*list = slices.Grow((*list)[:0], n)[:n]
	}
	for i := range *list {
		code(&(*list)[i])
	}
}
