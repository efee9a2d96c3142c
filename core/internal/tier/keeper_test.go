package tier

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/core/commitlog"
	"sluice/core/vfs"
)

func TestOldSegmentsAreFoldedIntoPages(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.keep = 2
		f.write(fanout*fanout+fanout+5, 2, 10)
		size := f.local[0].Bytes
		pass(t, 0, f)
		var depths []uint8
		for _, e := range f.log.Extents {
			depths = append(depths, e.Depth)
		}
		if !slices.Equal(depths, []uint8{2, 1, 0, 0, 0, 0, 0}) || f.localStart != f.end-4 ||
			f.log.Bytes() != f.end/2*size {
			t.Fatalf("depths %v, local start %d of %d, %d bytes", depths, f.localStart, f.end, f.log.Bytes())
		}
		objects := b.names("")
		if pass(t, 2*delay, f.elect()); !slices.Equal(b.names(""), objects) {
			t.Error("a full sweep has deleted objects that are in use")
		}
		f.requireAll(t)
	})
}

func TestIdleRoundSendsNoRequest(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.write(3, 1, 10)
		pass(t, 0, f)
		b.ResetCounts()
		if pass(t, interval-time.Minute, f); b.Calls(vfs.OpOpen)+b.Calls(vfs.OpStat)+b.Calls(vfs.OpCreate) > 0 {
			t.Error("the store was accessed")
		}
	})
}

func TestRetentionIsExactInsidePages(t *testing.T) {
	for name, limit := range map[string]func(f *fake, size int64){
		"time": func(f *fake, _ int64) { f.ms = (60*time.Hour + 30*time.Minute).Milliseconds() },
		"size": func(f *fake, size int64) { f.bytes = 59*size + 1 },
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T, b *bucket, f *fake) {
				for range 100 {
					f.write(1, 1, 10)
					time.Sleep(time.Hour)
				}
				size := f.local[0].Bytes
				limit(f, size)
				pass(t, 0, f)
				if v, _ := f.View(); f.log.RetentionStart(v.Retention) != fanout {
					t.Errorf("without the store, the log would start at %d", f.log.RetentionStart(v.Retention))
				}
				pass(t, interval, f)
				if f.log.Start != 40 || f.log.Bytes() != 60*size || len(b.names(".segment")) != 100 {
					t.Fatalf("start %d, %d bytes, %d objects", f.log.Start, f.log.Bytes(), len(b.names(".segment")))
				}
				f.ms = -1
				if pass(t, 2*delay+time.Minute, f); len(b.names(".segment")) != 60 || len(b.names(".page")) != 2 {
					t.Errorf("%d segments and %d pages are left", len(b.names(".segment")), len(b.names(".page")))
				}
				f.requireAll(t)
			})
		})
	}
}

func TestArrivalInTheFutureExpiresWithItsSuccessor(t *testing.T) {
	l := &Log{Extents: []Extent{{Next: 1, Arrived: 10}, {Next: 2, Arrived: 9999}, {Next: 3, Arrived: 30}}}
	for ms, want := range map[int64]int64{95: 0, 80: 1, 60: 3, -1: 0} {
		if got := l.RetentionStart(Retention{NowMs: 100, Ms: ms, Bytes: -1}); got != want {
			t.Errorf("retention of %d ms: start %d, want %d", ms, got, want)
		}
	}
}

func TestUploadsContinueAfterRetentionHasOvertakenThem(t *testing.T) {
	simulated(t, func(t *testing.T, _ *bucket, f *fake) {
		f.write(2, 4, 10)
		pass(t, 0, f)
		f.write(3, 4, 10)
		must(0, f.Expire(t.Context(), 14))
		if pass(t, 0, f); len(f.log.Extents) != 2 || f.log.Extents[0].Base != 12 || f.localStart != 20 {
			t.Fatalf("%+v", f.log)
		}
		f.requireAll(t)
	})
}

