package modbus

import (
	"cmp"
	"slices"
	"time"
)

// block is a range of addresses that one request reads.
type block struct {
	table          table
	address, count int
	points         []*point // by address
	pairEnd        int      // the largest of its points

	// Set while the unit ignores this request but responds to others.
	failures int
	err      error
	retryAt  time.Time
}

func (b block) failing() bool { return b.failures > 0 }

func (b block) same(o block) bool {
	return b.table == o.table && b.address == o.address && b.count == o.count
}

// fail backs off from a request that got no response: the next poll repeats it, and then the wait doubles.
func (b *block) fail(err error, interval time.Duration) {
	const doublingsMax = 10 // from intervalMin to backoffMax
	b.retryAt = time.Now().Add(min(interval<<min(b.failures, doublingsMax)-interval, backoffMax))
	b.failures, b.err = b.failures+1, err
}

// plan merges points into few requests. A request never splits a point, and spans at most gap unmapped addresses in a
// row, except between a point and its scale factor, which the unit may change together.
func plan(points []*point, gap, registers int) (blocks []block) {
	byAddress := func(a, b *point) int { return cmp.Or(cmp.Compare(a.table, b.table), a.address-b.address) }
	for _, p := range slices.SortedStableFunc(slices.Values(points), byAddress) {
		limit := registers
		if p.table.bits() {
			limit = min(bitsMax, registers*16)
		}
		if n := len(blocks); n == 0 || !blocks[n-1].takes(p, gap, limit) {
			blocks = append(blocks, block{table: p.table, address: p.address})
		}
		b := &blocks[len(blocks)-1]
		b.count, b.points, b.pairEnd = max(b.count, p.end()-b.address), append(b.points, p), max(b.pairEnd, p.pairEnd)
	}
	return blocks
}

func (b block) takes(p *point, gap, limit int) bool {
	if p.address < b.pairEnd {
		return b.table == p.table && p.end()-b.address <= limit
	}
	return b.table == p.table && p.address <= b.address+b.count+gap && max(p.end(), p.pairEnd)-b.address <= limit
}

// interval returns that of all its points.
func (b block) interval() time.Duration { return b.points[0].interval }

// split divides a block that the unit has rejected, so that one wrong address does not spoil its neighbours. It returns
// nil if all its points have the same addresses.
func (b block) split() []block {
	if !slices.ContainsFunc(b.points, func(p *point) bool { return p.count != b.count }) {
		return nil
	}
	half := len(b.points) / 2
	return append(plan(b.points[:half], 0, registersMax), plan(b.points[half:], 0, registersMax)...)
}
