package broker

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/record"
)

// TestFilesLostOnEveryReplica: somebody has taken two partitions' directories away from all nodes. The other partitions of their shard are served. One of the two
// comes back with its directory, and the other one when its records are deleted.
func TestFilesLostOnEveryReplica(t *testing.T) { simulated(t, testFilesLostOnEveryReplica) }

func testFilesLostOnEveryReplica(t *testing.T) {
	c := startCluster(t, 3)
	topics := []string{"healthy", "restored", "abandoned"}
	for _, topic := range topics {
		wanted := meta.NewTopic{Name: topic, Partitions: -1, ReplicationFactor: -1, Assignments: map[int32][]meta.NodeID{0: {1, 2, 3}}}
		if err := c.nodes[0].ctl.CreateTopics(testContext(t), []meta.NewTopic{wanted}, false)[0].Err; err != nil {
			t.Fatalf("create %s: %v", topic, err)
		}
		c.known(topic)
		if image := c.nodes[0].ctl.Image(); image.Topic(topic).Partitions[0].Shard != image.Topic(topics[0]).Partitions[0].Shard {
			t.Fatalf("%s is in another shard", topic)
		}
	}
	// answers asks every node until one gives the answer that is wanted.
	answers := func(what string, ask func(*rawConn) bool) {
		t.Helper()
		c.await(what, func() bool {
			for _, n := range c.nodes {
				conn := dialRaw(t, n.kafka)
				ok := ask(conn)
				conn.nc.Close()
				if ok {
					return true
				}
			}
			return false
		})
	}
	takes := func(topic string) {
		t.Helper()
		answers(topic+" to take a record", func(conn *rawConn) bool {
			return conn.produce(produceRequest(9, topic, [16]byte{}, 0, batch(record.None, "k"))).ErrorCode == kcode.None
		})
	}
	serves := func(topic string, offset int64) {
		t.Helper()
		answers(topic+" to be read", func(conn *rawConn) bool {
			return len(conn.fetch(fetchOne(12, topic, [16]byte{}, 0, offset)).RecordBatches) > 0
		})
	}
	for _, topic := range topics {
		takes(topic)
		for _, n := range c.nodes {
			c.await(topic+" on every node", func() bool {
				p, _, ok := n.ctl.Local(n.ctl.Image().Topic(topic).ID, 0)
				return ok && p.End() > 0
			})
		}
	}
	c.stop()
	away := t.TempDir()
	if err := os.Rename(filepath.Join(c.nodes[1].dir, "restored-0"), filepath.Join(away, "restored-0")); err != nil {
		t.Fatal(err)
	}
	var starting sync.WaitGroup
	for _, n := range c.nodes {
		for _, topic := range topics[1:] {
			if err := os.RemoveAll(filepath.Join(n.dir, topic+"-0")); err != nil {
				t.Fatal(err)
			}
		}
		starting.Go(n.start)
	}
	starting.Wait()

	takes("healthy")
	serves("healthy", 0)
	for _, topic := range topics[1:] {
		answers(topic+" to refuse a record that could not be read", func(conn *rawConn) bool {
			p := conn.produce(produceRequest(9, topic, [16]byte{}, 0, batch(record.None, "k")))
			if p.ErrorCode == kcode.None {
				t.Fatalf("%s took a record into a file that is lost", topic)
			}
			return p.ErrorCode == kcode.StorageError && strings.Contains(*p.ErrorMessage, "partition 0 of topic "+topic)
		})
	}

	var end kadm.Offsets
	end.AddOffset("abandoned", 0, -1, -1)
	deleted, err := c.admin().DeleteRecords(testContext(t), end)
	if err != nil || deleted.Error() != nil {
		t.Fatalf("delete records: %v, %v", deleted, err)
	}
	takes("abandoned")
	serves("abandoned", deleted["abandoned"][0].LowWatermark)

	n := c.nodes[1]
	if err := errors.Join(n.stop(), os.RemoveAll(filepath.Join(n.dir, "restored-0")), os.Rename(filepath.Join(away, "restored-0"), filepath.Join(n.dir, "restored-0"))); err != nil {
		t.Fatal(err)
	}
	n.start()
	takes("restored")
	serves("restored", 0)
	for _, n := range c.nodes {
		c.await("every replica to be whole", func() bool {
			return !slices.ContainsFunc(n.ctl.Sets(), func(s *partition.Set) bool { return !s.Whole() })
		})
	}
}
