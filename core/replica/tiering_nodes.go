package replica

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"sluice/core/internal/tier"
	"sluice/core/meta"
	"sluice/core/wait"
)

const (
	// tierProbeInterval is how often a node checks its access to the store.
	tierProbeInterval = time.Minute
	// tierNodesKeep is how long the comparison of the nodes' stores is reused.
	tierNodesKeep = 10 * time.Second
	// tierAskTimeout lets another node make a request to the store.
	tierAskTimeout = 5 * time.Second
)

// storeQuestion is the request "tier store". Earlier releases send no token, and ignore it.
type storeQuestion struct {
	Token tier.ID `cbor:"1,keyasint,omitempty"` // of a probe that is in the sender's store now
}

// storeIdentity is the response to a storeQuestion.
type storeIdentity struct {
	Configured bool   `cbor:"1,keyasint,omitempty"`
	ID         string `cbor:"2,keyasint,omitempty"` // empty until the node has reached the store
	// SeesProbe is nil from earlier releases, which are compared by ID. That cannot reveal a copy of the store.
	SeesProbe *bool `cbor:"3,keyasint,omitempty"`
}

func (s *storeIdentity) shares(storeID string) bool {
	if s.SeesProbe != nil {
		return *s.SeesProbe
	}
	return s.ID == storeID
}

func (t *tiering) identity(ctx context.Context, from meta.NodeID, q *storeQuestion) (storeIdentity, error) {
	if t.store == nil {
		return storeIdentity{}, nil
	}
	own := storeIdentity{Configured: true, ID: t.store.Health().ID}
	if q.Token == 0 || own.ID == "" {
		return own, nil
	}
	ctx, cancel := context.WithTimeout(ctx, tierAskTimeout)
	defer cancel()
	seen, err := t.store.Sees(ctx, int32(from), q.Token)
	own.SeesProbe = &seen
	return own, err
}

// comparison is the result of a probe.
type comparison struct {
	at          time.Time
	failure     error // of this node's access
	mismatch    error // another node has no store, or another one
	unconfirmed error // too few nodes have responded
}

func (c comparison) err() error { return cmp.Or(c.failure, c.mismatch, c.unconfirmed) }

func (t *tiering) probe(ctx context.Context) {
	for failing := false; ctx.Err() == nil; {
		c, next := t.compare(ctx), tierProbeInterval
		switch {
		case ctx.Err() != nil:
		case c.failure != nil && !failing:
			t.h.log.Warn("cannot use the store of tiered storage", "err", tier.Explain(c.failure))
		case c.failure == nil && failing:
			t.h.log.Info("the store of tiered storage is available again")
		}
		failing = c.failure != nil
		if c.err() != nil {
			next = tierRetryMax
		}
		wait.Sleep(ctx, min(next, t.h.o.RetentionInterval))
	}
}

// checkNodes returns an error unless a majority of the running nodes use this node's store, and none uses another.
// Otherwise it would trim what the next leader cannot read, as with a directory on its own disk.
func (t *tiering) checkNodes(ctx context.Context) error { return t.compare(ctx).err() }

// compare probes the store, unless that was just done.
func (t *tiering) compare(ctx context.Context) comparison {
	select {
	case t.probing <- struct{}{}:
		defer func() { <-t.probing }()
	case <-ctx.Done():
		return comparison{failure: ctx.Err()}
	}
	t.mu.Lock()
	c, keep := t.mu.comparison, min(tierNodesKeep, t.h.o.RetentionInterval)
	t.mu.Unlock()
	if c.failure != nil || c.unconfirmed != nil {
		keep = t.poll()
	}
	if time.Since(c.at) < keep {
		return c
	}
	c = comparison{}
	c.failure = t.store.Probe(ctx, int32(t.h.Self()), func(token tier.ID, storeID string) {
		c.mismatch, c.unconfirmed = t.askNodes(ctx, token, storeID)
	})
	c.at = time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.comparison = c
	return c
}

// askNodes has the other nodes look for a probe in their stores.
func (t *tiering) askNodes(ctx context.Context, token tier.ID, storeID string) (mismatch, unconfirmed error) {
	ctx, cancel := context.WithTimeout(ctx, tierAskTimeout)
	defer cancel()
	others, image := t.h.others(), t.h.Image()
	answers := make([]*storeIdentity, len(others))
	var wg sync.WaitGroup
	for i, node := range others {
		wg.Go(func() {
			var theirs storeIdentity
			if t.h.Peers().Call(ctx, node, "tier store", storeQuestion{token}, &theirs) == nil {
				answers[i] = &theirs
			}
		})
	}
	wg.Wait()
	running, confirmed := 1, 1
	for i, theirs := range answers {
		if n, known := image.Node(others[i]); theirs != nil || known && !n.Fenced {
			running++
		}
		switch {
		case theirs == nil || theirs.Configured && theirs.ID == "":
		case !theirs.shares(storeID):
			return fmt.Errorf("nothing is deleted, because nodes %d and %d do not share a store: "+
				"set the same tiering.location on all nodes", t.h.Self(), others[i]), nil
		default:
			confirmed++
		}
	}
	if 2*confirmed <= running {
		return nil, fmt.Errorf("nothing is deleted, because only %d of %d nodes confirm that they use %s: "+
			"check the other nodes and their access to it", confirmed, running, t.store)
	}
	return nil, nil
}
