package tier

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/core/vfs"
)

// ranges formats gaps as half-open ranges.
func ranges(gaps []Gap) string {
	var list []string
	for _, g := range gaps {
		list = append(list, fmt.Sprintf("%d-%d", g.Start, g.End))
	}
	return strings.Join(list, " ")
}

// verify has a request served, and returns the report.
func (f *fake) verify(t *testing.T, r Request) Report {
	t.Helper()
	r.ID = newID()
	for range 3 {
		if f.keeper.Verify(r) {
			return f.keeper.Report()
		}
		_ = f.round() // a store that lacks records stops the trim
	}
	t.Fatalf("the request %+v was not served: %v", r, f.round())
	return Report{}
}

// salvage returns the offsets that a restore gets from an offset on, and its gaps.
func salvage(t *testing.T, s *Store, q Query, from int64) (offsets []int64, gaps []Gap) {
	t.Helper()
	l := must(s.Find(t.Context(), q)).Topics[0].Logs[0]
	for at := max(from, l.Start); at < l.End; {
		data, next, err := l.Salvage(t.Context(), at)
		for b := range batches(must(data, err)) {
			offsets = append(offsets, b.BaseOffset())
		}
		at = next
	}
	return offsets, must(l.Gaps(t.Context()))
}

// snapshot returns a function that takes the bucket back to its present state.
func (b *bucket) snapshot() (restore func()) {
	files := map[string][]byte{}
	for _, name := range b.names("") {
		files[name] = must(vfs.ReadFile(b.mem, name))
	}
	return func() {
		for _, name := range b.names("") {
			b.remove(name)
		}
		for name, data := range files {
			must(0, vfs.WriteFile(b.mem, name, data))
		}
	}
}

func TestEmptiedStoreIsRefilled(t *testing.T) {
	for _, unfinalized := range []bool{false, true} {
		simulated(t, func(t *testing.T, b *bucket, f *fake) {
			f.keep, f.unfinalized = 100, unfinalized
			empty := b.snapshot()
			f.write(fanout+8, 1, 10)
			pass(t, 0, f)
			empty()
			pass(t, interval, f)
			offsets, gaps := salvage(t, f.store, Query{}, 0)
			r := f.keeper.Report()
			if len(offsets) != fanout+8 || gaps != nil || r.Healed != fanout+8 || r.Gaps != nil {
				t.Errorf("restored %d records with the gaps %v; report %+v", len(offsets), gaps, r)
			}
		})
	}
}

func TestHealingKeepsTheIntactObjects(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.keep = 4
		f.write(4, 1, 10)
		pass(t, 0, f)
		before := b.names(".segment")
		b.flip(before[0], 70)
		b.remove(before[1])
		f.paused = true
		if r := f.verify(t, Request{Checksums: true}); ranges(r.OnDisk) != "0-2" || r.Healed != 0 {
			t.Errorf("while uploads are off: %+v", r)
		}
		f.paused = false
		pass(t, 3*delay, f)
		after := b.names(".segment")
		if len(after) != 4 || after[0] == before[0] || !slices.Equal(after[2:], before[2:]) {
			t.Errorf("the objects %q have become %q", before, after)
		}
		f.keep = 0
		pass(t, 0, f)
		f.requireAll(t)
	})
}

func TestOutdatedStoreStopsTheTrim(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.keep = 1
		f.write(3, 1, 10)
		pass(t, 0, f)
		goBack := b.snapshot()
		f.write(3, 1, 10)
		pass(t, 0, f)
		goBack()
		f.write(2, 1, 10)
		pass(t, 0, f) // the upload finds the outdated head
		for range 2 { // the leader that was running, and the next one
			err := f.round()
			if err == nil || !strings.Contains(err.Error(), "lacks offsets 3 to 4") || f.localStart != 5 {
				t.Fatalf("%v; local start %d", err, f.localStart)
			}
			f.elect()
		}
		offsets, gaps := salvage(t, f.store, Query{}, 0)
		if !slices.Equal(offsets, []int64{0, 1, 2, 5, 6, 7}) || ranges(gaps) != "3-5" {
			t.Errorf("restored %v with the gaps %v", offsets, gaps)
		}
		f.verify(t, Request{Acknowledge: true})
		pass(t, 0, f.elect())
		if r := f.keeper.Report(); f.localStart != 7 || r.Gaps != nil || ranges(r.Acknowledged) != "3-5" {
			t.Errorf("local start %d; the next leader reports %+v", f.localStart, r)
		}
		b.remove(b.names(".segment")[0])
		if r := f.verify(t, Request{}); ranges(r.Gaps) != "0-1" {
			t.Errorf("a new gap: %+v", r)
		}
	})
}