func TestStoreThatLiesLosesNothing(t *testing.T) {
	for name, lie := range map[string]func(b *bucket, name string){
		"lost":    (*bucket).remove,
		"records": func(b *bucket, name string) { b.flip(name, 70) },
		"index":   func(b *bucket, name string) { b.flip(name, int(must(b.mem.Stat(name)).Size()-1)) },
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T, b *bucket, f *fake) {
				b.SetAfter(func(op vfs.Op, dir string) error {
					if op == vfs.OpSyncDir && strings.Contains(dir, objectsDir) {
						lie(b, b.names(".segment")[0])
						b.SetAfter(nil)
					}
					return nil
				})
				f.write(2, 1, 10)
				if err := f.round(); !errors.Is(err, ErrUnreadable) || f.localStart != 0 || len(f.log.Extents) > 0 {
					t.Fatalf("%v; local start %d", err, f.localStart)
				}
				if pass(t, 2*delay+2*time.Minute, f); f.localStart != 2 || len(b.names(".segment")) != 2 {
					t.Errorf("local start %d, objects %q", f.localStart, b.names(".segment"))
				}
				f.requireAll(t)
			})
		})
	}
}

func TestObjectThatVanishesBeforeTheTrimIsUploadedAgain(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.keep = 3
		f.write(3, 1, 10)
		pass(t, 0, f)
		b.remove(b.names(".segment")[1])
		f.keep = 0
		if err := f.round(); !errors.Is(err, ErrUnreadable) || f.localStart != 0 {
			t.Fatalf("%v; local start %d", err, f.localStart)
		}
		if pass(t, 0, f); f.localStart != 3 {
			t.Errorf("local start %d", f.localStart)
		}
		f.requireAll(t)
	})
}

func TestCorruptSegmentIsNotUploaded(t *testing.T) {
	for _, at := range []int{9, 70} { // in the length of a batch, and in a record
		simulated(t, func(t *testing.T, b *bucket, f *fake) {
			f.write(1, 2, 10)
			f.data[0][at] ^= 1
			if err := f.round(); !errors.Is(err, commitlog.ErrCorrupt) || len(f.corrupt) != 1 ||
				len(b.names(".segment")) > 0 {
				t.Errorf("byte %d: %v; reported %v; objects %q", at, err, f.corrupt, b.names(".segment"))
			}
		})
	}
}

func TestNothingIsTrimmedBeforeTheHeadListsIt(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.write(1, 1, 10)
		pass(t, 0, f)
		f.write(1, 1, 10)
		b.SetHook(func(op vfs.Op, name string) error {
			if op == vfs.OpRename && strings.Contains(name, headsDir) {
				return syscall.EIO
			}
			return nil
		})
		if err := f.round(); err == nil || f.log.End() != 2 || f.localStart != 1 {
			t.Fatalf("%v; uploaded up to %d, local start %d", err, f.log.End(), f.localStart)
		}
		b.SetHook(nil)
		pass(t, 0, f.elect())
		if found := must(f.store.Find(t.Context(), Query{})).Topics; found[0].Logs[0].End != 2 || f.localStart != 2 {
			t.Errorf("after a change of leaders: %+v, local start %d", found[0].Logs[0], f.localStart)
		}
	})
}

func TestUploadOfADeposedLeaderIsCollected(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.write(1, 1, 10)
		pass(t, 0, f)
		f.write(1, 1, 10)
		if f.commitErr = errors.New("not the leader"); f.round() == nil {
			t.Fatal("the commit has succeeded")
		}
		f.commitErr = nil
		foreign := strings.Replace(b.names(".segment")[0], "/0000", "/notes", 1)
		must(0, vfs.WriteFile(b.mem, foreign, nil))
		if pass(t, delay-time.Minute, f.elect()); len(b.names(".segment")) != 4 {
			t.Errorf("before the delay: %q", b.names(".segment"))
		}
		if pass(t, 2*time.Minute, f); len(b.names(".segment")) != 3 || !slices.Contains(b.names(""), foreign) {
			t.Errorf("after the delay: %q", b.names(".segment"))
		}
		f.requireAll(t)
	})
}

