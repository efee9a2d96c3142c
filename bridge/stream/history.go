package stream

import (
	"cmp"
	"slices"
	"sort"
)

// A cell takes 32 bytes. Each group gets an equal share of its kind's total, within the limits for one group.
const (
	// deviceCellsTotal is shared by the groups of single devices or keys. They need little, because their late
	// readings fall into their own gaps.
	deviceCellsTotal = 1 << 20
	// pooledCellsTotal is shared by the groups of zones and topics, where late readings may join any slice. It covers
	// seven days of 300 zones with the default window.
	pooledCellsTotal = 8 << 20
	// groupCellsMin holds the current window and a little more.
	groupCellsMin = 64
	// Packed groups may have packedFactor times the total to keep that minimum, and then shrink to half of it.
	packedFactor = 6
	// deviceCellsMax and pooledCellsMax limit the cost of inserting a cell.
	deviceCellsMax = 1 << 14
	pooledCellsMax = 1 << 18
	// outageCells may be kept around outages even if the share is smaller. They are enough for about four.
	outageCells = 192
	// A gap is taken for an outage, not for lost messages, if it is longer than a window or than outageReadings
	// readings, or if the group received a late reading within drainMemory, in milliseconds.
	outageReadings, drainMemory = 4, 3_600_000
	// sliceCellsMax is how many readings of a slice are kept one by one. It limits the cost of an evaluation.
	sliceCellsMax = 64
	// A group has one segment for cellsPerSegment cells of its share, within these limits, because all its segments
	// are written with each of its states.
	cellsPerSegment, segmentsMin, segmentsMax = 16, 32, 2048
)

// interval is a range of times or slices, including both ends.
type interval struct {
	_        struct{} `cbor:",toarray"`
	From, To int64
}

// history holds the readings of a group that late readings may have to be combined with.
type history struct {
	cells        []cell     // by time
	discarded    []interval // of slices whose readings were dropped to save memory; in order
	postponed    []interval // of slices whose late readings are not evaluated yet; never in a packed group
	unchanged    int        // the number of leading cells that are as they were stored
	cellLimit    int        // the lengths at which the size is checked again
	segmentLimit int
}

// search returns the number of cells before a time.
func (h *history) search(ms int64) int {
	return sort.Search(len(h.cells), func(i int) bool { return h.cells[i].time >= ms })
}

// isDiscarded reports whether readings were dropped in a range of slices.
func (h *history) isDiscarded(from, to int64) bool {
	for i := len(h.discarded) - 1; i >= 0 && h.discarded[i].To >= from; i-- {
		if h.discarded[i].From <= to {
			return true
		}
	}
	return false
}

// insert adds a reading. It returns the last slice whose cells that changes, and whether its own slice is merged.
func (g *group) insert(c cell) (through int64, merged bool) {
	r := g.rule
	if isWeighted(c) {
		return g.insertWeighted(c)
	}
	start, end := c.time-c.time%r.step, len(g.cells)
	if end > 0 && g.cells[end-1].time >= start+r.step {
		end = g.search(start + r.step)
	}
	begin, at := end, end
	for ; begin > 0 && g.cells[begin-1].time >= start; begin-- {
		if merged = merged || g.cells[begin-1].merged; g.cells[begin-1].time >= c.time {
			at = begin - 1
		}
	}
	g.unchanged = min(g.unchanged, begin)
	switch {
	case slices.ContainsFunc(g.cells[begin:end], isWeighted): // a rate is that of the counters, if there are any
	case merged || end-begin >= sliceCellsMax:
		g.cells[begin] = r.aggregate.combine(r.aggregate.merge(g.cells[begin:end]), c)
		g.cells = slices.Delete(g.cells, begin+1, end)
		return c.time / r.step, true
	case at < end && g.cells[at].time == c.time:
		g.cells[at] = r.aggregate.combine(g.cells[at], c)
	default:
		g.insertAt(at, c)
	}
	return c.time / r.step, false
}

func (h *history) insertAt(at int, c cell) {
	if n := len(h.cells); n == cap(h.cells) { // append would double the memory of small groups
		h.cells = append(make([]cell, 0, n+n/4+8), h.cells...)
	}
	h.cells, h.unchanged = slices.Insert(h.cells, at, c), min(h.unchanged, at)
}

// share returns how many cells the group may keep.
func (g *group) share() int {
	r, e := g.rule, g.rule.engine
	if !g.pooled() {
		each := e.deviceCells / max(1, e.count-e.pooled)
		return max(groupCellsMin/2, min(packedFactor*each, groupCellsMin), min(each, deviceCellsMax))
	}
	needed := int(min(r.horizon/r.step*3/2, pooledCellsMax))
	return max(groupCellsMin, min(e.pooledCells/max(1, e.pooled), max(needed, deviceCellsMax)))
}