func TestScrubNamesLostRecordsWithoutAReader(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		began := time.Now().UTC()
		for range fanout + 4 {
			f.write(1, 2, 10)
			time.Sleep(time.Minute)
		}
		pass(t, 0, f)
		putBack, names := b.snapshot(), b.names(".segment")
		b.remove(names[3])
		b.remove(names[4])
		must(0, vfs.WriteFile(b.mem, names[fanout+1], []byte("cut")))
		pass(t, surveyEveryMin*interval, f)
		gaps := f.keeper.Report().Gaps
		if ranges(gaps) != "6-10 66-68" || !gaps[0].After.Equal(began.Add(2*time.Minute)) ||
			!gaps[0].Until.Equal(began.Add(4*time.Minute)) || !strings.Contains(gaps[1].Cause, "has 3 bytes") {
			t.Errorf("gaps %+v", gaps)
		}
		f.write(1, 2, 10)
		pass(t, 0, f)
		if f.localStart != f.end {
			t.Error("an old gap stops the trim")
		}
		must(0, f.Expire(t.Context(), 7))
		pass(t, 0, f)
		if ranges(f.keeper.Report().Gaps) != "7-10 66-68" {
			t.Errorf("after retention: %+v", f.keeper.Report())
		}
		last := b.names(".segment")[len(names)-2]
		data := must(vfs.ReadFile(b.mem, last))
		putBack()
		must(0, vfs.WriteFile(b.mem, last, data))
		if r := f.verify(t, Request{}); r.Gaps != nil {
			t.Errorf("with the objects back: %+v", r)
		}
	})
}

func TestChecksumsAreVerifiedAtTheRateAndAcrossLeaders(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		const perTurn = blockBytes / readBytesMin
		f.store.o.ScrubBytesPerSecond = blockBytes / 600
		f.write(4*perTurn, 1, 10)
		pass(t, 0, f)
		b.flip(b.names(".segment")[3*perTurn+1], 70)
		time.Sleep(readEvery * interval)
		pass(t, 17*time.Minute, f)
		if r := f.keeper.Report(); r.Unread != 2*perTurn || r.Gaps != nil {
			t.Fatalf("after two turns: %+v", r)
		}
		pass(t, 0, f.elect())
		if f.keeper.Report().Unread != 2*perTurn {
			t.Errorf("the next leader reports %+v", f.keeper.Report())
		}
		pass(t, time.Hour, f)
		pass(t, 0, f.elect())
		if r := f.keeper.Report(); r.Unread != 0 || ranges(r.Gaps) != "49-50" ||
			!strings.Contains(r.Gaps[0].Cause, "wrong checksum") {
			t.Errorf("after the pass and an election: %+v", r)
		}
	})
}

func TestReaderRevealsACorruptObject(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.write(3, 1, 10)
		pass(t, 0, f)
		b.flip(b.names(".segment")[1], 70)
		if _, _, err := f.read(1, 1); !errors.Is(err, ErrUnreadable) {
			t.Fatal(err)
		}
		pass(t, 0, f)
		if ranges(f.keeper.Report().Gaps) != "1-2" {
			t.Errorf("%+v", f.keeper.Report())
		}
	})
}

func TestSalvageReturnsAllThatIsIntact(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.write(fanout+2, 1, 10)
		f.write(1, 3, blockBytes*2/3)
		pass(t, 0, f)
		names := b.names(".segment")
		b.remove(b.names(".page")[0])
		b.remove(names[0])
		b.remove(names[1])
		b.flip(names[5], 70)
		must(0, vfs.WriteFile(b.mem, names[7], []byte(trailerMagic)))
		b.remove(names[fanout-1])
		b.flip(names[fanout+2], blockBytes) // in the second of its three blocks
		offsets, gaps := salvage(t, f.store, Query{}, 0)
		if ranges(gaps) != "0-2 5-6 7-8 31-32 35-36" || len(offsets) != fanout+5-6 || offsets[len(offsets)-1] != 36 {
			t.Errorf("restored %v with the gaps %s", offsets, ranges(gaps))
		}
		if _, gaps := salvage(t, f.store, Query{}, 33); ranges(gaps) != "0-2 31-32 35-36" {
			t.Errorf("a restore that resumes lists the gaps %s", ranges(gaps))
		}
	})
}

