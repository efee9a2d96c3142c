package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"sluice/core/meta"
	"sluice/core/peer"
	"sluice/core/placement"
	"sluice/core/shard"
)

// lead is what this node does while it leads the metadata group.
type lead struct {
	c *Controller

	// planning is held from the look at the metadata until what was planned is committed.
	planning *semaphore.Weighted
	unused   map[meta.ShardID]time.Time // since when nothing uses a shard; under planning
	wereDead []meta.NodeID              // silent for so long that they have lost replicas or leads, and not back yet; under planning
	grown    *placement.ReassignRequest // the last request of growInternal; under planning
	grownAt  time.Time

	// allocating keeps concurrent allocations from each advancing the producer ids by the same gap.
	allocating *semaphore.Weighted

	mu struct {
		sync.Mutex
		term uint64
		seen map[meta.Server]time.Time // last answer to a ping
		down map[meta.Server]bool      // does not answer, is not waited for
		// alive is since when a server answers without a break.
		alive map[meta.Server]time.Time
		// room is what each node has said of its disk in the answer to its last ping.
		room map[meta.NodeID]placement.Room
		// wantsID is the last data directory that asked for the id of a silent node.
		wantsID told
	}
}

func newLead(c *Controller) *lead {
	l := &lead{c: c, planning: semaphore.NewWeighted(1), allocating: semaphore.NewWeighted(1)}
	l.mu.seen, l.mu.down, l.mu.alive = make(map[meta.Server]time.Time), make(map[meta.Server]bool), make(map[meta.Server]time.Time)
	l.mu.room = make(map[meta.NodeID]placement.Room)
	return l
}

func (l *lead) serving() error {
	if g := l.c.Metadata(); g != nil {
		if _, ok := g.Serving(); ok {
			return nil
		}
	}
	return peer.ErrNotLeader
}

// readIndex returns an index up to which everything is committed and applied here, after a
// majority has confirmed the leadership.
func (l *lead) readIndex(ctx context.Context) (uint64, error) {
	if err := l.serving(); err != nil {
		return 0, err
	}
	index := l.c.Image().Index()
	if err := l.c.Metadata().Verify(ctx); err != nil {
		return 0, peer.ErrNotLeader
	}
	return index, nil
}

// execution is one command that the leader carries out.
type execution struct {
	*lead
	id        meta.RequestID // zero where the answer need not be remembered
	committed bool           // something was, so that there is something to wait for
}

// commit proposes what the command has come to.
func (x *execution) commit(ctx context.Context, cmd meta.Command) (meta.Result, error) {
	x.committed = true
	return x.propose(ctx, x.id, cmd)
}

// execute plans, commits and settles a command. ErrNotLeader means: try again with the same id, here or elsewhere.
func (l *lead) execute(ctx context.Context, c *command) (meta.Result, error) {
	if err := l.serving(); err != nil {
		return meta.Result{}, err
	}
	if c.spec.direct {
		return c.spec.run(ctx, &execution{lead: l}, c.body)
	}
	res, shards, err := l.plan(ctx, c)
	if err != nil {
		return meta.Result{}, err
	}
	if shards != nil && !l.settle(ctx, l.c.Image().Index(), shards) {
		l.c.metrics.unsettled.Inc()
	}
	return res, nil
}

// plan returns the answer and the shards that are waited for. A plan never meets metadata that it has not seen, since only one is made and committed at a
// time. A command that an earlier leader has committed already is found by its id.
func (l *lead) plan(ctx context.Context, c *command) (meta.Result, []meta.ShardID, error) {
	if err := l.planning.Acquire(ctx, 1); err != nil {
		return meta.Result{}, nil, fmt.Errorf("wait for earlier metadata commands: %w", err)
	}
	defer l.planning.Release(1)
	before := l.c.Image()
	if res, ok := before.Answer(c.id); ok {
		return res, c.spec.concerns(c.body, before), nil
	}
	x := &execution{lead: l, id: c.id}
	res, err := c.spec.run(ctx, x, c.body)
	if err != nil || !x.committed {
		return res, nil, err
	}
	shards := c.spec.concerns(c.body, l.c.Image())
	if len(shards) == 0 { // of topics that are gone the image before knows them
		shards = c.spec.concerns(c.body, before)
	}
	return res, shards, nil
}

func (l *lead) planner(live func(meta.NodeID) bool) *placement.Planner {
	return placement.NewPlanner(l.c.Image(), live, l.c.o.Defaults, newTopicID)
}

// notFenced tells whether a node counts as a member of the cluster. A ping that was missed keeps a node from getting replicas, where others can take
// them; but "too few brokers" is final for clients, and a leader that has itself stood still for a second has heard from nobody.
func (l *lead) notFenced(id meta.NodeID) bool {
	n, ok := l.c.Image().Node(id)
	return id == l.c.Self() || ok && !n.Fenced
}

func (l *lead) propose(ctx context.Context, id meta.RequestID, cmd meta.Command) (meta.Result, error) {
	if need := meta.CommandLevel(cmd); need > l.c.Image().Level() {
		return meta.Result{Err: errNotFinalised(need, l.c.Image())}, nil
	}
	out, err := l.c.Metadata().Propose(meta.Encode(id, cmd)).Wait(ctx)
	switch {
	case errors.Is(err, shard.ErrNotLeader), errors.Is(err, shard.ErrUnknown), errors.Is(err, shard.ErrClosed):
		return meta.Result{}, peer.ErrNotLeader
	case err != nil:
		return meta.Result{}, fmt.Errorf("commit metadata command: %w", err)
	}
	switch res := out.(type) {
	case meta.Result:
		return res, nil
	case error:
		return meta.Result{}, fmt.Errorf("apply metadata command: %w", res)
	}
	panic("BUG: the metadata state machine returned a result of an unknown type")
}
