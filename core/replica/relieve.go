package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"sluice/core/meta"
)

// relieveAfter is how long a fenced leader has to hand over by itself, as one does that is stopping. It also separates the followers that would stand in its place.
const relieveAfter = 500 * time.Millisecond

// relieve stands for election when this replica follows a leader whose node is fenced. One cut link does that: the controller does not reach the node, and a follower
// does. The node would lead for as long as the cut lasts, and no client would be sent there.
func (r *replica) relieve(ctx context.Context) error {
	term, turn := r.turnToRelieve()
	if turn == 0 {
		r.unreached = time.Time{}
		return nil
	}
	if r.unreached.IsZero() {
		r.unreached = time.Now()
	}
	if time.Since(r.unreached) < time.Duration(turn)*relieveAfter {
		return nil
	}
	r.unreached = time.Time{}
	ctx, cancel := context.WithTimeout(ctx, dutyTimeout)
	defer cancel()
	if err := r.h.CatchUp(ctx); err != nil { // the fence may have been taken back, and a new leader needs the controller
		return fmt.Errorf("read the latest metadata before replacing the unreachable leader of shard %d: %w", r.id, err)
	}
	if now, turn := r.turnToRelieve(); turn != 0 && now == term {
		r.h.log.Info("starting an election: the controller cannot reach the shard's leader", "shard", r.id)
		r.group.StandAfter(term)
	}
	return nil
}

// turnToRelieve returns the term of a fenced leader, and this replica's place among those that can follow it, from 1. The place is 0 when there is nothing to do.
func (r *replica) turnToRelieve() (term uint64, turn int) {
	image := r.h.Image()
	leader, term, led := r.group.Leader()
	s := image.Shard(r.id)
	if n, known := image.Node(leader); !led || !known || !n.Fenced || s == nil || r.h.Groups().Gone(leader) {
		return term, 0
	}
	return term, slices.Index(relievers(s, r.usable), r.h.Server()) + 1
}

// relievers returns the servers that may replace a fenced leader, in order. Those that are leaving the shard count,
// because that leader cannot learn of a reassignment: they may be its only followers.
func relievers(s *meta.Shard, usable func(meta.Server) bool) []meta.Server {
	return slices.DeleteFunc(slices.Concat(s.Voters, s.Leaving), func(v meta.Server) bool { return !usable(v) })
}
