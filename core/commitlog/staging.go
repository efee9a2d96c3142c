package commitlog

import (
	"fmt"
	"slices"

	"sluice/core/record"
)

// copiedBytes is the largest batch that is copied whole on its way to a segment: to name it apart costs as much.
const copiedBytes = 4 << 10

const (
	// stagingsKept are kept for the next appends, each with headsKeptMax of memory at the most.
	stagingsKept = 8
	headsKeptMax = 256 << 10
)

// staged is a batch on its way to a segment: a copy of its header, with the offsets that it gets there, and the rest where its sender has it.
type staged struct {
	head record.Batch // all of a small batch
	rest []byte
	at   int // of head in staging.heads
}

func (b *staged) size() int64 { return int64(len(b.head) + len(b.rest)) }

// staging is the scratch of one append.
type staging struct {
	list  []staged
	heads []byte
	out   [][]byte
	one   [1][]byte // for an append of one part
}

// take gives the batches offsets from next on, and the leader epoch.
func (w *staging) take(parts [][]byte, next int64, leaderEpoch int32) error {
	room := 0
	for _, part := range parts {
		for rest := part; len(rest) > 0; {
			b, after, err := record.Next(rest)
			if err != nil {
				return fmt.Errorf("append: %w", err)
			}
			if b.LastOffsetDelta() < 0 {
				return fmt.Errorf("append: %w: the last offset delta %d is negative", record.ErrInvalid, b.LastOffsetDelta())
			}
			room += copied(b)
			rest = after
		}
	}
	w.heads = slices.Grow(w.heads[:0], room) // it does not move from here on
	for _, part := range parts {
		for len(part) > 0 {
			var b record.Batch
			b, part, _ = record.Next(part)
			at, n := len(w.heads), copied(b)
			w.heads = append(w.heads, b[:n]...)
			head := record.Batch(w.heads[at:])
			head.SetBaseOffset(next)
			head.SetLeaderEpoch(leaderEpoch)
			w.list = append(w.list, staged{head: head, rest: b[n:], at: at})
			next = head.NextOffset()
		}
	}
	return nil
}

func copied(b record.Batch) int {
	if len(b) <= copiedBytes {
		return len(b)
	}
	return record.HeaderBytes
}

// pieces returns the bytes of neighbouring batches, valid until the next call.
func (w *staging) pieces(run []staged) [][]byte {
	w.out = w.out[:0]
	from := run[0].at
	for i := range run {
		if to := run[i].at + len(run[i].head); len(run[i].rest) > 0 {
			w.out = append(w.out, w.heads[from:to], run[i].rest)
			from = to
		}
	}
	last := &run[len(run)-1]
	if to := last.at + len(last.head); to > from {
		w.out = append(w.out, w.heads[from:to])
	}
	return w.out
}

func (f *Files) stage() *staging {
	select {
	case w := <-f.stagings:
		return w
	default:
		return new(staging)
	}
}

// unstage keeps the memory for the next append, and nothing of the batches.
func (f *Files) unstage(w *staging) {
	clear(w.list)
	clear(w.out[:cap(w.out)])
	w.list, w.one[0] = w.list[:0], nil
	if cap(w.heads) > headsKeptMax {
		return
	}
	select {
	case f.stagings <- w:
	default:
	}
}
