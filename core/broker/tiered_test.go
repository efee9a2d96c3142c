package broker

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/internal/tier"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/objstore"
	"sluice/core/record"
	"sluice/core/replica"
	"sluice/core/vfs"
)

// useBucket gives a node a store in the directory /bucket.
func (n *testNode) useBucket(bucket vfs.FS) {
	var err error
	if n.store, err = objstore.Open(bucket, "/bucket", nil); err != nil {
		n.t.Fatal(err)
	}
}

// setClock advances simulated time, which begins in 2000. A node uploads nothing while its clock has not been set.
func setClock() { time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) }

// tieredCluster starts nodes that share a bucket, and creates the topic "t" with small segments.
func tieredCluster(t *testing.T, nodes int, settings ...string) (*proof, *vfs.Fault) {
	setClock()
	bucket := vfs.NewFault(vfs.NewMem())
	c := startClusterWith(t, nodes, func(n *testNode) { n.retention = time.Second; n.useBucket(bucket) })
	return c.tiered(t, "t", settings...), bucket
}

func (c *testCluster) tiered(t *testing.T, topic string, settings ...string) *proof {
	p := &proof{T: t, c: c, topic: topic}
	p.create(append(settings, "internal.segment.bytes=1024", "remote.storage.enable=true")...)
	p.conn = dialRaw(t, c.node(c.steady(topic, 0)).kafka)
	return p
}

// uploaded waits until all closed segments of a fill are in the store.
func (p *proof) uploaded() {
	p.Helper()
	p.await("the uploads", func() bool { return p.part().Tiered().End() >= p.part().End()-2 })
}

func (p *proof) trimmed() {
	p.Helper()
	p.await("the trim", func() bool { return p.part().LocalStart() >= p.part().End()-2 })
}

func (p *proof) offset(timestamp int64) int64 {
	return listOffset(p.conn, 11, p.topic, timestamp, 0).Offset
}

func objectsIn(t *testing.T, n *testNode, dir string) (count int) {
	for _, err := range n.store.Files(t.Context(), dir) {
		if count++; err != nil {
			t.Fatal(err)
		}
	}
	return count
}

func init() {
	tiered := func(p *proof) {
		p.create("internal.segment.bytes=1024", "remote.storage.enable=true")
		p.Cleanup(func() { // a later proof makes compaction the default
			if _, err := p.c.admin().DeleteTopic(testContext(p.c.t), p.topic); err != nil {
				p.Error(err)
			}
		})
		p.fill("k")
		p.uploaded()
		p.unchanged("the local start", p.part().LocalStart)
	}
	topicProofs["remote.storage.enable"] = tiered
	for _, name := range []string{"local.retention.ms", "local.retention.bytes"} {
		topicProofs[name] = func(p *proof) {
			tiered(p)
			p.alter(name, "1")
			p.trimmed()
			p.unchanged("the start", p.part().Start)
		}
	}
	for _, name := range []string{"remote.log.copy.disable", "remote.log.delete.on.disable"} {
		topicProofs[name] = provenBy("tiered_test.go", "TestTieringIsTurnedOff", name)
	}
}

