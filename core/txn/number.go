package txn

import (
	"math"
	"time"
)

// startAheadMaxMs is how far the start of a transaction may be ahead of the clock for the sake of its number. A start further ahead is from another clock.
const startAheadMaxMs = 1000

// number tells the transactions of one producer apart (coordinator.Stamp). It is derived from the start, which is in the log. A counter in memory would not do:
// a leader whose disk stalls loads its coordinator again in the same leader epoch, and partitions refuse a marker whose number has changed.
func (t *transaction) number() int32 { return int32(uint64(t.startMs)%math.MaxInt32) + 1 }

// nextStartMs returns the start of the next transaction, which differs from those before it.
func (t *transaction) nextStartMs(now time.Time) int64 {
	ms := now.UnixMilli()
	if ms <= t.startMs && t.startMs < ms+startAheadMaxMs {
		return t.startMs + 1
	}
	return ms
}
