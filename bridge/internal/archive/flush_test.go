package archive

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/core/objstore"
	"sluice/core/vfs"
)

// scatter adds records with random times to three partitions, and returns their lines.
func scatter(l *topic, random *rand.Rand, n int) (lines []string) {
	for range n {
		device, at, value := fmt.Sprint("d/", random.IntN(4)), ago(random.Float64()*50), random.IntN(1000)
		l.addTo(random.Int32N(3), device+"/t", value, at)
		lines = append(lines, line(device, "t", at, value))
	}
	return lines
}

func sharing(t *testing.T, l *topic, bucket vfs.FS, member string) *rig {
	store, err := objstore.Open(bucket, "bucket", nil)
	must(t, err)
	return newRig(t, l, Options{Store: store, Member: member})
}

// Bridges read, commit, merge, pause between sealing and committing, and are killed, in any order.
func TestBridgesStoreEachReadingOnce(t *testing.T) {
	for seed := range uint64(2) {
		atNoon(t, func(t *testing.T) {
			random, l, bucket := rand.New(rand.NewPCG(seed, 1)), newTopic(), vfs.NewMem()
			bridges := []*rig{sharing(t, l, bucket, "a"), sharing(t, l, bucket, "b")}
			tolerate := func(err error) {
				t.Helper()
				if !errors.Is(err, errOutdated) {
					must(t, err)
				}
			}
			var want []string
			paused := map[*rig]*batch{}
			for range 60 {
				want = append(want, scatter(l, random, 5)...)
				r := bridges[random.IntN(2)]
				switch r.read(random.IntN(25)); random.IntN(8) {
				case 0, 1:
					tolerate(r.flush(t.Context(), random.IntN(3) == 0))
				case 2:
					tolerate(r.heartbeat(t.Context()))
				case 3:
					_, err := r.upkeep(t.Context())
					must(t, err)
				case 4:
					r.kill()
					delete(paused, r)
				case 5:
					if b := paused[r]; b != nil && len(b.to) > 0 {
						commit := func(v *View) error { return r.commitBatch(t.Context(), v, b) }
						tolerate(r.writing(t.Context(), commit))
					}
					paused[r], _ = r.seal(t.Context(), true)
				case 6: // all that it shows is complete, whichever bridge has committed it
					tolerate(r.heartbeat(t.Context()))
					r.readAll()
					r.expectReadings(want...)
				}
				time.Sleep(20 * time.Second)
			}
			for _, r := range bridges {
				must(t, r.heartbeat(t.Context()))
				r.save()
				r.kill()
				r.expectReadings(want...)
			}
		})
	}
}

func TestBridgesDividePartitionsAndTakeOver(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		l, bucket := newTopic(), vfs.NewMem()
		a, b := sharing(t, l, bucket, "a"), sharing(t, l, bucket, "b")
		must(t, errors.Join(a.heartbeat(t.Context()), b.heartbeat(t.Context()), a.heartbeat(t.Context())))
		equal(t, "members", a.Status().Members, []string{"a", "b"})
		stored := func(r *rig) int64 {
			r.readAll()
			must(t, r.flush(t.Context(), false))
			rows, _ := totals(r.filesIn(Readings))
			return rows
		}
		send := func() {
			for p := range int32(32) {
				l.addTo(p, "d/1/t", p, noon)
			}
		}
		send()
		if own := stored(a); own < 8 || own > 24 || stored(b) != 32 {
			t.Errorf("the first bridge has stored %d of 32 partitions", own)
		}
		send()
		time.Sleep(memberTimeout)
		must(t, a.heartbeat(t.Context()))
		equal(t, "readings stored without the second bridge", stored(a), 64)
	})
}

// One bridge commits records that a rollback has removed. The other has read, or will read, those that replace them.
func TestBridgeNoticesCommitOfRolledBackRecords(t *testing.T) {
	for _, c := range []struct {
		name            string
		lost, readEarly int
	}{{"read before", 1, 1}, {"read afterwards", 1, 0}, {"shorter log", 2, 1}} {
		t.Run(c.name, func(t *testing.T) {
			atNoon(t, func(t *testing.T) {
				before, after, bucket := newTopic(), newTopic(), vfs.NewMem()
				a, b := sharing(t, before, bucket, "a"), sharing(t, after, bucket, "b")
				for range c.lost {
					before.add("d/1/t", 1, noon)
				}
				after.add("d/1/t", 2, noon)
				b.read(c.readEarly)
				a.save()
				must(t, b.heartbeat(t.Context()))
				for i := 0; i < 2 && !b.restarting(); i++ {
					b.readAll()
					time.Sleep(beyondMax + time.Second)
				}
				equal(t, "reads again from the committed position", b.restarting(), true)
			})
		})
	}
}