// Everything that a client can see of the log is compared before and after its segments leave the disk.
func TestTieredLogLooksTheSame(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, _ := tieredCluster(t, 1)
		a, b := p.c.transactional("a"), p.c.transactional("b")
		var committed []string
		for i := range 24 { // the transactions overlap, and span segments
			if err := a.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			value := ""
			for len(value) < 600 { // the client compresses
				value += rand.Text()
			}
			writeWithin(t, a, "t", "a"+value, 0)
			transact(t, b, "t", "b"+value, i%2 == 0, 0)
			p.send(timed(time.Now().UnixMilli()+int64(i%5-2)*1000), kcode.None)
			if err := a.EndTransaction(testContext(t), i%3 == 0); err != nil {
				t.Fatal(err)
			}
			for prefix, commit := range map[string]bool{"a": i%3 == 0, "b": i%2 == 0} {
				if commit {
					committed = append(committed, prefix+value+" 1")
				}
			}
			committed = append(committed, "v 1")
			time.Sleep(100 * time.Millisecond)
		}
		p.c.await("the markers", func() bool { return p.part().End() == 24*5 })
		p.send(timed(1), kcode.None)
		committed = append(committed, "v 1")
		now := time.Now().UnixMilli()
		look := func() (seen []any) {
			for offset := range p.part().End() {
				req := fetchOne(12, "t", [16]byte{}, 0, offset)
				req.IsolationLevel, req.Topics[0].Partitions[0].PartitionMaxBytes = int8(offset%2), int32(offset%3*400)
				next, err := p.part().NextReadable(offset)
				seen = append(seen, p.conn.fetch(req), listOffset(p.conn, 11, "t", now-50*offset+2000, 0), next, err)
			}
			return append(seen, listOffset(p.conn, 11, "t", timestampMax, 0), p.offset(timestampEarliest))
		}
		want := look()
		p.alter("local.retention.bytes", "0")
		p.await("pages", func() bool { return p.part().LocalStart() > 110 && p.part().Tiered().Extents[0].Depth > 0 })
		look() // NextReadable does not wait for downloads
		for i, got := range look() {
			if !reflect.DeepEqual(got, want[i]) {
				t.Fatalf("at offset %d:\n got %+v\nwant %+v", i/4, got, want[i])
			}
		}
		local := p.part().LocalStart()
		offsets := []int64{p.offset(-4), p.offset(-5), p.offset(-6)}
		if !slices.Equal(offsets, []int64{local, local - 1, local}) {
			t.Errorf("the earliest local, the latest tiered and the earliest pending offset are %v", offsets)
		}

		if err := p.c.nodes[0].stop(); err != nil { // which empties the cache, and takes a checkpoint
			t.Fatal(err)
		}
		p.c.nodes[0].start()
		p.c.setGroup("g", "share.auto.offset.reset", "earliest")
		p.c.setGroup("g", "share.isolation.level", "read_committed")
		slices.Sort(committed)
		got := take(testContext(t), t, p.c.shareClient("g", "t"), len(committed), accept)
		if !slices.Equal(got, committed) {
			t.Errorf("a share group gets %d records that differ from the %d committed ones", len(got), len(committed))
		}
	})
}

func TestOpenTransactionHoldsUploadsBack(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, _ := tieredCluster(t, 1, "segment.ms=5000", "local.retention.ms=1")
		producer := p.c.transactional("a")
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		writeWithin(t, producer, "t", "open", 0)
		p.fill("k")
		time.Sleep(10 * time.Second)
		if age := p.c.sum("sluice_tier_oldest_pending_seconds"); p.offset(timestampLatestTiered) != -1 || age < 8 {
			t.Errorf("uploaded up to %d; the oldest segment has waited for %d s", p.offset(timestampLatestTiered), age)
		}
		if err := producer.EndTransaction(testContext(t), kgo.TryAbort); err != nil {
			t.Fatal(err)
		}
		p.await("the idle segment to leave the disk too", func() bool { return p.part().LocalStart() == 12 })
		p.fill("k")
		if got := p.c.readCommitted("t", 20); slices.Contains(got, "0:open") {
			t.Error("the aborted record was read")
		}
	})
}

func TestHungStoreDelaysOnlyOldReads(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, bucket := tieredCluster(t, 1, "local.retention.bytes=0")
		other := p.c.tiered(t, "other")
		p.fill("k")
		p.trimmed()
		hung, local := make(chan struct{}), p.part().LocalStart()
		bucket.SetHook(func(vfs.Op, string) error { <-hung; return nil })
		began := time.Now()
		p.fill("k")
		other.fill("k")
		req := fetchOne(12, "t", [16]byte{}, 0, 0)
		req.MaxWaitMillis, req.Topics = 60_000, append(req.Topics, fetchOne(12, "other", [16]byte{}, 0, 0).Topics...)
		resp := ask[*kmsg.FetchResponse](p.conn, req)
		if old := resp.Topics[0].Partitions[0]; old.ErrorCode != 0 || len(old.RecordBatches) > 0 ||
			len(resp.Topics[1].Partitions[0].RecordBatches) == 0 || time.Since(began) > time.Second {
			t.Errorf("after %v: %+v", time.Since(began), resp)
		}
		if got := p.conn.fetch(fetchOne(12, "t", [16]byte{}, 0, 0)); got.ErrorCode != kcode.OffsetNotAvailable {
			t.Errorf("a fetch that does not wait: %+v", got)
		}
		p.await("the failure to be shown", func() bool {
			return p.c.sum("sluice_tier_failing_partitions") == 2 && p.c.sum("sluice_tier_store_failing") == 1
		})
		if p.part().LocalStart() != local {
			t.Error("segments were trimmed")
		}
		close(hung)
		p.trimmed()
		p.c.readCommitted("t", 20)
	})
}

