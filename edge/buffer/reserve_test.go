package buffer

import (
	"errors"
	"maps"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"sluice/core/record"
	"sluice/core/vfs"
)

func inLane(lane string, bytes int) *Entry {
	m := Message{Topic: []byte("t"), Value: make([]byte, bytes)}
	if lane != "" {
		m.Headers = []record.Header{{Key: HeaderLane, Value: []byte(lane)}}
	}
	return &Entry{Messages: []Message{m}, Note: []byte{1}}
}

// countByScan counts the records for the core without the tally. It includes gap records if gaps is set.
func countByScan(t *testing.T, b *Buffer, from int64, gaps bool) map[string]int64 {
	t.Helper()
	counts := map[string]int64{}
	err := b.scan(max(from, b.log.Start()), b.Synced(), func(_, _ int64, r record.Record) error {
		if _, ok := coreTopic(r); ok && (gaps || !isGap(r)) {
			counts[laneOf(r)]++
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return counts
}

func TestPriorityLanesAreNotRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budget = 1 << 20
		b := start(t, Options{FS: vfs.NewMem(), Dir: "buffer", BudgetBytes: budget})
		b.Prioritize([]string{"alarms", "status"})
		fill := func(lane string, bytes int) (accepted int) {
			for ; b.WhyNot([]byte(lane)) == nil; accepted++ {
				put(t, b, inLane(lane, bytes-recordOverheadBytes))
				synctest.Wait()
			}
			if err := b.Put(inLane(lane, 1)); !errors.Is(err, ErrFull) {
				t.Fatalf("lane %q: %v", lane, err)
			}
			return accepted
		}
		fill("", 10<<10)
		if status, alarms := fill("status", 1<<10), fill("alarms", 1<<10); status != 64 || alarms != 64 {
			t.Errorf("accepted %d and %d messages, want 64 each", status, alarms)
		}
		if bytes := b.log.Bytes(); bytes > budget+10<<10 {
			t.Errorf("the log has %d bytes", bytes)
		}
	})
}

func TestPriorityLanesAreDroppedLast(t *testing.T) {
	for _, policy := range []Policy{DropOldest, Thin} {
		synctest.Test(t, func(t *testing.T) {
			b := start(t, Options{FS: vfs.NewMem(), Dir: "buffer", BudgetBytes: 1 << 20, WhenFull: policy})
			b.Prioritize([]string{"alarms", "flood"})
			for range 100 {
				for _, e := range []*Entry{inLane("alarms", 10), inLane("", 30_000), inLane("flood", 30_000)} {
					put(t, b, e)
					synctest.Wait()
				}
			}
			left := countByScan(t, b.Buffer, 0, false)
			if left["alarms"] != 100 || left["flood"] > 30 || b.Full() || b.log.Bytes() > 1<<20 {
				t.Errorf("%s: %v are left in %d bytes", policy, left, b.log.Bytes())
			}
		})
	}
}

func TestUnsentMatchesTheLog(t *testing.T) {
	for seed, policy := range []Policy{DropOldest, Thin} {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			b := start(t, Options{FS: vfs.NewMem(), Dir: "buffer", BudgetBytes: 3 << 20, WhenFull: policy})
			for step := range 300 {
				switch random.IntN(50) {
				case 0:
					if err := b.stop(); err != nil {
						t.Fatal(err)
					}
					b = start(t, b.o)
				case 1:
					b.Confirm(b.Confirmed() + random.Int64N((b.Synced()-b.Confirmed())/4+1))
				default:
					put(t, b, inLane([]string{"", "a"}[random.IntN(2)], random.IntN(60_000)))
				}
				synctest.Wait()
				from := b.log.Start() + random.Int64N(b.Synced()-b.log.Start()+1)
				if got, want := b.Unsent(from), countByScan(t, b.Buffer, from, true); !maps.Equal(got, want) {
					t.Fatalf("%s, step %d, from offset %d: %v, want %v", policy, step, from, got, want)
				}
			}
		})
	}
}
