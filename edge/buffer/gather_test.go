package buffer

import (
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/vfs"
)

// Senders publish 2,000 messages per second in turns, on a disk whose syncs take no time.
func TestCommitsGrowUnderSteadyLoad(t *testing.T) {
	const messages, interval, ms = 400, 500 * time.Microsecond, time.Millisecond
	for _, c := range []struct {
		name    string
		senders int
		local   any
		linger  time.Duration
		commits int           // for the second half of the messages
		longest time.Duration // from a message to its acknowledgement
	}{
		{"each sends every 200 ms", messages, nil, 0, 40, 5 * ms},
		{"each sends every 25 ms", 50, nil, 0, 100, 2 * ms},
		{"each sends every 5 ms", 10, nil, 0, messages, 0},
		{"each sends once", 2 * messages, nil, 0, messages, 0},
		{"local subscribers", messages, "local", 0, messages, 0},
		{"explicit linger", messages, nil, 1200 * time.Microsecond, 134, 1200 * time.Microsecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := start(t, Options{FS: vfs.NewMem(), Dir: "buffer", Linger: c.linger})
				sent, acked := make([]time.Time, 2*messages+1), make([]time.Time, 2*messages+1)
				owners := make([]*Owner, c.senders)
				for i := range owners {
					owners[i] = NewOwner(func(tags []Tag, _ error) {
						for _, tag := range tags {
							acked[tag] = time.Now()
						}
					})
				}
				for i := range sent {
					if i == 2*messages {
						time.Sleep(2 * gatherMax) // the last message is alone
					}
					time.Sleep(interval)
					synctest.Wait()
					sent[i] = time.Now()
					e := Entry{Messages: []Message{message(i)}, Local: c.local, Owner: owners[i%c.senders], Tag: Tag(i)}
					if err := b.Put(&e); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(time.Second)
				if err := b.stop(); err != nil {
					t.Fatal(err)
				}
				commits, longest := map[time.Time]bool{}, time.Duration(0)
				for i := messages; i < 2*messages; i++ {
					commits[acked[i]], longest = true, max(longest, acked[i].Sub(sent[i]))
				}
				if len(commits) < c.commits-1 || len(commits) > c.commits+1 || longest != c.longest {
					t.Errorf("%d commits and a wait of %v, want %d and %v", len(commits), longest, c.commits, c.longest)
				}
				if waited := acked[2*messages].Sub(sent[2*messages]); waited != c.linger {
					t.Errorf("a lone message waited %v, want %v", waited, c.linger)
				}
			})
		})
	}
}

// An entry that cannot wait ends the wait of those before it.
func TestUrgentEntryEndsGathering(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, Options{FS: vfs.NewMem(), Dir: "buffer"})
		for i := range steadyEntries {
			put(t, b, &Entry{Messages: []Message{message(i)}})
		}
		before, began := b.Synced(), time.Now()
		if err := b.Put(&Entry{Messages: []Message{message(0)}}); err != nil { // QoS 0
			t.Fatal(err)
		}
		if synctest.Wait(); b.Synced() != before {
			t.Fatal("a message without an owner did not wait for others")
		}
		put(t, b, &Entry{Messages: []Message{message(1)}})
		if got, waited := b.Synced()-before, time.Since(began); got != 2 || waited != 0 {
			t.Errorf("%d messages were synced after %v, want 2 at once", got, waited)
		}
	})
}