func TestBridgeLearnsTheSeriesOfRecordsThatItSkips(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		l, bucket := newTopic(), vfs.NewMem()
		a, b := sharing(t, l, bucket, "a"), sharing(t, l, bucket, "b")
		l.add("d/1/t", 1, noon)
		a.readAll()
		l.recreate()
		l.add("d/2/t", 2, noon)
		a.save()
		must(t, b.heartbeat(t.Context()))
		b.readAll()
		b.expectReadings("d/1 t 03T12:00 1", "d/2 t 03T12:00 2") // their names are from the series
	})
}

func TestRecreatedTopicKeepsUncommittedReadings(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		l, bucket := newTopic(), vfs.NewMem()
		a, b := sharing(t, l, bucket, "a"), sharing(t, l, bucket, "b")
		l.add("d/1/t", 1, noon)
		a.save()
		l.add("d/1/t", 2, noon)
		a.readAll()
		b.readAll()
		l.recreate()
		l.add("d/1/t", 3, noon)
		want := []string{"d/1 t 03T12:00 1", "d/1 t 03T12:00 2", "d/1 t 03T12:00 3"}
		a.save()
		b.readAll()
		if err := b.flush(t.Context(), true); !errors.Is(err, errOutdated) {
			t.Errorf("the second commit returns %v", err)
		}
		for _, r := range []*rig{a, b} {
			r.save()
			r.expectReadings(want...)
		}
	})
}

// The power fails at each call of a commit in turn, or the call fails and the bridge carries on.
func TestEveryCallOfACommitMayFail(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 1))
		for failAt, reached := 1, true; reached; failAt++ {
			l, mem := newTopic(), vfs.NewMem()
			disk := vfs.NewFault(mem)
			r := newRig(t, l, Options{FS: disk})
			l.add("d/1/t", 1, noon)
			r.save()
			l.add("d/2/t", 2, noon)
			r.readAll()
			var crashed *vfs.Mem
			calls := 0
			disk.SetHook(func(op vfs.Op, _ string) error {
				if op != vfs.OpSync && op != vfs.OpSyncDir && op != vfs.OpRename {
					return nil
				} else if calls++; calls != failAt {
					return nil
				}
				crashed = mem.CrashClone(func() bool { return random.IntN(2) == 0 })
				return syscall.ENOSPC
			})
			_ = r.flush(t.Context(), true)
			disk.SetHook(nil)
			all := []*rig{r}
			if reached = crashed != nil; reached {
				all = append(all, newRig(t, l, Options{FS: crashed}))
			}
			for _, r := range all {
				r.save()
				r.kill()
				r.expectReadings("d/1 t 03T12:00 1", "d/2 t 03T12:00 2")
				equal(t, "missing ranges", r.Status().Missing, nil)
			}
		}
	})
}

func TestMergingKeepsEveryReading(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		random, l := rand.New(rand.NewPCG(1, 1)), newTopic()
		r := newRig(t, l, Options{})
		var want []string
		for range 10 {
			want = append(want, scatter(l, random, 30)...)
			r.save()
		}
		before := r.view()
		time.Sleep(dayLength)
		r.settle()
		time.Sleep(readerGrace)
		r.settle()
		equal(t, "files of three days", len(r.filesIn(Readings)), 3)
		r.expectReadings(want...)
		n := 0
		for run, err := range before.Readings(t.Context(), nil, nil, 0, forever, nil) {
			must(t, err)
			n += run.Len()
		}
		equal(t, "readings in a view from before the merge", n, len(want))
	})
}

func TestSecondProcessIsRejected(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		if _, err := Open(r.o); err == nil || !strings.Contains(err.Error(), "already running on this") {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestCheckpointsDoNotAccumulate(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		for i := range 4 {
			r.topic.add(fmt.Sprint("d/", i/2, "/t"), i, noon)
			r.save()
		}
		names, err := r.o.FS.List("data/history/state")
		if err != nil || len(slices.Compact(names)) != 2 {
			t.Errorf("the checkpoints are %v: %v", names, err)
		}
	})
}

// The owner still reaches the bucket, but not the cluster.
func TestPartitionsOfAStuckBridgeAreCommitted(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		l, bucket := newTopic(), vfs.NewMem()
		a, b := sharing(t, l, bucket, "a"), sharing(t, l, bucket, "b")
		for p := range int32(32) {
			l.addTo(p, "d/1/t", p, noon)
		}
		a.readAll()
		for range 4 {
			time.Sleep(commitInterval)
			must(t, errors.Join(b.heartbeat(t.Context()), a.heartbeat(t.Context()), a.flush(t.Context(), false)))
		}
		rows, _ := totals(a.filesIn(Readings))
		equal(t, "stored readings", rows, 32)
	})
}