func TestLeaderWithAnotherStoreChangesNothing(t *testing.T) {
	simulated(t, func(t *testing.T, _ *bucket, f *fake) {
		f.write(2, 1, 10)
		pass(t, 0, f)
		other := newBucket(t)
		f.store = other.store(0)
		f.write(1, 1, 10)
		f.nodesErr = errors.New("the nodes do not share a store")
		if err := f.elect().round(); !errors.Is(err, f.nodesErr) || f.localStart != 2 || len(other.names("")) > 0 {
			t.Errorf("%v; local start %d; wrote %q", err, f.localStart, other.names(""))
		}
		f.nodesErr = nil // all nodes have the wrong store
		if err := f.round(); err == nil || !strings.Contains(err.Error(), "check tiering.location") ||
			f.localStart != 2 {
			t.Errorf("%v; local start %d", err, f.localStart)
		}
		must(0, f.Expire(t.Context(), 2)) // the operator gives up the lost records
		pass(t, 0, f)
		f.requireAll(t)
	})
}

func TestTurningOffDeletesEverything(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.keep = 1
		f.write(fanout+3, 1, 10)
		pass(t, 0, f)
		f.deleting = true
		if pass(t, 0, f); f.log.Start != fanout+2 || len(f.local) != 1 {
			t.Errorf("start %d, %d local segments", f.log.Start, len(f.local))
		}
		if pass(t, 2*delay+2*time.Minute, f); f.log != nil || len(b.names("")) > 0 {
			t.Errorf("%+v, %q", f.log, b.names(""))
		}
	})
}

func TestDeposedLeaderDoesNotWriteADeletedHeadAgain(t *testing.T) {
	for name, discard := range map[string]func(t *testing.T, f *fake){
		"tiering is turned off": func(t *testing.T, f *fake) {
			f.deleting = true
			pass(t, 3*delay, f)
		},
		"the topic is deleted": func(t *testing.T, f *fake) { purge(t, f.store) },
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T, b *bucket, f *fake) {
				f.write(3, 1, 10)
				pass(t, 0, f)
				discard(t, f.clone())
				f.deposed = true
				pass(t, 0, f)
				if len(b.names("")) > 0 {
					t.Errorf("the store has %q", b.names(""))
				}
			})
		})
	}
}

func TestLeaderWithOutdatedMetadataDeletesNothing(t *testing.T) {
	simulated(t, func(t *testing.T, _ *bucket, f *fake) {
		f.write(3, 1, 10)
		pass(t, 0, f)
		f.deleting, f.lagging = true, true
		if pass(t, 2*delay, f.elect()); f.log == nil || f.log.Start != 0 {
			t.Fatalf("the log is %+v", f.log)
		}
		f.requireAll(t)
	})
}

// purge runs the purge of the topic to its end, while the partitions of other clusters keep working.
func purge(t *testing.T, s *Store, others ...*fake) (took time.Duration) {
	began := time.Now()
	for p := s.NewPurge(topicID); !must(p.Round(t.Context())); {
		pass(t, time.Minute, others...)
	}
	return time.Since(began)
}

func TestPurgeDeletesOneTopicOfOneCluster(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		other := newFake(b.store(0))
		other.store.o.Cluster = func() string { return "c2" }
		other.elect().write(2, 1, 10)
		pass(t, 0, other)
		kept := b.names("")
		f.write(fanout+1, 1, 10)
		pass(t, 0, f)
		if _, err := f.store.Find(t.Context(), Query{}); !errors.Is(err, ErrClusters) {
			t.Errorf("Find without a cluster: %v", err)
		}
		if took := purge(t, f.store, other); took < delay || !slices.Equal(b.names(""), kept) {
			t.Errorf("after %v: %q", took, b.names(""))
		}
	})
}

