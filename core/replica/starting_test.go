package replica

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"sluice/core/internal/memnet"
	"sluice/core/meta"
	"sluice/core/vfs"
)

// createOn creates a topic with one partition on the given nodes, and returns its shard.
func createOn(t *testing.T, all []*member, nodes ...meta.NodeID) meta.ShardID {
	t.Helper()
	all[0].create(meta.NewTopic{
		Name: "t", Partitions: -1, ReplicationFactor: -1, Assignments: map[int32][]meta.NodeID{0: nodes},
	})
	served(t, all, "t")
	fullISR(t, all, "t")
	return all[0].Image().Topic("t").Partitions[0].Shard
}

func (m *member) servingTerm(id meta.ShardID) uint64 {
	if r := m.replica(id); r != nil {
		if term, ok := r.group.Serving(); ok {
			return term
		}
	}
	return 0
}

// Node 3 restarts with an image from before the shard was created, and its link to the controller is cut.
func TestStartingNodeVotesInUnlistedShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(memnet.Network)
		var unreachable [4]atomic.Value // by node id: the address that the node cannot dial
		all := trio(t, func(o *Options) {
			blocked := &unreachable[o.Self.ID]
			o.OpenListener = network.Listen
			o.Dial = func(ctx context.Context, kind, addr string) (net.Conn, error) {
				if blocked.Load() == addr {
					return nil, context.DeadlineExceeded
				}
				return network.Dial(ctx, kind, addr)
			}
		})
		id := createOn(t, all, 2, 3)
		before := all[1].Image().Shard(id).Term

		o := all[2].o
		o.FS = o.FS.(*vfs.Mem).CrashClone(nil)
		unreachable[1].Store(all[2].Addr())
		unreachable[3].Store(all[0].Addr())
		all[2].crash()
		all[1].eventually("the loss of the majority", func() bool { return all[1].servingTerm(id) == 0 })
		restarted := launch(t, o)

		all[1].eventually("an election with node 3's vote", func() bool { return all[1].servingTerm(id) > before })
		if restarted.Image().Shard(id) != nil || !restarted.isStarting() {
			t.Fatal("node 3 has caught up with the metadata, so the test proves nothing")
		}
		if len(restarted.shardPeers(id)) == 0 {
			t.Error("node 3 takes its replica for the only one")
		}

		unreachable[1].Store("")
		unreachable[3].Store("")
		all[2] = restarted.awaitReady()
		load(t, all, "t", 1)
		holds(t, all[1:], "t", 1)
	})
}

// Node 3 answers pings, so it is not fenced. Its own requests fail, so it never finishes starting.
func TestStartingNodeGivesUpLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(memnet.Network)
		var ignored atomic.Bool
		run := func(o Options) *member {
			o.OpenListener, o.Dial = network.Listen, network.Dial
			return launch(t, o, func(h *Host) {
				h.Groups().Handle("control", func(ctx context.Context, from meta.NodeID, conn net.Conn) {
					if from == 3 {
						conn = deafConn{conn, &ignored}
					}
					h.Requests().Serve(ctx, from, conn)
				})
			})
		}
		a := run(options(1)).awaitReady()
		all := []*member{a, run(options(2, a.Addr())).awaitReady(), run(options(3, a.Addr())).awaitReady()}
		a.eventually("three voters", func() bool { return voters(a) == 3 })
		id := createOn(t, all, 1, 2, 3)

		all[2].stop()
		ignored.Store(true)
		starting := run(all[2].o)
		a.eventually("node 3 to lead", func() bool {
			if n, _ := a.Image().Node(3); !n.Fenced {
				_ = a.replica(id).group.Transfer(t.Context(), 3) // fails until node 3 is in sync
			}
			return starting.servingTerm(id) > 0
		})
		term := starting.servingTerm(id)

		a.eventually("another leader", func() bool { return max(a.servingTerm(id), all[1].servingTerm(id)) > term })
		if n, _ := a.Image().Node(3); n.Fenced || !starting.isStarting() {
			t.Fatal("node 3 is fenced or ready, so the test proves nothing")
		}
	})
}

// Only the metadata replica fails, because the shard has nothing to write.
func TestNodeWithoutMetadataGivesUpLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(memnet.Network)
		all := trio(t, func(o *Options) {
			o.OpenListener, o.Dial, o.FS = network.Listen, network.Dial, vfs.NewFault(o.FS)
		})
		id := createOn(t, all, 3, 1, 2)
		all[2].eventually("node 3 to lead", func() bool { return all[2].servingTerm(id) > 0 })
		term := all[2].servingTerm(id)

		all[2].o.FS.(*vfs.Fault).SetHook(func(op vfs.Op, name string) error {
			if op == vfs.OpSync && strings.Contains(name, "/shards/0/") {
				return syscall.EIO
			}
			return nil
		})
		all[0].create(meta.NewTopic{
			Name: "u", Partitions: -1, ReplicationFactor: -1, Assignments: map[int32][]meta.NodeID{0: {1}},
		})
		all[0].eventually("another leader", func() bool {
			return max(all[0].servingTerm(id), all[1].servingTerm(id)) > term
		})
	})
}
