package replica

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"sluice/core/meta"
)

type deafConn struct {
	net.Conn
	deaf *atomic.Bool
}

func (c deafConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.deaf.Load() {
		return 0, net.ErrClosed
	}
	return n, err
}

// Node 2 leads and is cut off from the controller on node 3. Node 1 is being drained, and node 4 is no member yet.
func TestLeavingReplicaRelievesLast(t *testing.T) {
	s := &meta.Shard{Voters: []meta.Server{{Node: 2}, {Node: 3}, {Node: 4}}, Leaving: []meta.Server{{Node: 1}}}
	got := relievers(s, func(v meta.Server) bool { return v.Node != 2 })
	want := []meta.Server{{Node: 3}, {Node: 4}, {Node: 1}}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// Node 3 answers no ping, and its replicas go on as before.
func TestFencedLeaderIsRelieved(t *testing.T) {
	beside(t)
	var deaf atomic.Bool
	a := start(t, options(1))
	b := start(t, options(2, a.Addr()))
	c := launch(t, options(3, a.Addr()), func(h *Host) {
		h.Groups().Handle("control", func(ctx context.Context, from meta.NodeID, conn net.Conn) {
			h.Requests().Serve(ctx, from, deafConn{conn, &deaf})
		})
	}).awaitReady()
	all := []*member{a, b, c}
	a.eventually("three voters", func() bool { return voters(a) == 3 })
	a.create(meta.NewTopic{Name: "three", Partitions: 6, ReplicationFactor: 3})
	load(t, all, "three", 1)
	leads := func() bool {
		for _, s := range a.Image().Shards() {
			if leader, _, ok := a.LeaderOf(s.ID); !ok || leader == 3 {
				return true
			}
		}
		return false
	}
	a.eventually("node 3 to lead a shard", leads)
	deaf.Store(true)
	a.eventually("node 3 to be fenced", func() bool {
		_ = c.Metadata().Transfer(t.Context(), 1) // a controller would not fence itself
		n, _ := a.Image().Node(3)
		return n.Fenced
	})
	a.eventually("other leaders", func() bool { return !leads() })
	deaf.Store(false)
	holds(t, all, "three", 1)
}
