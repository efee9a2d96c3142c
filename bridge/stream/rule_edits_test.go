package stream

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/vfs"
)

func TestBreachBeforeFirstEvaluationIsReported(t *testing.T) {
	t.Parallel()
	flood := Rule{Name: "flood", Topic: "readings", Function: "last", Above: new(5.0)}
	o := Options{Brokers: cluster(t), Rules: []Rule{flood}, Dir: t.TempDir()}
	produce(t, o.Brokers, readAgo(1, 9, 2*time.Minute), readAgo(1, 1, time.Minute))
	killed, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	killed.client.Close()
	for _, value := range []float64{9, 1, 1} {
		time.Sleep(2 * time.Millisecond) // for distinct timestamps
		produce(t, o.Brokers, read(2, value))
	}
	s, _ := run(t, o)
	alerts := await(t, s, "the breach since the edit", func(a []Alert) bool {
		return slices.Contains(states(a), Resolved)
	})
	if len(alerts) != 1 || alerts[0].Device != "2" {
		t.Errorf("got %+v, want only the alert of device 2", alerts)
	}
}

// startEdits imitates a bridge. reload takes the current o.Rules.
func startEdits(t *testing.T, o *Options) (edits *ruleEdits, reload, stop func()) {
	t.Helper()
	o.Dir = "/data"
	o.Logger = slog.New(slog.DiscardHandler)
	edits = openRuleEdits(o)
	rules := newRuleSet(o.Rules)
	ctx, cancel := context.WithCancel(t.Context())
	go edits.run(ctx, rules)
	reload = func() {
		edits.update(o.Rules)
		rules.set(o.Rules)
	}
	stop = func() {
		cancel()
		synctest.Wait()
	}
	return edits, reload, stop
}

func TestOnlyAnEditDatesARule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 1))
		o := Options{FS: vfs.NewMem()}
		edits, reload, stop := startEdits(t, &o)
		rules := map[string]Rule{}
		want := map[string]int64{}
		for step := range 500 {
			time.Sleep(time.Second)
			name := []string{"a", "b", "c"}[random.IntN(3)]
			rule := Rule{
				Name: name, Topic: []string{"north", "south"}[random.IntN(2)], Above: new(float64(random.IntN(2))),
				Severity: []string{"info", "critical"}[random.IntN(2)],
			}
			if old := rules[name]; old.Topic != rule.Topic || *old.Above != *rule.Above {
				want[name] = time.Now().UnixMilli()
			}
			rules[name] = rule
			if random.IntN(5) == 0 {
				delete(rules, name)
				delete(want, name)
			}
			o.Rules = slices.Collect(maps.Values(rules))
			if random.IntN(2) == 0 {
				reload()
			} else {
				stop()
				edits, reload, stop = startEdits(t, &o)
			}
			if !maps.EqualFunc(edits.current(), want, func(e ruleEdit, ms int64) bool { return e.Time == ms }) {
				t.Fatalf("step %d: got %v, want %v", step, edits.current(), want)
			}
		}
	})
}

func TestEditsAreSavedOnceTheDiskWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewFault(vfs.NewMem())
		if err := disk.MkdirAll("/data"); err != nil {
			t.Fatal(err)
		}
		if err := vfs.WriteFile(disk, "/data/"+editsFile, []byte(`{"damaged`)); err != nil {
			t.Fatal(err)
		}
		edited := time.Now()
		disk.SetHook(func(op vfs.Op, _ string) error {
			if op.Changes() && time.Since(edited) < time.Minute {
				return syscall.ENOSPC
			}
			return nil
		})
		o := Options{FS: disk, Rules: []Rule{{Name: "a", Topic: "north", Above: new(1.0)}}}
		startEdits(t, &o)
		time.Sleep(2 * time.Minute)
		if got := openRuleEdits(&o).current()["a"].Time; got != edited.UnixMilli() {
			t.Errorf("got the time %d, want %d", got, edited.UnixMilli())
		}
	})
}
