package placement

import (
	"slices"

	"sluice/core/meta"
)

// Action is what one change does to a group's members.
type Action uint8

const (
	Nothing  Action = iota
	Add             // as a member without a vote
	Promote         // give a member a vote
	Transfer        // hand the leadership over
	Demote          // take a member's vote
	Remove
)

var actionNames = [...]string{"do nothing with", "add", "promote", "hand over to", "demote", "remove"}

func (a Action) String() string { return actionNames[a] }

// Change is an action and the member that it concerns.
type Change struct {
	Action Action
	Server meta.Server
}

// Member is one member of a Raft group as its leader knows it.
type Member struct {
	Server meta.Server
	Voter  bool
	InSync bool
}

// Group is a Raft group as its leader sees it.
type Group struct {
	Members []Member
	Self    meta.Server
	// Usable tells whether a server can take part now.
	Usable func(meta.Server) bool
}

func (g *Group) find(s meta.Server) (Member, bool) {
	at := slices.IndexFunc(g.Members, func(x Member) bool { return x.Server == s })
	if at < 0 {
		return Member{}, false
	}
	return g.Members[at], true
}

func (g *Group) voters() int {
	n := 0
	for _, x := range g.Members {
		n += boolToInt(x.Voter)
	}
	return n
}

// promote returns the next change that gives a member its vote. A voter on the node's former data directory is removed
// first. With both, the node would have two of four votes, and its failure would stop the group, or destroy it if
// its disk were lost again.
func (g *Group) promote(s meta.Server) Change {
	for _, x := range g.Members {
		if x.Voter && x.Server.Node == s.Node {
			if !g.spares(x.Server) {
				return Change{}
			}
			return Change{Remove, x.Server}
		}
	}
	return Change{Promote, s}
}

// towards returns the next change towards the wanted voters of a shard. The order keeps the group safe: a new member copies what
// there is before it votes; an old one goes when there is a voter more than are wanted, all of those that answer in sync; the leader
// last, after it has handed over. One member is added at a time.
func (g *Group) Towards(want []meta.Server) Change {
	coming := false
	for _, s := range want {
		x, ok := g.find(s)
		switch {
		case !ok || x.Voter || !g.Usable(s):
		case x.InSync:
			return g.promote(s)
		default:
			coming = true
		}
	}
	if s, ok := g.surplus(want); ok {
		return s
	}
	for _, s := range want {
		if _, ok := g.find(s); !ok && g.Usable(s) && !coming {
			return Change{Add, s}
		}
	}
	return Change{}
}

// surplus returns what to do about members that are not wanted.
func (g *Group) surplus(want []meta.Server) (Change, bool) {
	var leaving []Member
	for _, x := range g.Members {
		if slices.Contains(want, x.Server) {
			continue
		}
		switch {
		case x.Voter:
			leaving = append(leaving, x)
		case g.spares(x.Server):
			return Change{Remove, x.Server}, true
		}
	}
	if len(leaving) == 0 || g.voters() <= len(want) || !g.settled(want) {
		return Change{}, false
	}
	// The dead first, then those that only follow.
	slices.SortStableFunc(leaving, func(a, b Member) int { return int(g.worth(a) - g.worth(b)) })
	if first := leaving[0].Server; first != g.Self {
		if !g.spares(first) {
			return Change{}, false
		}
		return Change{Remove, first}, true
	}
	for _, s := range want {
		if x, ok := g.find(s); ok && x.Voter && x.InSync {
			return Change{Transfer, s}, true
		}
	}
	return Change{}, false
}

// spares tells whether the group would let a member go now: a majority of the voters that stay is in sync, and none that answers is
// behind. The group waits for that too, but a leader that waits does none of its other duties.
func (g *Group) spares(s meta.Server) bool {
	voters, inSync := 0, 0
	for _, x := range g.Members {
		if x.Server == s || !x.Voter {
			continue
		}
		if !x.InSync && g.Usable(x.Server) {
			return false
		}
		voters++
		inSync += boolToInt(x.InSync)
	}
	return inSync > voters/2
}