func TestLostObjectIsShownWhileItBlocksAConsumer(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, bucket := tieredCluster(t, 1, "local.retention.bytes=0")
		p.fill("k")
		p.trimmed()
		bucket.SetHook(func(_ vfs.Op, path string) error {
			if strings.Contains(path, "-00000000000000000000-") { // the object that begins at offset 0
				return os.ErrNotExist
			}
			return nil
		})
		if got := p.conn.fetch(fetchOne(12, "t", [16]byte{}, 0, 0)); got.ErrorCode != kcode.StorageError {
			t.Fatalf("a fetch from the lost object: %+v", got)
		}
		shown := func() *replica.TieringOverview { return p.c.nodes[0].ctl.Overview(testContext(t)).Nodes[0].Tiering }
		if got := shown(); got.Failing != 1 || !strings.HasPrefix(got.Problem, "t-0: ") ||
			!strings.Contains(got.Problem, "is missing") {
			t.Errorf("the overview has %+v", got)
		}
		bucket.SetHook(nil)
		p.c.readCommitted("t", 10)
		p.await("the problem to end", func() bool { return shown().Failing == 0 })
	})
}

func TestRetentionCoversBothTiers(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, bucket := tieredCluster(t, 1, "local.retention.bytes=0")
		p.fill("k")
		p.trimmed()
		time.Sleep(5 * time.Second)
		p.unchanged("the start", p.part().Start)
		bucket.SetHook(func(vfs.Op, string) error { return syscall.EIO })
		p.alter("retention.bytes", strconv.Itoa(5*len(p.fetch(9))))
		p.await("retention without the store", func() bool { return p.part().Start() == 4 })
		if got := p.conn.fetch(fetchOne(12, "t", [16]byte{}, 0, 3)); got.ErrorCode != kcode.OffsetOutOfRange {
			t.Errorf("below the start: %+v", got)
		}
		bucket.SetHook(nil)
		node := p.c.nodes[0]
		p.await("the expired objects to be deleted", func() bool { return objectsIn(t, node, "segments") == 2 })
		p.c.readCommitted("t", 6)

		if _, err := p.c.admin().DeleteTopic(testContext(t), "t"); err != nil {
			t.Fatal(err)
		}
		p.await("the purge", func() bool { return len(slices.Collect(node.ctl.Image().Purges())) == 0 })
		if n := objectsIn(t, node, "segments") + objectsIn(t, node, "partitions"); n > 0 {
			t.Errorf("%d objects are left", n)
		}
	})
}

func TestTieringIsTurnedOff(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, _ := tieredCluster(t, 1, "local.retention.bytes=0")
		p.fill("k")
		p.trimmed()
		rejected := func(name, value, why string) {
			t.Helper()
			p.refused(kmsg.ConfigResourceTypeTopic, "t", name, value, kcode.InvalidConfig, why)
		}
		rejected("remote.storage.enable", "false", "remote.log.copy.disable=true")
		rejected("remote.log.copy.disable", "true", "local.retention.bytes (0) must be -2")
		rejected("cleanup.policy", "compact,delete", "does not support compacted topics")
		rejected("local.retention.ms", "-1", "must not exceed retention.ms")
		p.refused(kmsg.ConfigResourceTypeBroker, "", "log.cleanup.policy", "compact", kcode.InvalidConfig, "such as t:")

		p.alter("local.retention.bytes", "-2")
		p.alter("remote.log.copy.disable", "true")
		p.fill("k")
		if time.Sleep(10 * time.Second); p.offset(timestampLatestTiered) != 7 {
			t.Errorf("uploaded up to %d", p.offset(timestampLatestTiered))
		}
		p.c.readCommitted("t", 20)

		p.alter("remote.log.delete.on.disable", "true")
		p.alter("remote.storage.enable", "false")
		p.await("the end of tiering", func() bool { return p.part().Tiered() == nil })
		if n := objectsIn(t, p.c.nodes[0], "segments"); n > 0 || p.offset(timestampEarliest) != 8 {
			t.Errorf("%d objects are left, and the log starts at %d", n, p.offset(timestampEarliest))
		}
		p.c.readCommitted("t", 12)
	})
}

