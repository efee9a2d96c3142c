package broker

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka/kcode"
	"sluice/core/record"
)

// TestShareFetchKeepsMaxBytes: only the first batch of a response may exceed max_bytes (KIP-74), and a partition whose
// batch did not fit comes first in the next response.
func TestShareFetchKeepsMaxBytes(t *testing.T) {
	c := startCluster(t, 1)
	c.create("jobs", 2, nil)
	c.setGroup("workers", "share.auto.offset.reset", "earliest")
	conn := dialRaw(t, c.nodes[0].kafka)
	id := conn.topicID("jobs")
	write := func(partition int32, bytes int) {
		if p := conn.produce(produceRequest(9, "jobs", id, partition, batch(record.None, strings.Repeat("x", bytes)))); p.ErrorCode != kcode.None {
			t.Fatalf("%+v", p)
		}
	}
	fetchShared(conn, id, sessionEpochInitial, func(r *kmsg.ShareFetchRequest) {
		r.MaxWaitMillis, r.Topics[0].Partitions = 0, []kmsg.ShareFetchRequestTopicPartition{{Partition: 0}, {Partition: 1}}
	})
	c.await("both partitions to be loaded", func() bool {
		return !slices.ContainsFunc(c.nodes[0].broker.shares().of("workers"), func(p *sharePartition) bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.mu.d == nil
		})
	})
	epoch := int32(0)
	expect := func(want ...string) {
		t.Helper()
		epoch++
		r := fetchShared(conn, id, epoch, func(r *kmsg.ShareFetchRequest) { r.MaxBytes, r.MaxWaitMillis = 3000, 0 })
		if got := acquired(r); !slices.Equal(got, want) {
			t.Fatalf("response %d has %q, want %q", epoch, got, want)
		}
	}
	write(0, 1000)
	write(1, 5000)
	expect("0:0-0")
	for range 3 {
		write(0, 1000)
	}
	expect("1:0-0")
	expect("0:1-1", "0:2-2")
	expect("0:3-3")
}
