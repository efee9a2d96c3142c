package shard

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// crowded is a leader that has used up its intervals, at the start of one. Its time is simulated.
type crowded struct {
	*member
	entries []string
	futures []Future
}

func withCrowdedLeader(t *testing.T, test func(*testing.T, *crowded)) {
	synctest.Test(t, func(t *testing.T) {
		m := &crowded{member: newCluster(t, 3, nil).leader()}
		_, left := m.group.node.currentInterval()
		time.Sleep(time.Second + left)
		if took := m.commit(m.occasional(gatherCredit + 1)); took != 0 {
			t.Fatalf("the entries of a quiet shard waited for %v", took)
		}
		test(t, m)
	})
}

// occasional proposes n entries, and returns the time of the first.
func (m *crowded) occasional(n int) time.Time {
	began := time.Now()
	for range n {
		entry := fmt.Sprint("a=", len(m.entries))
		m.entries = append(m.entries, entry)
		m.futures = append(m.futures, m.group.ProposeOccasional(m.c.t.Context(), Flow(len(m.entries)), []byte(entry)))
		synctest.Wait() // an entry that does not wait gets a commit of its own
	}
	return began
}

// commit waits for all entries, checks their order, and returns the time since began.
func (m *crowded) commit(began time.Time) time.Duration {
	m.c.t.Helper()
	for i, f := range m.futures {
		if _, err := f.Wait(m.c.t.Context()); err != nil {
			m.c.t.Fatalf("entry %d: %v", i, err)
		}
	}
	if got := m.sm.all(); !slices.Equal(got, m.entries) {
		m.c.t.Fatalf("applied %.20q, want %.20q", got, m.entries)
	}
	return time.Since(began)
}

func TestOccasionalEntriesWaitForTheNextInterval(t *testing.T) {
	withCrowdedLeader(t, func(t *testing.T, m *crowded) {
		for range 3 {
			syncs := m.group.metrics.syncs.Get()
			began := m.occasional(30)
			if n := m.group.metrics.syncs.Get() - syncs; n != 0 {
				t.Errorf("%d syncs before the end of the interval", n)
			}
			if took := m.commit(began); took != gatherInterval {
				t.Errorf("30 entries took %v, want %v", took, gatherInterval)
			}
		}
		time.Sleep(gatherInterval)
		if took := m.commit(m.occasional(1)); took != 0 {
			t.Errorf("the first entry of an interval waited for %v", took)
		}
	})
}

func TestOtherEntriesReleaseOccasionalOnes(t *testing.T) {
	withCrowdedLeader(t, func(t *testing.T, m *crowded) {
		began := m.occasional(5)
		m.entries = append(m.entries, "b=1")
		m.futures = append(m.futures, m.group.Propose([]byte("b=1")))
		m.occasional(5)
		large := "c=" + strings.Repeat("x", gatherBytesMax)
		m.entries = append(m.entries, large)
		m.futures = append(m.futures, m.group.ProposeOccasional(t.Context(), 1, []byte(large)))
		if took := m.commit(began); took != 0 {
			t.Errorf("the entries waited for %v", took)
		}
	})
}

func TestTransferWaitsForOccasionalEntries(t *testing.T) {
	withCrowdedLeader(t, func(t *testing.T, m *crowded) {
		began := m.occasional(5)
		if err := m.group.Transfer(t.Context(), m.c.others(m.id)[0]); err != nil {
			t.Fatal(err)
		}
		m.commit(began)
	})
}

// The timer is late here, as when its goroutine is paused, so the barrier of a later term releases the entry.
func TestOccasionalEntryStaysInItsTerm(t *testing.T) {
	withCrowdedLeader(t, func(t *testing.T, m *crowded) {
		m.occasional(1)
		w := &m.group.queue.gathering
		w.mu.Lock()
		late := w.waiting
		w.waiting = nil
		w.mu.Unlock()
		m.c.partition(m.id, true)
		m.c.leader(m.c.others(m.id)...)
		m.c.partition(m.id, false)
		m.c.until("the old leader follows", func() bool { return !m.group.isServing() })
		w.mu.Lock()
		w.waiting = late
		w.mu.Unlock()
		m.lead()
		if _, err := m.futures[len(m.futures)-1].Wait(t.Context()); !errors.Is(err, ErrNotLeader) {
			t.Errorf("got %v, want ErrNotLeader", err)
		}
		if got := m.sm.all(); len(got) != len(m.entries)-1 {
			t.Errorf("applied %q", got)
		}
	})
}