func TestTieringNeedsAStoreAndAFinalizedUpgrade(t *testing.T) {
	for why, change := range map[string]func(*testNode){
		"set tiering.location":    func(*testNode) {},
		"sluice cluster finalize": func(n *testNode) { n.level = meta.LevelTiering - 1; n.useBucket(vfs.NewMem()) },
	} {
		simulated(t, func(t *testing.T) {
			c := startClusterWith(t, 1, change)
			p := &proof{T: t, c: c, topic: "t", conn: dialRaw(t, c.nodes[0].kafka)}
			p.create("remote.storage.enable=false", "local.retention.ms=-2")
			p.refused(kmsg.ConfigResourceTypeTopic, "t", "remote.storage.enable", "true", kcode.InvalidConfig, why)
			p.refused(kmsg.ConfigResourceTypeBroker, "", "log.local.retention.ms", "1", kcode.InvalidConfig, why)
			tiered := map[string]*string{"remote.storage.enable": new("true")}
			r, _ := c.admin().CreateTopic(testContext(t), 1, 1, tiered, "u")
			if !strings.Contains(r.ErrMessage, why) {
				t.Errorf("create a tiered topic: %+v", r)
			}
		})
	}
}

func TestNodesThatDoNotShareAStoreTrimNothing(t *testing.T) {
	simulated(t, func(t *testing.T) {
		setClock()
		c := startClusterWith(t, 3, func(n *testNode) { n.useBucket(vfs.NewMem()) })
		p := c.tiered(t, "t", "local.retention.bytes=0")
		p.fill("k")
		p.await("the problem to be shown", func() bool {
			nodes := c.nodes[0].ctl.Overview(testContext(t)).Nodes
			return slices.ContainsFunc(nodes, func(n replica.NodeOverview) bool {
				return n.Tiering != nil && strings.Contains(n.Tiering.Problem, "do not share a store")
			})
		})
		p.unchanged("the local start", p.part().LocalStart)
	})
}

func TestMovedReplicaCopiesOnlyTheLocalPart(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, _ := tieredCluster(t, 3, "local.retention.bytes=0")
		p.fill("k")
		p.trimmed()
		for _, to := range []int32{1, 3} {
			if err := p.c.reassign("t", 0, to); err != nil {
				t.Fatal(err)
			}
			p.c.moved("t", 0, to)
		}
		p.conn = dialRaw(t, p.c.node(3).kafka)
		if got, moved := p.c.readCommitted("t", 10), p.offset(timestampEarliestLocal); len(got) != 10 || moved != 8 {
			t.Errorf("%d records, of which those from %d are local", len(got), moved)
		}
		p.fill("k")
		p.await("the new leader to continue", func() bool { return p.offset(timestampEarliestLocal) == 18 })
	})
}

func TestStoreRepairsWhatNoReplicaHas(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, _ := tieredCluster(t, 1)
		p.fill("k")
		p.uploaded()
		node, want := p.c.nodes[0], []record.Batch{p.fetch(0), p.fetch(2)}
		files := closedSegments(node, "t-0")
		_, group, _ := node.ctl.Local(p.part().Key().Topic, 0)
		for _, err := range []error{group.Checkpoint(testContext(t)), node.stop(), os.Remove(files[0])} {
			if err != nil {
				t.Fatal(err)
			}
		}
		flipBit(t, files[1], 100)
		node.start()
		p.conn = dialRaw(t, node.kafka)
		for i, batch := range want {
			p.await("the segment to be back", func() bool {
				return bytes.HasPrefix(p.conn.fetch(fetchOne(12, "t", [16]byte{}, 0, int64(2*i))).RecordBatches, batch)
			})
		}
	})
}

