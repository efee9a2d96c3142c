package uplink

import (
	"math"
	"slices"

	"sluice/core/record"
)

// aligned returns a plan for s that is like p, but ends where a batch of the buffer ends. Release 0.1 cannot rebuild
// any other round, so it would stop forwarding after a rollback.
func (l *lane) aligned(s span, p roundPlan) (roundPlan, error) {
	split := slices.IndexFunc(s.batches, func(b record.Batch) bool {
		return b.BaseOffset() < p.To && p.To < b.NextOffset()
	})
	if split < 0 {
		return p, nil
	}
	// The first batch is taken whole, however slow the link is. The buffer limits its size.
	s.to = s.batches[max(split-1, 0)].NextOffset()
	p, err := plan(s, p.ID, l.u.o.DeadLetter, l, math.MaxInt)
	if p.To < s.to { // the first batch waits for the metadata of one of its topics
		return roundPlan{From: s.from, To: s.from}, err
	}
	return p, err
}
