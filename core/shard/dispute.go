package shard

import (
	"errors"

	"github.com/hashicorp/raft"
)

// A replica that contradicts its leader (lineage.go) cannot tell by itself which of the two is wrong. Winning an
// election proves nothing, because votes compare only the last index and term. So the replica keeps its data and
// rejects the leader's entries until the leader shows that a majority has accepted its log. If the majority
// contradicts the leader instead, its barrier never commits, it steps down (giveWay), and it is the one to be repaired.

// markAccepted is added to a leader's requests once it has committed an entry of its own term. Like markStand, it
// uses a field that the library reads only from old protocol versions.
const markAccepted = "accepted by a majority"

var errDisputed = errors.New("the follower's committed entries conflict with this leader's log")

// dispute is a contradiction with the leader of a term.
type dispute struct {
	term   uint64
	common commit // the last entry that both logs share
	cause  error
}

// markIfAccepted returns the request with markAccepted if this leader has passed the barrier of the request's term.
func (g *Group) markIfAccepted(a *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if g.barrier() != a.Term {
		return a
	}
	marked := *a // the library reuses its own
	//lint:ignore SA1019 see markAccepted
	marked.Leader = []byte(markAccepted)
	return &marked
}

// disputes reports whether this replica has found a contradiction with the leader of a term.
func (g *Group) disputes(term uint64) bool {
	return g.lineage.dispute != nil && g.lineage.dispute.term == term
}

// beginDispute records that a request contradicts this replica. Other errors are returned unchanged.
func (g *Group) beginDispute(a *raft.AppendEntriesRequest, common commit, cause error) error {
	if !errors.Is(cause, ErrContradicts) {
		return cause
	}
	if a.Term < g.term() { // the leader was deposed during the comparison, and the library will reject its request
		return nil
	}
	g.lineage.dispute = &dispute{term: a.Term, common: common, cause: cause}
	err := g.resolveDispute(a)
	if errors.Is(err, errDisputed) {
		g.slog.Warn("leader's log conflicts with this replica; "+
			"keeping local data until a majority of replicas accepts the leader's log",
			"server", string(a.ID), "term", a.Term, "err", cause)
	}
	return err
}

// resolveDispute returns errDisputed unless the request shows that a majority has accepted the leader's log. In that
// case it marks the replica to be reset when it is next opened, and returns the contradiction.
func (g *Group) resolveDispute(a *raft.AppendEntriesRequest) error {
	//lint:ignore SA1019 see markAccepted
	if string(a.Leader) != markAccepted {
		return errDisputed
	}
	d := g.lineage.dispute
	g.node.contradicted(g.id)
	return errors.Join(d.cause, g.node.setMark(g.id, contradictsMark(d.common)))
}
