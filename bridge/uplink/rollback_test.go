package uplink

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// rollBack keeps the first batches of a partition, as the rescue of a replica that was behind does.
func (w *world) rollBack(at target, keep int) {
	r, before := w.remotes.at(at), w.arrived()
	kept := r.batches[:keep]
	*r = remote{secretive: r.secretive}
	for _, b := range kept {
		if _, err := r.produce(b); err != nil {
			w.t.Fatal(err)
		}
	}
	after := w.arrived()
	for value := range before {
		w.lost[value] = w.lost[value] || len(after[value]) == 0
	}
}

// forward delivers n new records of one key, each in its own batch.
func (b *box) forward(n int) {
	for range n {
		b.put(message{"mqtt", "a", fmt.Sprint(b.next)})
		b.next++
		for b.cut(); len(b.busy()) > 0; {
			b.step(b.busy()[0], false)
		}
	}
}

// After a rescue, new batches get offsets that the gateway has seen before. They are not duplicates.
func TestShorterLogGetsEachRecordOnce(t *testing.T) {
	at := target{"mqtt", partitionOf([]byte("a"), 0, 2)}
	for name, keep := range map[string]int{"the producer is behind": 4, "the producer is unknown": 0} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.remotes.at(at).secretive = true // the role of gateways may not read
			b := newBox(t, w)
			b.forward(14)
			w.rollBack(at, keep)
			b.forward(3)
			w.finish()
			if got := w.remotes.at(at).end; got != int64(keep+3) || w.counted > 0 {
				t.Errorf("%d records, want %d; %d counted as possible duplicates", got, keep+3, w.counted)
			}
			if slices.ContainsFunc(w.alarms, func(a string) bool { return strings.Contains(a, "another producer") }) {
				t.Errorf("alarms: %q", w.alarms)
			}
		})
	}
}

// If the log regains its length before the gateway asks, the loss looks like a reused producer id.
func TestRefilledLogCountsItsDuplicate(t *testing.T) {
	w := newWorld(t)
	b := newBox(t, w)
	b.forward(1)
	w.rollBack(target{"mqtt", partitionOf([]byte("a"), 0, 2)}, 0)
	b.forward(2)
	w.finish()
	if w.counted != 1 {
		t.Errorf("%d counted as possible duplicates, want 1", w.counted)
	}
}

// A batch whose response is lost can bring the log back to the length that the gateway has on disk.
func TestRefilledLogIsRecognisedAfterACrash(t *testing.T) {
	at := target{"mqtt", partitionOf([]byte("a"), 0, 2)}
	for _, mayRead := range []bool{true, false} {
		w := newWorld(t)
		w.remotes.at(at).secretive = !mayRead
		b := newBox(t, w)
		b.forward(1)
		for _, key := range []string{"a", "b"} {
			b.put(message{"mqtt", key, fmt.Sprint(b.next)})
			b.next++
			b.cut()
		}
		b.step(b.busy()[0], false)
		w.rollBack(at, 0)
		b.step(b.busy()[0], true)
		b.fs = b.fs.CrashClone(nil)
		b.open(t)
		w.finish()
		if (w.counted == 0) != mayRead {
			t.Errorf("may read: %t; %d counted as possible duplicates", mayRead, w.counted)
		}
	}
}

// Whenever the cluster loses the end of a partition, nothing else is lost, and each duplicate is counted.
func TestWalkWithRollback(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(rt)
		b := newBox(t, w)
		for range rapid.IntRange(1, 80).Draw(rt, "before") {
			b.random(t, rt)
		}
		at := target{"mqtt", rapid.Int32Range(0, 1).Draw(rt, "partition")}
		w.rollBack(at, rapid.IntRange(0, len(w.remotes.at(at).batches)).Draw(rt, "keep"))
		for range rapid.IntRange(0, 40).Draw(rt, "after") {
			b.random(t, rt)
		}
		w.finish()
	})
}
