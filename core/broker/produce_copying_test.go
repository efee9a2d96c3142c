package broker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

func TestProduceWaitsForACopy(t *testing.T) { simulated(t, testProduceWaitsForACopy) }

// One follower copies a lost segment slowly, and the other is down.
func testProduceWaitsForACopy(t *testing.T) {
	c := startCluster(t, 3)
	c.create("t", 1, nil)
	leader := c.node(c.steady("t", 0))
	copying, down := c.node(int32(leader.id)%3+1), c.node((int32(leader.id)+1)%3+1)
	conn := dialRaw(t, leader.kafka)
	produce := func(sequence int32) kmsg.ProduceResponseTopicPartition {
		return conn.produce(produceRequest(9, "t", [16]byte{}, 0, sequenced(1<<40, 0, sequence, 1)))
	}
	throttle := func(rate string) {
		change := meta.ConfigChange{
			Type: meta.ResourceBroker, Set: map[string]string{"follower.replication.throttled.rate": rate},
		}
		c.await("the throttle", func() bool {
			return leader.ctl.AlterConfigs(testContext(t), []meta.ConfigChange{change})[0] == nil
		})
	}
	const stored = 50
	for sequence := range int32(stored) {
		if p := produce(sequence); p.ErrorCode != kcode.None {
			t.Fatalf("%+v", p)
		}
	}
	throttle("10")
	topic := leader.ctl.Image().Topic("t").ID
	c.await("the follower to have the records", func() bool {
		p, _, ok := copying.ctl.Local(topic, 0)
		return ok && p.End() == stored
	})
	if err := copying.stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(copying.dir, "t-0")); err != nil {
		t.Fatal(err)
	}
	copying.start()
	if err := down.stop(); err != nil {
		t.Fatal(err)
	}
	part, group, _ := leader.ctl.Local(topic, 0)
	c.await("writes to wait", func() bool { return group.WritesWaitFor() != nil })

	p := produce(stored)
	if p.ErrorCode != kcode.NotEnoughReplicas || !strings.Contains(*p.ErrorMessage, "copying or repairing segments") {
		t.Fatalf("the response is %+v, want NOT_ENOUGH_REPLICAS with the reason", p)
	}
	if got := conn.fetch(fetchOne(12, "t", [16]byte{}, 0, 0)); len(got.RecordBatches) == 0 || part.End() != stored {
		t.Errorf("the partition ends at %d, want %d; a fetch returns %+v", part.End(), stored, got)
	}
	throttle("100000000")
	c.await("the retry to succeed", func() bool { p = produce(stored); return p.ErrorCode == kcode.None })
	if p.BaseOffset != stored {
		t.Errorf("the retry has offset %d, want %d", p.BaseOffset, stored)
	}
}
