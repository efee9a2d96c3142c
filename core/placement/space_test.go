package placement

import (
	"slices"
	"testing"

	"sluice/core/meta"
)

const gib = 1 << 30

// sized is three nodes with six shards of 1 GiB each, and an empty fourth node with the given space.
func sized(t *testing.T, fourth *Space) (*simulation, func() *Balancer) {
	s := newSimulation(t, 3, 1)
	create := &meta.CreateTopics{Topics: []meta.TopicSpec{{Name: "t", ID: meta.TopicID{1}, ReplicationFactor: 3}}}
	full := &Space{Spare: 100 * gib, Held: make(map[meta.ShardID]int64)}
	for id := meta.ShardID(1); id <= 6; id++ {
		spec := meta.ShardSpec{ID: id}
		for _, n := range s.image().Nodes() {
			spec.Voters = append(spec.Voters, n.Server())
		}
		create.Shards, create.Topics[0].Shards = append(create.Shards, spec), append(create.Topics[0].Shards, id)
		full.Held[id] = gib
	}
	s.do(create)
	s.found()
	s.join(4, "rack0")
	return s, func() *Balancer {
		return s.balancer().WithSpace(func(id meta.NodeID) *Space {
			if id == 4 {
				return fourth
			}
			return full
		})
	}
}

func movesTo(plan []meta.ShardAssignment, node meta.NodeID) (n int) {
	for _, a := range plan {
		n += boolToInt(slices.ContainsFunc(a.Voters, func(v meta.Server) bool { return v.Node == node }))
	}
	return n
}

func TestMovesFitTheDisk(t *testing.T) {
	for _, c := range []struct {
		space          *Space
		balance, drain int
	}{
		{nil, movesAtOnce, movesAtOnce}, // an earlier release
		{&Space{Spare: 100 * gib}, movesAtOnce, movesAtOnce},
		{&Space{Spare: 5 * gib / 2}, 1, 2},
		{&Space{Spare: gib}, 0, 0},
		{&Space{Spare: 100 * gib, Low: true}, 0, 0},
	} {
		s, balancer := sized(t, c.space)
		if got := movesTo(balancer().Plan(true), 4); got != c.balance {
			t.Errorf("%+v: balancing moves %d replicas, want %d", c.space, got, c.balance)
		}
		n, _ := s.image().Node(4)
		err := balancer().CheckSpace(s.image().Shard(1), []meta.Server{n.Server()})
		if (err != nil) != (c.drain == 0) {
			t.Errorf("%+v: a move by hand: %v", c.space, err)
		}
		s.do(&meta.DrainNode{Node: 3, Drain: true})
		if got := movesTo(balancer().Plan(false), 4); got != c.drain {
			t.Errorf("%+v: a drain moves %d replicas, want %d", c.space, got, c.drain)
		}
		blocked := balancer().Blocked()
		if c.drain < movesAtOnce && (len(blocked) != 6-c.drain || !blocked[0].NoSpace) {
			t.Errorf("%+v: blocked are %+v", c.space, blocked)
		}
	}
}

func TestMoveIsCancelledAtTheReserve(t *testing.T) {
	space := &Space{Spare: 3 * gib / 2}
	s, balancer := sized(t, space)
	s.do(&meta.DrainNode{Node: 3, Drain: true})
	s.do(&meta.AssignShards{Items: balancer().Plan(false)})
	if plan := balancer().Plan(false); len(plan) > 0 {
		t.Errorf("a second copy is planned into the space of the first: %+v", plan)
	}
	space.Low = true
	s.do(&meta.AssignShards{Items: balancer().Plan(false)})
	if got := slices.Sorted(slices.Values(s.image().Shard(1).Nodes())); !slices.Equal(got, []meta.NodeID{1, 2, 3}) {
		t.Errorf("the replicas after the cancellation are %v", got)
	}
}
