package stream

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
)

// errRulesChanged ends the workers of a partition, which save their state and start again with the new rules.
var errRulesChanged = errors.New("the rules have changed")

// ruleSet holds the current rules of a stream.
type ruleSet struct {
	mu      sync.Mutex
	rules   []Rule        // never modified, only replaced
	changed chan struct{} // closed when rules is replaced
}

func newRuleSet(rules []Rule) *ruleSet {
	return &ruleSet{rules: rules, changed: make(chan struct{})}
}

func (s *ruleSet) get() []Rule {
	rules, _ := s.current()
	return rules
}

func (s *ruleSet) current() ([]Rule, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rules, s.changed
}

func (s *ruleSet) set(rules []Rule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.changed)
	s.rules, s.changed = slices.Clone(rules), make(chan struct{})
}

// await waits until there is a rule. It returns false if ctx ends first.
func (s *ruleSet) await(ctx context.Context) bool {
	for {
		rules, changed := s.current()
		if len(rules) > 0 {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// watch returns the rules of some topics, and a context that ends with errRulesChanged when these rules change. The
// caller must call stop.
func (s *ruleSet) watch(ctx context.Context, has func(topic string) bool) (_ context.Context, _ []Rule, stop func()) {
	only := func(rules []Rule) (out []Rule) {
		for _, r := range rules {
			if has(r.Topic) || r.suspended() {
				r.lines = nil // moving a rule within its file does not change it
				out = append(out, r)
			}
		}
		return out
	}
	all, changed := s.current()
	rules := only(all)
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for reflect.DeepEqual(only(all), rules) {
			select {
			case <-changed:
				all, changed = s.current()
			case <-ctx.Done():
				return
			}
		}
		cancel(errRulesChanged)
	})
	return ctx, rules, func() { cancel(nil); watcher.Wait() }
}