func (g *Group) worth(x Member) int64 {
	switch {
	case x.Server == g.Self:
		return 2
	case x.InSync:
		return 1
	}
	return 0
}

// settled tells whether all wanted voters that answer are in sync.
func (g *Group) settled(want []meta.Server) bool {
	for _, s := range want {
		if x, ok := g.find(s); ok && x.Voter && !x.InSync && g.Usable(s) {
			return false
		}
	}
	return true
}

// Quorum says who shall vote on the metadata.
type Quorum struct {
	Nodes []meta.Server // all registered nodes
	// Bad are voters that are better replaced: their nodes drain, or have been dead for long.
	Bad    func(meta.Server) bool
	Target int // how many shall vote
}

// TowardsQuorum returns the next change of the metadata group: every registered node is a member, the first of those that are well
// vote. A good voter is never demoted; a bad one when there are more voters than there need to be.
func (g *Group) TowardsQuorum(q *Quorum) Change {
	good := 0
	for _, x := range g.Members {
		good += boolToInt(x.Voter && slices.Contains(q.Nodes, x.Server) && !q.Bad(x.Server))
	}
	for _, s := range q.Nodes {
		x, ok := g.find(s)
		switch {
		case !ok && g.Usable(s):
			return Change{Add, s}
		case ok && !x.Voter && x.InSync && g.Usable(s) && !q.Bad(s) && good < q.Target:
			return g.promote(s)
		}
	}
	return g.withoutBad(q)
}

func (g *Group) withoutBad(q *Quorum) Change {
	for _, x := range g.Members {
		registered := slices.Contains(q.Nodes, x.Server)
		switch {
		case !registered && !x.Voter && g.spares(x.Server):
			return Change{Remove, x.Server}
		case !x.Voter || !g.spares(x.Server) || registered && (!q.Bad(x.Server) || g.voters() <= q.Target):
			continue
		case x.Server == g.Self:
			if to, ok := g.successor(q); ok {
				return Change{Transfer, to}
			}
		case !registered && g.replaced(q, x.Server):
			return Change{Remove, x.Server}
		case registered:
			return Change{Demote, x.Server}
		}
	}
	return Change{}
}

// replaced tells whether enough vote without a server that is no longer registered: those that could.
func (g *Group) replaced(q *Quorum, gone meta.Server) bool {
	for _, s := range q.Nodes {
		x, ok := g.find(s)
		if waiting := !ok || !x.Voter; waiting && g.Usable(s) && !q.Bad(s) && g.voters()-1 < q.Target {
			return false
		}
	}
	return g.voters() > 1
}

// successor returns a good voter in sync.
func (g *Group) successor(q *Quorum) (meta.Server, bool) {
	for _, x := range g.Members {
		if x.Voter && x.InSync && x.Server != g.Self && slices.Contains(q.Nodes, x.Server) && !q.Bad(x.Server) {
			return x.Server, true
		}
	}
	return meta.Server{}, false
}

// votersMax: more voters of the metadata make every command slower and nothing safer.
// Limit: Nodes that vote on the cluster's metadata.
const votersMax = 7

// MetadataVoters is how many of n nodes vote on the metadata: an odd number, since an even one survives no more failures than the odd
// one below it.
func MetadataVoters(n int) int { return min(n-(n+1)%2, votersMax) }

// ReplicaCount counts the replicas that a server has as far as the metadata knows, with those that it has still to delete.
func ReplicaCount(image *meta.Image, s meta.Server) int {
	n := len(image.ReplicaRemovals(s))
	for _, sh := range image.Shards() {
		n += boolToInt(!sh.Lost && sh.Has(s) || slices.Contains(sh.Leaving, s))
	}
	return n
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
