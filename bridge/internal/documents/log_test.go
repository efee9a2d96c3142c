package documents

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
)

func newCopy(records ...*kgo.Record) (*follower, *Kind[int]) {
	s := New(nil)
	kind := Of[int](s, "number", 10)
	for _, r := range records {
		s.follower.Apply(r)
	}
	s.follower.CaughtUp()
	return &s.follower, kind
}

// Writers with outdated copies edit at random, and compaction removes superseded records at random.
func TestLateReaderAgrees(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		var log, compacted []*kgo.Record
		for step := range 40 {
			f, kind := newCopy(log[:max(0, len(log)-random.IntN(4))]...)
			edit := stored{Kind: "number", ID: fmt.Sprint(random.IntN(3)), Value: fmt.Append(nil, step)}
			if old, ok := kind.Get(edit.ID); ok {
				if edit.Version = old.Version; random.IntN(3) == 0 {
					edit.Value = nil
				}
			}
			record, err := f.propose(&edit, 10)
			if err != nil {
				t.Fatal(err)
			}
			log = append(log, record)
			if f, _ = newCopy(log...); random.IntN(2) == 0 {
				for _, key := range f.removable(time.Now()) {
					log = append(log, &kgo.Record{Key: []byte(key)})
				}
			}
		}
		for i, r := range log {
			sameKey := func(o *kgo.Record) bool { return string(o.Key) == string(r.Key) }
			if !slices.ContainsFunc(log[i+1:], sameKey) || random.IntN(4) == 0 {
				compacted = append(compacted, r)
			}
		}
		_, witness := newCopy(log...)
		_, late := newCopy(compacted...)
		if diff := cmp.Diff(witness.All(), late.All()); diff != "" {
			t.Fatalf("seed %d: %s", seed, diff)
		}
	}
}

func recordOf(key string, version int, rest string) *kgo.Record {
	return &kgo.Record{Key: []byte(key), Value: fmt.Appendf(nil,
		`{"format":1,"kind":"number","id":"a","version":%d,"edited":"2026-01-01T00:00:00Z"%s}`, version, rest)}
}

func TestDeletionIsForgottenAfterItsOlderVersions(t *testing.T) {
	f, _ := newCopy(recordOf("first", 1, `,"value":1`), recordOf("deletion", 2, ""))
	deleted := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	if got := f.removable(deleted.Add(deletedKept)); !slices.Equal(got, []string{"first"}) {
		t.Errorf("within the period: %v", got)
	}
	if got := f.removable(deleted.Add(deletedKept + 1)); !slices.Equal(got, []string{"first", "deletion"}) {
		t.Errorf("after the period: %v", got)
	}
}

func TestUnreadableVersionHidesTheOlderOne(t *testing.T) {
	f, kind := newCopy(recordOf("1", 1, `,"value":1`), recordOf("2", 2, `,"value":"text"`))
	if _, ok := kind.Get("a"); ok || f.store.Problem() == nil {
		t.Errorf("found: %v, problem: %v", ok, f.store.Problem())
	}
}

func TestResetKeepsTheCopyButIsNotReady(t *testing.T) {
	f, kind := newCopy(recordOf("1", 1, `,"value":1`))
	f.Reset("rolled back")
	f.Apply(recordOf("other", 1, `,"value":2`))
	if d, _ := kind.Get("a"); d.Value != 1 || !errors.Is(f.store.Ready(), errLoading) {
		t.Errorf("while loading: %v, %v", d, f.store.Ready())
	}
	f.CaughtUp()
	if d, _ := kind.Get("a"); d.Value != 2 || f.store.Ready() != nil {
		t.Errorf("after loading: %v, %v", d, f.store.Ready())
	}
}

func TestLostDocumentsAreAProblemUntilTheyReturnOrForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := recordOf("1", 1, `,"value":1`)
		f, _ := newCopy(first)
		reload := func(records ...*kgo.Record) {
			f.Reset("recreated")
			for _, r := range records {
				f.Apply(r)
			}
			f.CaughtUp()
		}
		expect := func(when, want string) {
			t.Helper()
			if got := fmt.Sprint(f.store.Problem()); !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", when, got, want)
			}
		}
		reload(first)
		expect("after a complete restore", "<nil>")
		reload()
		expect("after a deletion", "has lost documents (number: 1)")
		reload()
		expect("after the empty topic is created", "has lost documents (number: 1)")
		f.Apply(first)
		expect("after the document has returned", "<nil>")

		reload()
		time.Sleep(lossShownFor)
		expect("after a day", "<nil>")
		reload(recordOf("deletion", 2, ""))
		reload()
		expect("after the loss of a deleted document", "<nil>")
	})
}
