package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/core/acl"
	"sluice/core/commitpause"
	"sluice/core/coordinator"
	"sluice/core/kafka"
	"sluice/core/meta"
	"sluice/core/txn"
	"sluice/core/wait"
)

const (
	// pausesMax limits the concurrent pauses, and thus backups, of a cluster.
	pausesMax = 16
	// drainTimeout limits the wait for the markers of earlier commits. It leaves the backup most of commitpause.Max.
	drainTimeout = 2 * time.Second
	drainPoll    = 2 * time.Millisecond
)

// commitGate delays commits while a backup has paused them. See package commitpause.
type commitGate struct {
	resumed wait.Notifier

	mu     sync.RWMutex
	pauses map[string]pause
}

type pause struct {
	until time.Time
	terms map[string]any // the coordinators that the node served when the pause began
}

// pass calls submit when no pause is in effect, and returns false if ctx ends first. No pause begins during submit, so
// a coordinator sees every commit that has passed before it sees the query of awaitMarkers.
func (g *commitGate) pass(ctx context.Context, submit func()) bool {
	for {
		resumed := g.resumed.Wait()
		left := g.trySubmit(submit)
		if left <= 0 {
			return true
		}
		select {
		case <-resumed:
		case <-time.After(left):
		case <-ctx.Done():
			return false
		}
	}
}

// trySubmit calls submit, or returns the time until all pauses have expired.
func (g *commitGate) trySubmit(submit func()) (left time.Duration) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	for _, p := range g.pauses {
		left = max(left, time.Until(p.until))
	}
	if left <= 0 {
		submit()
	}
	return left
}

func (g *commitGate) begin(id string, terms map[string]any) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.pauses, func(_ string, p pause) bool { return time.Until(p.until) <= 0 })
	if _, repeated := g.pauses[id]; repeated {
		return nil
	}
	if len(g.pauses) >= pausesMax {
		return fmt.Errorf("%d other backups are already pausing transaction commits", pausesMax)
	}
	if g.pauses == nil {
		g.pauses = map[string]pause{}
	}
	g.pauses[id] = pause{time.Now().Add(commitpause.Max), terms}
	return nil
}

// end ends a pause. It returns an error unless the pause has held until now, for the same coordinators.
func (g *commitGate) end(id string, terms map[string]any) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, ok := g.pauses[id]
	delete(g.pauses, id)
	g.resumed.Notify()
	switch {
	case !ok || time.Until(p.until) <= 0:
		return fmt.Errorf("a backup may pause transaction commits for at most %s, "+
			"but this backup needed more time than that to read the offsets",
			commitpause.Max)
	case !maps.Equal(p.terms, terms):
		return errors.New("a group or transaction coordinator has moved while transaction commits were paused")
	}
	return nil
}

// mayPauseCommits reports whether the sender has the role backup, or is an administrator.
func (b *Broker) mayPauseCommits(r *kafka.Request) bool {
	a := clusterAccess(r.Principal, r.Conn.Host(), toAlter)
	a.Scope = acl.ExportCredentials
	return b.authorizer.Allows(a)
}

// pauseCommits begins or ends a pause.
func (t *transactions) pauseCommits(ctx context.Context, req commitpause.Request) commitpause.Response {
	terms := map[string]any{}
	total := addTerms(t.b, terms, meta.OffsetsTopic, t.b.groups().Coordinators) +
		addTerms(t.b, terms, meta.TransactionTopic, t.Coordinators)
	change := t.gate.begin
	if req.Resume {
		change = t.gate.end
	}
	err := change(req.ID, terms)
	if err == nil {
		err = awaitMarkers(ctx, terms, req.Resume)
	}
	resp := commitpause.Response{Coordinators: slices.Sorted(maps.Keys(terms)), Total: total}
	if err != nil {
		resp.Problem = err.Error()
	}
	return resp
}

// addTerms adds the coordinators of a topic that serve on this node, and returns their number in the cluster.
func addTerms[E any](b *Broker, terms map[string]any, topic string, c *coordinator.Coordinators[E]) int {
	t := b.ctl.Image().Topic(topic)
	if t == nil {
		return 0
	}
	for i := range t.Partitions {
		if term, err := c.At(int32(i)); err == nil {
			terms[fmt.Sprintf("%s-%d", topic, i)] = term
		}
	}
	return len(t.Partitions)
}

// awaitMarkers waits until the transaction coordinators among terms have written the markers of all commits. With
// verifyOnly it only confirms that they still lead, and so that no other node has committed in their place.
func awaitMarkers(ctx context.Context, terms map[string]any, verifyOnly bool) error {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	var g errgroup.Group
	for name, term := range terms {
		term, ok := term.(*coordinator.Term[txn.Event])
		if !ok {
			continue
		}
		g.Go(func() error {
			for {
				a, err := term.Ask(ctx, func(t coordinator.Ticket) txn.Event { return txn.List{Ticket: t} }).
					WaitVerified(ctx)
				if err == nil && (verifyOnly || !slices.ContainsFunc(a.(txn.ListResponse).IDs, isCommitting)) {
					return nil
				}
				if err != nil || !wait.Sleep(ctx, drainPoll) {
					return fmt.Errorf("cannot pause transaction commits for a backup: "+
						"the transaction coordinator for partition %s is unavailable or cannot complete a commit", name)
				}
			}
		})
	}
	return g.Wait()
}

func isCommitting(l txn.Listed) bool { return l.State == txn.PrepareCommit }
