package broker

import (
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/controller"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// readAsGroups has a classic group, a group of the consumer protocol and a share group each read and commit n records
// of the topic "readings", starting at first.
func (c *testCluster) readAsGroups(t *testing.T, first int64, n int) {
	t.Helper()
	clients := map[string]*kgo.Client{
		"classic": c.groupClient("classic", "readings"),
		"next":    c.groupClient("next", "readings", kgo.ServerSideBalancer()),
	}
	for name, cl := range clients {
		if got := c.committed(name); got != first && (first != 0 || got > 0) {
			t.Fatalf("group %s continues at offset %d, want %d", name, got, first)
		}
		read(t, cl, n)
		if err := cl.CommitUncommittedOffsets(testContext(t)); err != nil {
			t.Fatal(err)
		}
		cl.Close()
		if got := c.committed(name); got != first+int64(n) {
			t.Fatalf("group %s has committed offset %d, want %d", name, got, first+int64(n))
		}
	}
	cl := c.shareClient("share", "readings")
	defer cl.Close()
	if got := take(testContext(t), t, cl, n, accept); len(got) != n {
		t.Fatalf("the share group received %d records, want %d", len(got), n)
	}
}

func (c *testCluster) resetShareGroup(t *testing.T, name string, offset int64) {
	t.Helper()
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = name
	req.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: "readings", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
	}}
	if resp, err := req.RequestWith(testContext(t), c.client()); err != nil || resp.ErrorCode != kcode.None {
		t.Fatalf("reset share group %s: %+v, %v", name, resp, err)
	}
}

func TestGroupsSkipNothingAfterRecovery(t *testing.T) {
	simulated(t, testGroupsSkipNothingAfterRecovery)
}

func testGroupsSkipNothingAfterRecovery(t *testing.T) {
	c := startCluster(t, 3)
	ctl, n := c.nodes[0].ctl, c.nodes[2]
	wanted := meta.NewTopic{
		Name: "readings", Partitions: -1, ReplicationFactor: -1, Assignments: map[int32][]meta.NodeID{0: {n.id}},
	}
	if err := ctl.CreateTopics(testContext(t), []meta.NewTopic{wanted}, false)[0].Err; err != nil {
		t.Fatal(err)
	}
	c.setGroup("share", "share.auto.offset.reset", "earliest")
	c.fill("readings", 100)
	c.readAsGroups(t, 0, 100)
	if err := n.stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(n.dir); err != nil {
		t.Fatal(err)
	}
	n.replace = true
	n.start()
	shard := ctl.Image().Topic("readings").Partitions[0].Shard
	c.await("the recovery", func() bool { return ctl.RecoverShard(testContext(t), shard, false) == nil })
	c.fill("readings", 150)
	c.readAsGroups(t, 0, 150)
}

func TestGroupsSkipNothingAfterRescue(t *testing.T) { simulated(t, testGroupsSkipNothingAfterRescue) }

// The survivor has 40 records of the topic, but the groups' later offsets, which are in other shards.
func testGroupsSkipNothingAfterRescue(t *testing.T) {
	c := startCluster(t, 3)
	c.create("readings", 1, nil)
	c.fill("readings", 40)
	c.commit("classic", 100)
	c.commit("next", 100)
	c.commit("behind", 30)
	c.resetShareGroup(t, "share", 100)
	n := c.nodes[0]
	c.await("the survivor to be in sync", func() bool {
		for _, s := range n.ctl.Overview(t.Context()).Shards {
			leader, _ := c.node(int32(s.Leader)).ctl.Groups().Group(s.ID)
			if own, _ := n.ctl.Groups().Group(s.ID); own.AppliedIndex() < leader.AppliedIndex() {
				return false
			}
		}
		return true
	})
	// The survivor stops first, so that it does not learn of the others' end, as in a real loss.
	if err := n.stop(); err != nil {
		t.Fatal(err)
	}
	c.stop()
	if _, _, err := controller.Survivors(n.fs, n.dir, []meta.NodeID{2, 3}, true); err != nil {
		t.Fatal(err)
	}
	c.nodes = c.nodes[:1]
	n.start()
	c.fill("readings", 150)
	if got := c.committed("behind"); got != 30 {
		t.Errorf("an offset before the truncation became %d", got)
	}
	c.readAsGroups(t, 40, 150)

	c.resetShareGroup(t, "late", 180)
	if err := n.stop(); err != nil {
		t.Fatal(err)
	}
	n.start()
	if got := c.committed("classic"); got != 190 {
		t.Errorf("an offset that was committed after the rescue is %d after a restart, want 190", got)
	}
	if got := take(testContext(t), t, c.shareClient("late", "readings"), 10, accept); len(got) != 10 {
		t.Errorf("a share group that was reset after the rescue received %d records, want 10", len(got))
	}
}
