package controller

import (
	"context"
	"errors"
	"time"

	"github.com/fxamacker/cbor/v2"

	"sluice/core/meta"
	"sluice/core/peer"
	"sluice/core/placement"
)

// Kinds of connections that carry requests: of members of the cluster, and of nodes that want to join.
const (
	kindControl = "control"
	kindJoin    = "join"
)

type pingAnswer struct {
	Server  meta.Server `cbor:"1,keyasint"`
	Leaving bool        `cbor:"2,keyasint,omitempty"`
	// Disk is what the node's replicas say of its disk.
	Disk cbor.RawMessage `cbor:"3,keyasint,omitempty"`
	// Level is the newest that the node can read.
	Level meta.Level `cbor:"4,keyasint,omitempty"`
	// Room is what the node's disk has for new partitions.
	Room placement.Room `cbor:"5,keyasint"`
	// DiskStalled: the node may be unable to apply metadata or to lead.
	DiskStalled bool `cbor:"6,keyasint,omitempty"`
}

// awaitRequest asks a node to wait until it has applied Index and knows a leader of each shard, in
// the term named there or a later one, and that leader's report.
type awaitRequest struct {
	Index  uint64        `cbor:"1,keyasint"`
	Shards []servedShard `cbor:"2,keyasint,omitempty"`
}

// awaitAnswer: Done when that has come true. Serving are the shards that the node leads and in
// which all is as the metadata wants it at Index.
type awaitAnswer struct {
	Done    bool          `cbor:"1,keyasint"`
	Serving []servedShard `cbor:"2,keyasint,omitempty"`
}

type servedShard struct {
	_    struct{} `cbor:",toarray"`
	ID   meta.ShardID
	Term uint64
}

// handleRequests registers what this node answers to others.
func (c *Controller) handleRequests() {
	peer.Handle(c.requests, "ping", c.answerPing)
	peer.Handle(c.requests, "index", func(ctx context.Context, _ meta.NodeID, _ *struct{}) (uint64, error) { return c.lead.readIndex(ctx) })
	peer.Handle(c.requests, "await", func(ctx context.Context, _ meta.NodeID, q *awaitRequest) (awaitAnswer, error) {
		if c.groups.DiskStalled() {
			return awaitAnswer{}, errors.New("the node's disk is stalled")
		}
		return c.await(ctx, q), nil
	})
	peer.Handle(c.requests, "command", c.answerCommand)
	peer.Handle(c.requests, "quorum", func(context.Context, meta.NodeID, *struct{}) (*Quorum, error) { return c.localQuorum(), nil })
	peer.Handle(c.requests, "register", c.acceptMove)
	peer.Handle(c.requests, "relay", c.answerRelay)
	peer.Handle(c.requests, "renew", c.serveRenew)
	peer.Handle(c.requests, "corrupt replica", func(_ context.Context, _ meta.NodeID, id *meta.ShardID) (bool, error) {
		return c.isCorrupt(*id), nil
	})
	peer.Handle(c.requests, "elect", func(ctx context.Context, _ meta.NodeID, q *electRequest) (electAnswer, error) {
		return c.elect(ctx, q.Shard), nil
	})
	peer.Handle(c.requests, "removed", func(context.Context, meta.NodeID, *struct{}) (struct{}, error) {
		c.removedOnce.Do(func() { close(c.removed) })
		return struct{}{}, nil
	})
	c.groups.Handle(kindControl, c.requests.Serve)

	joining := peer.NewServer() // nodes that have not joined yet, or do not know where the others are
	peer.Handle(joining, "join", c.acceptJoin)
	peer.Handle(joining, "who", c.answerWho)
	peer.Handle(joining, "find", c.answerFind)
	peer.Handle(joining, "survey", c.answerSurvey)
	c.groups.Handle(kindJoin, joining.Serve)
}

func (c *Controller) answerPing(context.Context, meta.NodeID, *struct{}) (*pingAnswer, error) {
	a := &pingAnswer{Server: c.Server(), Leaving: c.leaving.Load(), Level: c.level, Room: c.replicas.Room()}
	a.DiskStalled = c.groups.DiskStalled()
	if disk := c.replicas.Disk(); disk != nil {
		a.Disk = peer.Encode(disk)
	}
	return a, nil
}

func (c *Controller) answerCommand(ctx context.Context, _ meta.NodeID, q *map[uint64]cbor.RawMessage) (meta.Result, error) {
	cmd, err := decodeCommand(*q)
	if err != nil {
		return meta.Result{}, err
	}
	return c.lead.execute(ctx, cmd)
}

// awaitRecheck is how often a wait looks again by itself: leadership that only Raft knows of wakes
// nobody here.
const awaitRecheck = 20 * time.Millisecond

// await answers as soon as the request has come true, or this node has something to say about it,
// or after awaitSlice.
func (c *Controller) await(ctx context.Context, r *awaitRequest) awaitAnswer {
	ctx, cancel := context.WithTimeout(ctx, awaitSlice)
	defer cancel()
	recheck := time.NewTicker(awaitRecheck)
	defer recheck.Stop()
	for {
		changed, progress := c.Changed(), c.replicas.Progress()
		answer := c.look(r)
		if answer.Done || ctx.Err() != nil {
			return answer
		}
		select {
		case <-changed:
		case <-progress:
		case <-recheck.C:
		case <-ctx.Done():
		}
	}
}

func (c *Controller) look(r *awaitRequest) awaitAnswer {
	image := c.Image()
	answer := awaitAnswer{Done: image.Index() >= r.Index}
	if !answer.Done {
		return answer
	}
	for _, want := range r.Shards {
		leader, term, ok := c.LeaderOf(want.ID)
		if s := image.Shard(want.ID); !ok || term < want.Term || s != nil && s.Term < want.Term {
			answer.Done = false
			continue
		}
		if leader != c.Self() {
			continue
		}
		serving, ok := c.replicas.Serves(want.ID, r.Index)
		if !ok {
			answer.Done = false
			continue
		}
		answer.Serving = append(answer.Serving, servedShard{ID: want.ID, Term: serving})
	}
	return answer
}
