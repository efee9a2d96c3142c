package broker

import (
	"slices"
	"testing"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/record"
	"sluice/core/shard"
)

// A writer goes on while its leader hands over. The first refusal names the successor.
func TestRefusalAfterAHandoverNamesTheSuccessor(t *testing.T) {
	simulated(t, testRefusalAfterAHandoverNamesTheSuccessor)
}

func testRefusalAfterAHandoverNamesTheSuccessor(t *testing.T) {
	c := startCluster(t, 3)
	c.create("led", 1, nil)
	id := c.nodes[0].ctl.Image().Topic("led").Partitions[0].Shard
	const rounds = 10
	named, leader := 0, c.steady("led", 0)
	for range rounds {
		var g *shard.Group
		var next int32
		c.await("a leader whose successor is in sync", func() bool { // the published ISR may be outdated
			node, _, ok := c.nodes[0].ctl.LeaderOf(id)
			if !ok {
				return false
			}
			leader, next = int32(node), int32(node)%3+1
			g, ok = c.node(leader).ctl.Groups().Group(id)
			return ok && slices.ContainsFunc(g.Replicas(), func(r shard.Replica) bool {
				return r.Server.Node == meta.NodeID(next) && r.InSync
			})
		})
		conn := dialRaw(t, c.node(leader).kafka)
		handed := make(chan error, 1)
		go func() { handed <- g.Transfer(t.Context(), meta.NodeID(next)) }()
		for last := false; !last; {
			last = len(handed) > 0
			req := produceRequest(12, "led", [16]byte{}, 0, batch(record.None, "a"))
			if p := partitionOf(conn.receive(req, conn.send(req))); p.ErrorCode != kcode.None {
				if p.ErrorCode == kcode.NotLeaderOrFollower && p.CurrentLeader.LeaderID == next {
					named++
				}
				break
			}
		}
		if err := <-handed; err != nil {
			t.Error(err)
		}
		c.await("all replicas in sync", func() bool { return len(c.nodes[0].ctl.ISR(id)) == 3 })
	}
	if named != rounds {
		t.Errorf("the successor was named after %d of %d handovers", named, rounds)
	}
}