// limitSize drops what is beyond the horizon or the group's share. It does so in large steps, because each one rewrites
// the stored cells.
func (g *group) limitSize() {
	r := g.rule
	expired := g.cells[0].time < g.heard-r.horizon-r.horizon/4-2*r.Window.Milliseconds()
	if len(g.cells) <= g.cellLimit && len(g.segments) <= g.segmentLimit && !expired {
		return
	}
	g.evaluatePostponed()
	share := g.share()
	segments := max(segmentsMin, min(share/cellsPerSegment, segmentsMax))
	if expired {
		g.expire()
	}
	if len(g.segments) > segments {
		g.thin(min(share*3/4, len(g.cells)/2))
		g.condenseDiscarded()
	} else if len(g.cells) > share {
		g.thin(share * 3 / 4)
	}
	// The share shrinks as groups are added, so it is checked again before the group reaches it.
	n := len(g.cells)
	g.cellLimit, g.segmentLimit = max(min(share, 2*n), n+n/4), max(segments, len(g.segments)*3/2)
}

// expire drops the readings and the breaches that no reading within the horizon can change.
func (g *group) expire() {
	r := g.rule
	g.checkpoint = nil
	floor := (g.heard-r.horizon)/r.step - slicesPerWindow - 1
	n := g.search(floor * r.step)
	if r.aggregate == aggregateLast && n > 0 {
		g.cells[n-1].time = floor * r.step // its value still holds
		n--
	}
	g.cells, g.unchanged = slices.Delete(g.cells, 0, n), 0
	g.discarded = slices.DeleteFunc(g.discarded, func(d interval) bool { return d.To < floor })
	g.report(true)
	to := boundaryTick(floor * r.step)
	for i, s := range slices.Backward(g.segments) {
		if s.Class == classClear && s.From <= to {
			g.segments = slices.Delete(g.segments, 0, i)
			g.forgetAlerts(0, s.From)
			break
		}
	}
	g.condense(0, to, r.hold)
}

// condenseDiscarded drops the breaches that lie entirely among discarded readings.
func (g *group) condenseDiscarded() {
	r := g.rule
	g.report(true)
	for _, d := range g.discarded {
		to := boundaryTick((d.To + 1) * r.step)
		from := g.condense(boundaryTick(d.From*r.step), to, r.hold)
		// A breach that ends with a segment which reaches beyond the period is still there.
		if last := g.at(to); last.To > to {
			to = last.From - 1
		}
		g.forgetAlerts(from, to)
	}
}

// detail is how much of a slice is kept.
type detail uint8

const (
	keepNothing detail = iota
	keepMerged
	keepReadings
)

// block is the cells of one slice.
type block struct {
	slice  int64
	cells  []cell
	keep   detail
	merged int // the number of cells with keepMerged
}

func (b *block) size(keep detail) int { return [...]int{0, b.merged, len(b.cells)}[keep] }

// retention plans which slices to keep.
type retention struct {
	blocks []block
	size   int
}

// cost returns the blocks in a range of slices, and the cells that keeping them adds.
func (p *retention) cost(from, to int64, keep detail) (blocks []block, cells int) {
	begin := sort.Search(len(p.blocks), func(i int) bool { return p.blocks[i].slice >= from })
	end := begin
	for ; end < len(p.blocks) && p.blocks[end].slice <= to; end++ {
		b := &p.blocks[end]
		cells += b.size(max(b.keep, keep)) - b.size(b.keep)
	}
	return p.blocks[begin:end], cells
}

// keep keeps a range of slices if the result has at most room cells.
func (p *retention) keep(from, to int64, keep detail, room int) bool {
	blocks, cells := p.cost(from, to, keep)
	if cells > 0 && p.size+cells > room {
		return false
	}
	p.size += cells
	for i := range blocks {
		blocks[i].keep = max(blocks[i].keep, keep)
	}
	return true
}

// keepNewest keeps as many slices as there is room for.
func (p *retention) keepNewest(keep detail, room int) {
	for i := len(p.blocks) - 1; i >= 0; i-- {
		b := &p.blocks[i]
		cells := b.size(max(b.keep, keep)) - b.size(b.keep)
		if cells > 0 && p.size+cells > room {
			return
		}
		p.size, b.keep = p.size+cells, max(b.keep, keep)
	}
}

