package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/vfs"
)

// Clients that are told a few times that there is no leader give up.
func TestAnswersWaitForAnElection(t *testing.T) { simulated(t, testAnswersWaitForAnElection) }

func testAnswersWaitForAnElection(t *testing.T) {
	c := startCluster(t, 3)
	c.create("t", 1, nil)
	ctx, last := testContext(t), c.nodes[2]
	last.broker.leaderless.wait = testTimeout
	offsets, err := last.broker.groups().ensureTopic(ctx)
	if err != nil {
		t.Fatal(err)
	}
	shards := slices.Compact([]meta.ShardID{
		last.ctl.Image().Topic("t").Partitions[0].Shard, offsets.Partitions[coordinator.PartitionOf("readers", len(offsets.Partitions))].Shard,
	})
	for _, n := range c.nodes[:2] {
		if err := n.stop(); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range shards {
		c.await("the last node to notice that it has no majority", func() bool { _, _, ok := last.ctl.LeaderOf(id); return !ok })
	}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorKey = 3, "readers"
	topics, groups := dialRaw(t, last.kafka), dialRaw(t, last.kafka)
	asked, sought := topics.send(metadataRequest(9, "t")), groups.send(find)
	c.await("both questions to wait", func() bool {
		last.broker.leaderless.mu.Lock()
		defer last.broker.leaderless.mu.Unlock()
		return len(last.broker.leaderless.mu.since) == len(shards)
	})
	c.nodes[1].start()
	p := topics.receive(metadataRequest(9, "t"), asked).(*kmsg.MetadataResponse).Topics[0].Partitions[0]
	if p.Leader < 2 || p.ErrorCode != 0 {
		t.Fatalf("the leader is %d, %s", p.Leader, errorName(p.ErrorCode))
	}
	writers := map[int32]*rawConn{2: dialRaw(t, c.node(2).kafka), 3: dialRaw(t, c.node(3).kafka)}
	c.await("a leader to serve", func() bool { // on a busy machine it may need more than reportWait, and be another one by then
		leader, _, ok := last.ctl.LeaderOf(shards[0])
		return ok && writers[int32(leader)].produce(produceRequest(9, "t", [16]byte{}, 0, sequenced(-1, -1, -1, 1))).ErrorCode != kcode.NotLeaderOrFollower
	})
	if r := groups.receive(find, sought).(*kmsg.FindCoordinatorResponse); r.NodeID < 2 || r.ErrorCode != 0 {
		t.Errorf("the coordinator is %d, %s", r.NodeID, errorName(r.ErrorCode))
	}
	c.nodes[0].start()
}

func TestAShardWithoutMajorityIsWaitedForOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderless()
		if left := l.left(7, 1, false); left != electionWait {
			t.Errorf("at first: %v", left)
		}
		time.Sleep(electionWait)
		if left := l.left(7, 1, false); left > 0 {
			t.Errorf("after the election's time: %v", left)
		}
		if left := l.left(7, 2, false); left != electionWait {
			t.Errorf("when the next leader is lost: %v", left)
		}
		if left := l.left(7, 2, true); left != reportWait {
			t.Errorf("when the next one is elected: %v", left)
		}
		l.found(7)
		if left := l.left(7, 2, false); left != electionWait {
			t.Errorf("when there was a leader meanwhile: %v", left)
		}
	})
}

// After a restart, the metadata still names the node as the leader of shards that it has not opened yet.
func TestMetadataWaitsForAShardThatIsStillOpening(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const opening = 600 * time.Millisecond
		c := startClusterWith(t, 1, func(n *testNode) { n.fs = vfs.NewFault(n.fs) })
		c.create("t", 1, nil)
		n := c.nodes[0]
		topic := n.ctl.Image().Topic("t")
		if err := n.stop(); err != nil {
			t.Fatal(err)
		}
		opened, dir := make(chan struct{}), fmt.Sprintf("shards/%d", topic.Partitions[0].Shard)
		n.fs.(*vfs.Fault).SetHook(func(op vfs.Op, name string) error {
			if op == vfs.OpOpen && strings.Contains(name, dir) {
				<-opened
			}
			return nil
		})
		n.start()
		time.AfterFunc(opening, func() { close(opened) })
		conn := dialRaw(t, n.kafka)
		p := ask[*kmsg.MetadataResponse](conn, metadataRequest(9, "t")).Topics[0].Partitions[0]
		written := conn.produce(produceRequest(9, "t", [16]byte{}, 0, sequenced(-1, -1, -1, 1)))
		if p.Leader != 1 || written.ErrorCode != 0 {
			t.Errorf("the leader is %d, and a write gives %s", p.Leader, errorName(written.ErrorCode))
		}
		<-opened
	})
}