func TestTieringRatesAreLimited(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, _ := tieredCluster(t, 1, "local.retention.bytes=0")
		for _, step := range []struct {
			setting string
			do      func()
		}{
			{"remote.log.manager.copy.max.bytes.per.second", func() { p.fill("k"); p.trimmed() }},
			{"remote.log.manager.fetch.max.bytes.per.second", func() { p.c.readCommitted("t", 10) }},
		} {
			p.must(kmsg.ConfigResourceTypeBroker, "", step.setting, "200")
			began := time.Now()
			if step.do(); time.Since(began) < 14*time.Second {
				t.Errorf("with %s=200, four segments of 1 kB take %v", step.setting, time.Since(began))
			}
		}
	})
}

func (p *proof) tiering() (all []*replica.TieringOverview) {
	for _, n := range p.c.nodes[0].ctl.Overview(testContext(p.T)).Nodes {
		if n.Tiering != nil {
			all = append(all, n.Tiering)
		}
	}
	return all
}

// A copy has the id of the original.
func TestNodeWithTheOldCopyOfAStoreTrimsNothing(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, _ := tieredCluster(t, 3, "local.retention.bytes=0")
		p.fill("k")
		p.trimmed()
		late, copied := p.c.node(p.c.steady("t", 0)), vfs.NewMem()
		to, err := objstore.Open(copied, "/bucket", nil)
		if err != nil {
			t.Fatal(err)
		}
		for o, err := range late.store.Files(t.Context(), "") {
			data, _, _ := late.store.Load(t.Context(), o.Name) // a probe may be gone
			_, failed := to.Upload(t.Context(), o.Name, bytes.NewReader(data))
			if err := errors.Join(err, failed); err != nil {
				t.Fatal(err)
			}
		}
		relocate := func(n *testNode) {
			if err := n.stop(); err != nil {
				t.Fatal(err)
			}
			n.useBucket(copied)
			n.start()
			p.c.steady("t", 0)
		}
		for _, n := range p.c.nodes {
			if n != late {
				relocate(n)
			}
		}
		p.conn = dialRaw(t, p.c.node(p.c.steady("t", 0)).kafka)
		before := p.part().LocalStart()
		p.fill("k")
		p.await("every node to show the problem", func() bool {
			all := p.tiering()
			return len(all) == 3 && !slices.ContainsFunc(all, func(o *replica.TieringOverview) bool {
				return !strings.Contains(o.Problem, "do not share a store")
			})
		})
		time.Sleep(time.Minute)
		if p.part().LocalStart() != before {
			t.Fatalf("the local start went from %d to %d", before, p.part().LocalStart())
		}
		relocate(late)
		p.trimmed()
		p.c.readCommitted("t", 20)
	})
}

func TestEmptiedStoreIsRefilledFromTheDisks(t *testing.T) {
	for _, level := range []meta.Level{meta.LevelTiering, meta.LevelTierRepair} {
		simulated(t, func(t *testing.T) {
			setClock()
			bucket := vfs.NewMem()
			c := startClusterWith(t, 1, func(n *testNode) {
				n.level, n.retention = level, time.Second
				n.useBucket(bucket)
			})
			p, store := c.tiered(t, "t"), c.nodes[0].store
			p.fill("k")
			p.uploaded()
			for o, err := range store.Files(t.Context(), "") {
				if err := errors.Join(err, store.Remove(t.Context(), o.Name)); err != nil {
					t.Fatal(err)
				}
			}
			p.await("the uploads", func() bool { return c.sum("sluice_tier_healed_segments_total") == 4 })
			p.alter("local.retention.bytes", "0")
			p.trimmed()
			c.readCommitted("t", 10)
		})
	}
}

// Arrivals are known up to 30 seconds late, so records that are not uploaded can be older than the last object's time.
func TestStoreIsCompleteUntilBeforeTheFirstRecordThatItLacks(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, _ := tieredCluster(t, 1)
		created := time.Now()
		time.Sleep(40 * time.Second)
		p.fill("k")
		filled := time.Now()
		p.uploaded()
		time.Sleep(time.Minute)
		found, err := tier.New(tier.Options{Objects: p.c.nodes[0].store}).Find(t.Context(), tier.Query{})
		if err != nil {
			t.Fatal(err)
		}
		l := found.Topics[0].Logs[0]
		if l.End == p.part().End() || l.Complete.After(filled) || l.Complete.Before(created.Add(-time.Minute)) {
			t.Errorf("offsets below %d are complete until %v; the others arrived by %v", l.End, l.Complete, filled)
		}
	})
}
