package placement

import (
	"testing"

	"pgregory.net/rapid"

	"sluice/core/meta"
)

func srv(id int) meta.Server { return meta.Server{Node: meta.NodeID(id), Incarnation: "a"} }

func group(ids ...int) (out []Member) {
	for _, id := range ids {
		out = append(out, Member{Server: srv(id), Voter: true, InSync: true})
	}
	return out
}

func servers(ids ...int) (out []meta.Server) {
	for _, id := range ids {
		out = append(out, srv(id))
	}
	return out
}

// quorumWorld is a metadata group whose leader changes its members.
type quorumWorld struct {
	have      []Member
	leader    meta.Server
	dead, bad map[meta.Server]bool
	q         Quorum
}

func (w *quorumWorld) step() Change {
	for i := range w.have {
		w.have[i].InSync = !w.dead[w.have[i].Server]
	}
	r := &Group{Members: w.have, Self: w.leader, Usable: func(s meta.Server) bool { return !w.dead[s] }}
	w.q.Bad = func(s meta.Server) bool { return w.bad[s] }
	x := r.TowardsQuorum(&w.q)
	switch x.Action {
	case Add:
		w.have = append(w.have, Member{Server: x.Server})
	case Transfer:
		w.leader = x.Server
	}
	for i := range w.have {
		if w.have[i].Server != x.Server {
			continue
		}
		switch x.Action {
		case Promote:
			w.have[i].Voter = true
		case Demote:
			w.have[i].Voter = false
		case Remove:
			w.have = append(w.have[:i:i], w.have[i+1:]...)
		}
		break
	}
	return x
}

// run goes on until nothing is left to do.
func (w *quorumWorld) run(t interface{ Fatalf(string, ...any) }) {
	for range 100 {
		x := w.step()
		if x.Action == Nothing {
			return
		}
		if x.Server == w.leader && (x.Action == Demote || x.Action == Remove) {
			t.Fatalf("the leader %s takes its own vote", x.Server)
		}
		up, all := 0, 0
		for _, r := range w.have {
			all += boolToInt(r.Voter)
			up += boolToInt(r.Voter && !w.dead[r.Server])
		}
		if up <= all/2 {
			t.Fatalf("%v leaves no majority: %+v", x, w.have)
		}
	}
	t.Fatalf("it does not come to rest: %+v", w.have)
}

func (w *quorumWorld) voters() map[meta.NodeID]bool {
	out := map[meta.NodeID]bool{}
	for _, r := range w.have {
		if r.Voter {
			out[r.Server.Node] = true
		}
	}
	return out
}

func TestMetadataVotes(t *testing.T) {
	set := func(list []meta.Server) map[meta.Server]bool {
		m := map[meta.Server]bool{}
		for _, s := range list {
			m[s] = true
		}
		return m
	}
	for _, c := range []struct {
		name      string
		have      []int
		nodes     []int
		dead, bad []int
		target    int
		want      []int
	}{
		{name: "two more nodes", have: []int{1}, nodes: []int{1, 2, 3}, target: 3, want: []int{1, 2, 3}},
		{name: "a second node only follows", have: []int{1}, nodes: []int{1, 2}, target: 1, want: []int{1}},
		{name: "a dead one is replaced", have: []int{1, 2, 3}, nodes: []int{1, 2, 3, 4}, dead: []int{3}, bad: []int{3}, target: 3, want: []int{1, 2, 4}},
		{name: "a dead one that nobody replaces stays", have: []int{1, 2, 3}, nodes: []int{1, 2, 3}, dead: []int{3}, bad: []int{3}, target: 3, want: []int{1, 2, 3}},
		{name: "the leader drains", have: []int{1, 2, 3}, nodes: []int{1, 2, 3, 4}, bad: []int{1}, target: 3, want: []int{2, 3, 4}},
		{name: "an empty one leaves two", have: []int{1, 2, 3}, nodes: []int{1, 2, 3}, bad: []int{3}, target: 1, want: []int{1, 2}},
		{name: "a removed one", have: []int{1, 2, 3}, nodes: []int{1, 2}, dead: []int{3}, bad: []int{3}, target: 1, want: []int{1, 2}},
		{name: "a removed one is replaced first", have: []int{1, 2, 3}, nodes: []int{1, 2, 4}, dead: []int{3}, bad: []int{3}, target: 3, want: []int{1, 2, 4}},
	} {
		w := &quorumWorld{have: group(c.have...), leader: srv(1), dead: set(servers(c.dead...)), bad: set(servers(c.bad...)), q: Quorum{Nodes: servers(c.nodes...), Target: c.target}}
		w.run(t)
		got := w.voters()
		for _, id := range c.want {
			if !got[meta.NodeID(id)] || len(got) != len(c.want) {
				t.Errorf("%s: voters %v, want %v", c.name, got, c.want)
				break
			}
		}
	}
}

// A node with a new data directory never has two votes, in a shard or in the metadata group.
func TestReplacedVoterGoesBeforeItsSuccessorVotes(t *testing.T) {
	old, successor := srv(3), meta.Server{Node: 3, Incarnation: "b"}
	want := append(servers(1, 2), successor)
	quorum := &Quorum{Nodes: want, Target: 3, Bad: func(meta.Server) bool { return false }}
	waiting, behind := Member{Server: successor, InSync: true}, Member{Server: srv(2), Voter: true}
	for _, c := range []struct {
		members []Member
		next    Change
	}{
		{append(group(1, 2), Member{Server: old, Voter: true}), Change{Add, successor}},
		{append(group(1), behind, Member{Server: old, Voter: true}, waiting), Change{}},
		{append(group(1, 2), Member{Server: old, Voter: true}, waiting), Change{Remove, old}},
		{append(group(1, 2), waiting), Change{Promote, successor}},
	} {
		g := &Group{Members: c.members, Self: srv(1), Usable: func(s meta.Server) bool { return s != old }}
		if shard, metadata := g.Towards(want), g.TowardsQuorum(quorum); shard != c.next || metadata != c.next {
			t.Errorf("%+v: next is %v in a shard and %v in the metadata, want %v", c.members, shard, metadata, c.next)
		}
	}
}

// Whoever drains or dies, the group keeps a majority, and ends with as many good voters as it can have.
func TestMetadataVotesComeToRest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 9).Draw(t, "nodes")
		w := &quorumWorld{have: group(1), leader: srv(1), dead: map[meta.Server]bool{}, bad: map[meta.Server]bool{}}
		for id := 1; id <= n; id++ {
			w.q.Nodes = append(w.q.Nodes, srv(id))
		}
		w.q.Target = MetadataVoters(n)
		w.run(t)
		for id := 2; id <= n; id++ {
			if rapid.IntRange(0, 3).Draw(t, "drains") == 0 {
				w.bad[srv(id)] = true
			}
		}
		w.run(t)
		good := n - len(w.bad)
		voters := w.voters()
		for s := range w.bad {
			if voters[s.Node] && good >= w.q.Target {
				t.Fatalf("%s drains, votes, and %d others could: %v", s, good, voters)
			}
		}
		if len(voters) < min(good, w.q.Target) {
			t.Fatalf("%d voters of %d", len(voters), w.q.Target)
		}
	})
}