// thin reduces the cells to about room. It keeps those that late readings are most likely to meet: the newest window,
// and a window on both sides of each gap. The window before a gap is only summed again, so its slices can be merged.
// The window after it is evaluated again at each reading.
func (g *group) thin(room int) {
	r := g.rule
	if g.Device == "" && slices.ContainsFunc(g.cells, isWeighted) {
		g.compact(room)
	}
	p := retention{blocks: make([]block, 0, min(len(g.cells), groupCellsMin))}
	for i := 0; i < len(g.cells); {
		slice, end := g.cells[i].time/r.step, i+1
		for end < len(g.cells) && g.cells[end].time < (slice+1)*r.step {
			end++
		}
		b := block{slice: slice, cells: g.cells[i:end], merged: 1}
		if weighted := slices.ContainsFunc(b.cells, isWeighted); weighted && g.Device == "" {
			b.merged = len(b.cells) // compact has merged what it can
		} else if weighted {
			b.merged = min(len(b.cells), 2)
		}
		p.blocks, i = append(p.blocks, b), end
	}
	newest := g.heard / r.step
	p.keep(newest-slicesPerWindow-1, newest, keepMerged, len(g.cells))
	p.keep(newest, newest, keepReadings, len(g.cells))
	if g.pooled() {
		p.keepNewest(keepMerged, room) // one gateway's outage leaves no gap in a zone
	}
	gaps, usual := g.gaps()
	draining := r.engine.present()-g.filling < drainMemory
	for _, gap := range gaps {
		limit, before, after := room, gap.From/r.step, gap.To/r.step
		if draining || gap.To-gap.From > min(r.Window.Milliseconds(), outageReadings*usual) {
			limit = max(room, outageCells)
		}
		if p.keep(before-slicesPerWindow, after+slicesPerWindow, keepMerged, limit) {
			if r.Function != "silence" { // a silence ends with the first reading
				after += slicesPerWindow
			}
			p.keep(before, after, keepReadings, limit)
		}
	}
	p.keepNewest(keepMerged, room)
	p.keepNewest(keepReadings, room)
	g.retain(&p)
}

// gaps returns the periods in which readings seem to be missing, the longest first, and the usual time between
// readings. The time before the first reading is a gap too.
func (g *group) gaps() (gaps []interval, usual int64) {
	r := g.rule
	all := make([]interval, 0, len(g.cells))
	previous := cell{time: min(g.heard-r.horizon, g.cells[0].time)}
	for _, c := range g.cells {
		from := previous.time
		if previous.merged {
			from = min(c.time, from-from%r.step+r.step-1)
		}
		if previous = c; !g.isDiscarded(from/r.step, c.time/r.step) {
			all = append(all, interval{From: from, To: c.time})
		}
	}
	if len(all) == 0 {
		return nil, 0
	}
	length := func(i interval) int64 { return i.To - i.From }
	slices.SortFunc(all, func(a, b interval) int {
		return cmp.Or(cmp.Compare(length(b), length(a)), cmp.Compare(b.To, a.To))
	})
	usual = length(all[len(all)/2])
	return all[:sort.Search(len(all), func(i int) bool { return length(all[i]) <= usual*3/2 })], usual
}

// retain carries out a plan.
func (g *group) retain(p *retention) {
	r := g.rule
	cells := make([]cell, 0, p.size+p.size/3+1)
	next := 0 // the next block that is kept
	for i, b := range p.blocks {
		for next < len(p.blocks) && (next < i || p.blocks[next].keep == keepNothing) {
			next++
		}
		for _, c := range b.cells {
			if i < next && next < len(p.blocks) && c.holdsAt(p.blocks[next].slice*r.step) {
				cells = append(cells, c)
			}
		}
		switch {
		case b.keep == keepReadings, b.keep == keepMerged && b.merged == len(b.cells):
			cells = append(cells, b.cells...)
		case b.keep == keepMerged && b.merged > 1:
			cells = append(cells, g.sealSlice(b.cells)...)
		case b.keep == keepMerged:
			cells = append(cells, r.aggregate.merge(b.cells))
		case i > 0 && p.blocks[i-1].keep == keepNothing:
			g.discarded[len(g.discarded)-1].To = b.slice
		default:
			g.discarded = append(g.discarded, interval{From: b.slice, To: b.slice})
		}
	}
	g.cells, g.unchanged, g.checkpoint = cells, 0, nil
	// Join the intervals that have no cell between them, which limits their number.
	slices.SortFunc(g.discarded, func(a, b interval) int { return cmp.Compare(a.From, b.From) })
	joined := g.discarded[:0]
	for _, d := range g.discarded {
		if n := len(joined); n > 0 && g.search((joined[n-1].To+1)*r.step) >= g.search(d.From*r.step) {
			joined[n-1].To = max(joined[n-1].To, d.To)
		} else {
			joined = append(joined, d)
		}
	}
	g.discarded = joined
}