// rescued returns a copy of a partition that has missed the last 4 of its 7 segments.
func rescued(t *testing.T, f *fake) *fake {
	f.write(3, 1, 10)
	pass(t, time.Minute, f)
	survivor := f.clone()
	f.write(4, 1, 10)
	pass(t, time.Minute, f)
	pass(t, time.Minute, survivor)
	return survivor
}

func TestRecordsFromBeforeALossAreReported(t *testing.T) {
	for want, lose := range map[string]func(*testing.T, *fake) *fake{
		"3-7": rescued,
		"0-7": func(t *testing.T, f *fake) *fake {
			f.write(7, 1, 10)
			pass(t, time.Minute, f)
			return newFake(f.store)
		},
	} {
		simulated(t, func(t *testing.T, _ *bucket, f *fake) {
			f = lose(t, f)
			pass(t, 0, f)
			found := f.keeper.Report().Stranded
			if len(found) != 1 || fmt.Sprintf("%d-%d", found[0].Start, found[0].End) != want {
				t.Fatalf("stranded %+v, want %s", found, want)
			}
			f.verify(t, Request{Acknowledge: true})
			pass(t, 0, f.elect())
			if offsets, _ := salvage(t, f.store, Query{At: found[0].At}, 0); len(offsets) != 7 ||
				f.keeper.Report().Stranded != nil {
				t.Errorf("restored %v; after the acknowledgement %+v", offsets, f.keeper.Report())
			}
		})
	}
}

func TestWhatWasDeletedAfterARescueStaysDeleted(t *testing.T) {
	simulated(t, func(t *testing.T, _ *bucket, f *fake) {
		f = rescued(t, f)
		must(0, f.Expire(t.Context(), 3))
		pass(t, 2*delay, f)
		if offsets, _ := salvage(t, f.store, Query{}, 0); offsets != nil {
			t.Errorf("the deleted records %v are restored", offsets)
		}
		earlier := Query{At: must(f.store.Find(t.Context(), Query{})).Topics[0].Earlier}
		if offsets, _ := salvage(t, f.store, earlier, 0); !slices.Equal(offsets, []int64{3, 4, 5, 6}) {
			t.Errorf("of the earlier life, the records %v are restored", offsets)
		}
		purge(t, f.store)
		for _, q := range []Query{{}, earlier} {
			if found := must(f.store.Find(t.Context(), q)); found.Topics != nil || len(found.Deleted) != 1 {
				t.Errorf("after the topic's deletion: %+v", found)
			}
		}
	})
}

func TestDeletedTopicIsHeldForARestore(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.write(3, 1, 10)
		pass(t, 0, f)
		p := f.store.NewPurge(topicID)
		must(p.Round(t.Context()))
		must(0, must(f.store.Find(t.Context(), Query{Deleted: true})).Topics[0].Logs[0].Hold(t.Context()))
		time.Sleep(holdFor - time.Minute)
		if must(p.Round(t.Context())) {
			t.Fatal("the purge has finished")
		}
		if offsets, _ := salvage(t, f.store, Query{Deleted: true}, 0); len(offsets) != 3 {
			t.Errorf("restored %v", offsets)
		}
		purge(t, f.store)
		if len(b.names("")) > 0 {
			t.Errorf("%q are left", b.names(""))
		}
	})
}

func TestClustersInOneStoreShowWhenTheyLastRan(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		live := newFake(b.store(0))
		live.store.o.Cluster = func() string { return "d" }
		for _, f := range []*fake{f, live.elect()} {
			f.write(1, 1, 10)
			pass(t, 0, f)
			must(0, f.store.Probe(t.Context(), 1, func(ID, string) {}))
		}
		time.Sleep(time.Hour)
		must(0, live.store.Probe(t.Context(), 1, func(ID, string) {}))
		_, err := f.store.Find(t.Context(), Query{})
		if text := fmt.Sprint(err); !strings.Contains(text, "last running 2000-01-01T00:00:00Z), d (") ||
			!strings.HasSuffix(text, "last running 2000-01-01T01:00:00Z)") {
			t.Error(err)
		}
	})
}

func TestHeadHasNewPartitionsAtOnce(t *testing.T) {
	simulated(t, func(t *testing.T, _ *bucket, f *fake) {
		f.write(1, 1, 10)
		pass(t, 0, f)
		f.added = 2
		pass(t, 0, f)
		if len(must(f.store.Find(t.Context(), Query{})).Topics[0].Logs) != 3 {
			t.Error("the head has the old number of partitions")
		}
	})
}