func TestCopyOfAClusterDeletesNothingOfTheOriginal(t *testing.T) {
	for name, act := range map[string]func(t *testing.T, original, clone *fake){
		"deletes the topic": func(t *testing.T, original, clone *fake) { purge(t, clone.store, original) },
		"deletes records": func(t *testing.T, original, clone *fake) {
			must(0, clone.Expire(t.Context(), 3))
			pass(t, 3*delay, clone, original)
		},
		"turns tiering off": func(t *testing.T, original, clone *fake) {
			clone.deleting = true
			pass(t, 3*delay, clone, original)
		},
		"writes other records": func(t *testing.T, original, clone *fake) {
			clone.write(2, 1, 20)
			original.write(3, 1, 30)
			pass(t, 3*delay, clone, original)
			clone.requireAll(t)
		},
		"is older": func(t *testing.T, original, clone *fake) {
			original.write(3, 1, 30)
			pass(t, 0, original)
			must(0, original.Expire(t.Context(), 2))
			pass(t, 3*delay, original, clone)
			clone.requireAll(t)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T, b *bucket, f *fake) {
				f.write(3, 1, 10)
				pass(t, 2*delay, f)
				clone := f.clone()
				clone.store = b.store(0)
				act(t, f, clone.elect())
				f.write(1, 1, 10)
				pass(t, 0, f)
				if f.requireAll(t); f.localStart != f.end || f.store.forks.Get() != 1 {
					t.Errorf("local start %d of %d, %d conflicts", f.localStart, f.end, f.store.forks.Get())
				}
			})
		})
	}
}

func TestChangesThatDoNotFitAreRejected(t *testing.T) {
	segments := []commitlog.SegmentInfo{{Next: 5, Bytes: 1}, {Base: 5, Next: 9, Bytes: 1},
		{Base: 9, Next: 12, Bytes: 1}}
	first, second, third := ExtentOf(segments[0], 0), ExtentOf(segments[1], 0), ExtentOf(segments[2], 0)
	other := second
	other.CRC++
	l := &Log{Life: 1, Mark: 7, Extents: []Extent{first}}
	for name, c := range map[string]Change{
		"another state":        {Op: OpAppend, Prior: 8, Extents: []Extent{second}},
		"a gap":                {Op: OpAppend, Prior: 7, Extents: []Extent{third}},
		"an overlap":           {Op: OpAppend, Prior: 7, Extents: []Extent{first}},
		"other contents":       {Op: OpAppend, Prior: 7, Extents: []Extent{other}},
		"an unstable segment":  {Op: OpAppend, Prior: 7, Extents: []Extent{second, third, third}},
		"a trim of too much":   {Op: OpTrim, Prior: 7, Offset: 9},
		"a trim in a segment":  {Op: OpTrim, Prior: 7, Offset: 3},
		"a floor above start":  {Op: OpExpire, Prior: 7, Offset: 5},
		"a fold of local ones": {Op: OpFold, Prior: 7, Extents: []Extent{pageOf(l.Extents, 0)}},
		"a rewind of too much": {Op: OpRewind, Prior: 7, Offset: 0},
		"other records again":  {Op: OpReplace, Prior: 7, Extents: []Extent{{Next: 5, Bytes: 1, CRC: 1}}},
		"a new segment again":  {Op: OpReplace, Prior: 7, Extents: []Extent{second}},
		"an early end":         {Op: OpEnd, Prior: 7},
		"an unknown operation": {Op: 99, Prior: 7},
	} {
		c.Mark = 9
		if got, err := l.Apply(c, Local{Start: 2, Stable: segments}); !errors.Is(err, ErrRejected) || got != l {
			t.Errorf("%s: %v", name, err)
		}
	}
	got, err := l.Apply(Change{Op: OpAppend, Prior: 7, Mark: 9, Extents: []Extent{second}}, Local{Stable: segments})
	if err != nil || got.End() != 9 || got.Prior != 7 || l.End() != 5 {
		t.Errorf("%+v, %v", got, err)
	}
}
