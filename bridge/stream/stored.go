package stream

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/health"
	"sluice/core/wait"
)

const (
	// StoredGroup is the consumer group in which bridges share the evaluation of stored rules.
	StoredGroup = Group + "._stored"
	// storedPrefix begins the keys of their states. It is not JSON, so earlier releases ignore these records.
	storedPrefix = "stored:"
	// idleInterval paces the checks of an evaluator that has nothing to evaluate.
	idleInterval = time.Minute
)

// Stored describes a rule that comes from the cluster, and is therefore the same on all bridges.
type Stored struct {
	// Edited is part of the ids of new alerts, so that a rule that is paused and resumed does not repeat an id.
	Edited time.Time
	// Scope has selectors. Unless it is nil, the rule applies only to the devices that match one of them.
	Scope []string
	// Suspended marks a rule that this release cannot evaluate. Only its name is used: its states and alerts are kept.
	Suspended bool
}

func (r *Rule) suspended() bool { return r.Stored != nil && r.Stored.Suspended }

// scope returns the value of Change.Scope for the rule's alerts.
func (r *Rule) scope() *[]string {
	if r.Stored == nil || r.Stored.Scope == nil {
		return nil
	}
	return &r.Stored.Scope
}

// evaluator evaluates either the rules from files or the stored rules. Each kind has its own consumer group and states,
// because a bridge may have one kind without the other, and would take the other's rules for removed.
type evaluator struct {
	*Stream
	stored  bool
	groupID string
	prefix  string // of the keys in StateTopic
	rules   *ruleSet
	group   atomic.Pointer[kgo.Client]
	loading atomic.Int32 // partitions of StateTopic whose states are not loaded yet
	joined  atomic.Bool
}

// SetStoredRules replaces the stored rules. Each has Stored set, and is suspended or has passed CheckRules. Their names
// must differ from those of SetRules. Before the first call, the stream leaves the alerts of stored rules alone.
func (s *Stream) SetStoredRules(rules []Rule) {
	s.setRules(s.fromCluster, rules)
	s.storedLoaded.Store(true)
}

func (s *Stream) setRules(of *evaluator, rules []Rule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !of.stored {
		s.edits.update(rules)
	}
	of.rules.set(rules)
	all := slices.Concat(s.fromFiles.rules.get(), s.fromCluster.rules.get())
	s.mu.rules = slices.DeleteFunc(all, func(r Rule) bool { return r.suspended() })
}

// awaitWork waits for a rule, or for an alert whose stored rule was deleted just before the bridge stopped. It returns
// false if ctx ends first.
func (s *evaluator) awaitWork(ctx context.Context) bool {
	for ctx.Err() == nil {
		within, cancel := context.WithTimeout(ctx, idleInterval)
		found := s.rules.await(within)
		cancel()
		if found || s.stored && s.storedLoaded.Load() && len(s.book.Find(time.Now(), func(a *Alert) bool {
			return a.State == Firing && a.Stored && !a.IsBuiltin()
		})) > 0 {
			return true
		}
	}
	return false
}

func (s *evaluator) refreshRules(ctx context.Context) {
	if s.o.RefreshRules != nil {
		s.o.RefreshRules(ctx)
	}
}

// idle waits until ctx ends. Meanwhile it commits past the other evaluator's states, which would show as lag.
func (s *evaluator) idle(ctx context.Context, l *ledger) {
	for wait.Sleep(ctx, idleInterval) {
		if !s.stored && len(s.fromCluster.rules.get()) == 0 {
			continue
		}
		ends, err := kadm.NewClient(s.client).ListEndOffsets(ctx, StateTopic)
		if end, ok := ends.Lookup(StateTopic, l.partition); err == nil && ok && end.Err == nil {
			l.written.Store(end.Offset)
			s.commit(ctx, l, map[string]map[int32]kgo.EpochOffset{})
		}
	}
}

// monitorOf returns the monitor of a part of the evaluator.
func (s *evaluator) monitorOf(part string) *health.Monitor {
	if s.stored {
		part += " (stored rules)"
	}
	return s.monitor(part)
}

// starting reports whether the evaluator has rules whose states it has not loaded yet.
func (s *evaluator) starting() bool {
	return len(s.rules.get()) > 0 && (!s.joined.Load() || s.loading.Load() > 0)
}
