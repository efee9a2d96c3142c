package broker

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// initProducer returns the code of the first InitProducerId that reaches a loaded coordinator.
func (c *testCluster) initProducer(id string, timeout time.Duration) (code int16) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, int32(timeout.Milliseconds())
	cl := c.client()
	c.await("a transaction coordinator", func() bool {
		resp, err := req.RequestWith(testContext(c.t), cl)
		if err != nil {
			return false
		}
		code = resp.ErrorCode
		return code == kcode.None || code == kcode.InvalidTransactionTimeout
	})
	return code
}

func TestProperties(t *testing.T) {
	beside(t)
	c := startClusterWith(t, 1, func(n *testNode) {
		n.properties = meta.Properties{
			"transaction.max.timeout.ms": "3600000", "offsets.retention.minutes": "43200", "delete.topic.enable": "false",
			"group.share.min.record.lock.duration.ms": "1000", "group.share.record.lock.duration.ms": "2000",
		}
	})
	b, conn := c.nodes[0].broker, dialRaw(t, c.nodes[0].kafka)
	const broker, group = kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeGroupConfig
	set := func(kind kmsg.ConfigResourceType, resource, name, value string) {
		t.Helper()
		if code, message := alterOne(conn, kind, resource, kmsg.IncrementalAlterConfigOpSet, name, value); code != 0 {
			t.Fatalf("set %s: %s", name, message)
		}
	}
	described := func(kind kmsg.ConfigResourceType, resource, name, want string) {
		t.Helper()
		e := byName(t, describe(conn, 4, kind, resource))[name]
		if got := fmt.Sprint(*e.Value, " ", e.Source); got != want {
			t.Errorf("%s is described as %s, want %s", name, got, want)
		}
	}

	described(broker, "1", "transaction.max.timeout.ms", "3600000 STATIC_BROKER_CONFIG")
	if code := c.initProducer("flink", time.Hour); code != kcode.None {
		t.Errorf("a timeout of one hour: %s", errorName(code))
	}
	if code := c.initProducer("flink", 2*time.Hour); code != kcode.InvalidTransactionTimeout {
		t.Errorf("a timeout of two hours: %s", errorName(code))
	}
	set(broker, "", "transaction.max.timeout.ms", "7200000")
	described(broker, "1", "transaction.max.timeout.ms", "7200000 DYNAMIC_DEFAULT_BROKER_CONFIG")
	c.await("the new limit", func() bool { return c.initProducer("flink", 2*time.Hour) == kcode.None })

	set(broker, "", "transactional.id.expiration.ms", "60000")
	if got := b.transactionConfig().Expiration; got != time.Minute {
		t.Errorf("transactional ids expire after %s, want 1m", got)
	}

	if got := b.offsetRetention(); got != 30*24*time.Hour {
		t.Errorf("offsets are kept for %s, want 30 days", got)
	}
	set(broker, "", "offsets.retention.minutes", "60")
	if got := b.offsetRetention(); got != time.Hour {
		t.Errorf("offsets are kept for %s, want 1h", got)
	}

	const lock = "share.record.lock.duration.ms"
	described(group, "g", lock, "2000 STATIC_BROKER_CONFIG")
	set(group, "g", lock, "1000")
	if got := b.shareSettings("g").Lock; got != time.Second {
		t.Errorf("records are locked for %s, want 1s", got)
	}

	c.create("kept", 1, nil)
	if r, _ := c.admin().DeleteTopic(testContext(t), "kept"); r.ErrMessage != "Topic deletion is disabled." {
		t.Errorf("delete a topic: %+v", r)
	}
}

// TestOffsetsOfADeletedTopic runs within the minute in which a new coordinator keeps offsets of unknown topics.
func TestOffsetsOfADeletedTopic(t *testing.T) {
	beside(t)
	c := startCluster(t, 1)
	c.create("gone", 1, nil)
	var offsets kadm.Offsets
	offsets.AddOffset("gone", 0, 7, -1)
	c.eventually(func(ctx context.Context, adm *kadm.Client) error { return adm.CommitAllOffsets(ctx, "g", offsets) })
	if _, err := c.admin().DeleteTopic(testContext(t), "gone"); err != nil {
		t.Fatal(err)
	}
	conn := dialRaw(t, c.nodes[0].kafka)
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: "g"}
	if all := ask[*kmsg.OffsetFetchResponse](conn, req); all.ErrorCode != kcode.None || len(all.Topics) != 0 {
		t.Errorf("all offsets: %+v, want none", all)
	}
	req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "gone", Partitions: []int32{0}}}
	if got := ask[*kmsg.OffsetFetchResponse](conn, req).Topics[0].Partitions[0].Offset; got != -1 {
		t.Errorf("the offset is %d, want -1", got)
	}
}

func TestOffsetsAreReplicatedWhateverTheTopicDefault(t *testing.T) {
	simulated(t, testOffsetsAreReplicatedWhateverTheTopicDefault)
}

func testOffsetsAreReplicatedWhateverTheTopicDefault(t *testing.T) {
	c := startClusterWith(t, 3, func(n *testNode) { n.defaults.ReplicationFactor = 1 })
	c.awaitCoordinator("g")
	c.known(meta.OffsetsTopic)
	if got := c.nodes[0].ctl.Image().Topic(meta.OffsetsTopic).ReplicationFactor; got != 3 {
		t.Errorf("%s has %d replicas, want 3", meta.OffsetsTopic, got)
	}
}
