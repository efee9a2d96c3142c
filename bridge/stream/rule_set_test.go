package stream

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestRulesAreReplacedWithoutLosingState(t *testing.T) {
	t.Parallel()
	brokers := cluster(t)
	s, _ := bridge(t, brokers) // without rules at first
	hot := Rule{Name: "hot", Topic: "readings", Above: new(30.0), Window: 20 * time.Second}
	warm := Rule{Name: "warm", Topic: "readings", Above: new(20.0)}
	s.SetRules([]Rule{hot, warm})
	produce(t, brokers, read(1, 40))
	before := await(t, s, "both alerts", func(a []Alert) bool { return len(a) == 2 })
	id := before[slices.IndexFunc(before, func(a Alert) bool { return a.Rule == "hot" })].Alert

	hot.Above = new(35.0)
	s.SetRules([]Rule{hot})
	after := await(t, s, "the end of the removed rule's alert", func(a []Alert) bool {
		return slices.Equal(states(a), []string{Firing, Resolved})
	})
	if after[0].Alert != id || after[1].Reason != ReasonRemoved {
		t.Fatalf("got %+v, want %s to keep firing", after, id)
	}
	produce(t, brokers, read(2, 10))
	after = await(t, s, "the new threshold", func(a []Alert) bool { return !slices.Contains(states(a), Firing) })
	both := func(a Alert) bool { return a.Alert == id && a.Value >= 25 && a.Value <= 35 }
	if !slices.ContainsFunc(after, both) || len(after) != 2 {
		t.Errorf("got %+v, want %s to resolve at the average of both readings", after, id)
	}
}

func TestOnlyAffectedWorkersRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := newRuleSet(parseRules(t, "- {name: a, topic: a, above: 1}"))
		ctx, rules, stop := set.watch(t.Context(), func(topic string) bool { return topic == "a" })
		defer stop()
		set.set(parseRules(t, "- {name: b, topic: b, above: 1}\n- {name: a, topic: a, above: 1}"))
		if synctest.Wait(); ctx.Err() != nil || len(rules) != 1 {
			t.Fatalf("after a change of another topic: %v, %d rules", ctx.Err(), len(rules))
		}
		set.set(parseRules(t, "- {name: a, topic: a, above: 2}"))
		if synctest.Wait(); !errors.Is(context.Cause(ctx), errRulesChanged) {
			t.Errorf("after a change of the threshold: %v", context.Cause(ctx))
		}
	})
}
