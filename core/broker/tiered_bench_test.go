package broker

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"sluice/core/objstore"
	"sluice/core/objstore/objstoretest"
	"sluice/core/partition"
	"sluice/core/vfs"
)

const (
	benchSegmentBytes = 16 << 20
	benchTopicBytes   = 10 * benchSegmentBytes
	benchRecordBytes  = 1 << 10
	benchTurns        = 3
)

// tieringBench is three nodes in this process, with SeaweedFS on the same machine.
type tieringBench struct {
	*testing.B
	c     *testCluster
	store *objstore.Store
	open  func() *objstore.Store
}

// BenchmarkTieringRates logs ratios, which depend on the spare CPU time of the machine, and counts, which do not.
func BenchmarkTieringRates(b *testing.B) {
	x := startTieringBench(b)
	x.produce()
	x.replay()
}

func BenchmarkTieringNewNode(b *testing.B) { startTieringBench(b).addNodes() }

func startTieringBench(b *testing.B) *tieringBench {
	location, env := objstoretest.SeaweedFS(b)
	x := &tieringBench{B: b}
	x.open = func() *objstore.Store {
		store, err := objstore.Open(vfs.OS, location, func(name string) string { return env[name] })
		x.check(err)
		return store
	}
	x.store, x.c = x.open(), startClusterWith(b, 3, func(n *testNode) { n.store = x.open() })
	return x
}

func (x *tieringBench) check(err error) {
	x.Helper()
	if err != nil {
		x.Fatal(err)
	}
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// fill creates a topic, and returns the rate in MB/s at which it was written. It then waits for the uploads.
func (x *tieringBench) fill(topic string, tiered bool, bytes int) float64 {
	configs := map[string]string{"segment.bytes": strconv.Itoa(benchSegmentBytes)}
	if tiered {
		configs["remote.storage.enable"], configs["local.retention.bytes"] = "true", "0"
	}
	x.c.create(topic, 1, configs)
	leader := x.c.node(x.c.steady(topic, 0))
	client := x.c.client(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	values := make([]byte, 4<<20)
	_, _ = rand.Read(values)
	var failed atomic.Int64
	began := time.Now()
	for at := 0; at < bytes; at += benchRecordBytes {
		client.Produce(x.Context(), kgo.SliceRecord(values[at%len(values):][:benchRecordBytes]),
			func(_ *kgo.Record, err error) {
				if err != nil {
					failed.Add(1)
				}
			})
	}
	if x.check(client.Flush(x.Context())); failed.Load() > 0 {
		x.Fatalf("%d records were rejected", failed.Load())
	}
	rate := float64(bytes) / 1e6 / time.Since(began).Seconds()
	p, _, _ := leader.ctl.Local(leader.ctl.Image().Topic(topic).ID, 0)
	x.c.await("the uploads", func() bool { return !tiered || p.Bytes() <= benchSegmentBytes })
	return rate
}

func (x *tieringBench) produce() {
	var plain, tiered []float64
	for turn := range benchTurns {
		plain = append(plain, x.fill(fmt.Sprint("plain", turn), false, benchTopicBytes))
		tiered = append(tiered, x.fill(fmt.Sprint("tiered", turn), true, benchTopicBytes))
	}
	segments, uploaded := x.c.sum("sluice_tier_uploaded_segments_total"), x.c.sum("sluice_tier_uploaded_bytes_total")
	x.Logf("produce: ratio %.2f (tiered %.0f, plain %.0f MB/s); %d segments, %.1f operations for each, "+
		"%.2f bytes read back for each byte uploaded", median(tiered)/median(plain), tiered, plain, segments,
		float64(x.c.sum("sluice_tier_requests_total"))/float64(segments),
		float64(x.c.sum("sluice_tier_downloaded_bytes_total"))/float64(uploaded))
}

// replay reads each topic once, so that nothing comes from the cache.
func (x *tieringBench) replay() {
	var direct, replayed []float64
	requests, downloaded := -x.c.sum("sluice_tier_requests_total"), -x.c.sum("sluice_tier_downloaded_bytes_total")
	stored := 0
	for turn := range benchTurns {
		topic := fmt.Sprint("tiered", turn)
		began := time.Now()
		bytes := x.download(topic)
		direct, stored = append(direct, float64(bytes)/1e6/time.Since(began).Seconds()), stored+bytes
		client := x.c.client(kgo.ConsumeTopics(topic))
		began = time.Now()
		for n := 0; n < benchTopicBytes/benchRecordBytes; {
			fetches := client.PollFetches(testContext(x))
			x.check(fetches.Err())
			n += fetches.NumRecords()
		}
		replayed = append(replayed, benchTopicBytes/1e6/time.Since(began).Seconds())
	}
	x.Logf("replay: ratio %.2f (consumer %.0f, direct download %.0f MB/s); %d operations for %d MiB, "+
		"%.2f bytes downloaded for each byte stored", median(replayed)/median(direct), replayed, direct,
		requests+x.c.sum("sluice_tier_requests_total"), stored>>20,
		float64(downloaded+x.c.sum("sluice_tier_downloaded_bytes_total"))/float64(stored))
}

// download reads the objects of a topic whole, four at a time, and returns their size.
func (x *tieringBench) download(topic string) (bytes int) {
	image := x.c.nodes[0].ctl.Image()
	id := image.Topic(topic).ID
	var all errgroup.Group
	all.SetLimit(4)
	for o, err := range x.store.Files(x.Context(), fmt.Sprintf("segments/%s/%x", image.ClusterID(), id[:])) {
		x.check(err)
		bytes += int(o.Size)
		all.Go(func() error {
			_, err := x.store.ReadAt(x.Context(), o.Name, make([]byte, o.Size), 0)
			return err
		})
	}
	x.check(all.Wait())
	return bytes
}

// addNodes starts two empty nodes in turn, and moves a partition to each. The second has ten times the tiered data.
func (x *tieringBench) addNodes() {
	const localBytes = benchSegmentBytes / 2
	x.fill("small", true, benchSegmentBytes+localBytes)
	x.fill("large", true, benchTopicBytes+localBytes)
	for _, topic := range []string{"small", "large"} {
		first := x.c.nodes[0]
		node := &testNode{t: x.B, id: x.c.nodes[len(x.c.nodes)-1].id + 1, dir: filepath.Join(x.TempDir(), "node"),
			kafka: "127.0.0.1:0", internal: "127.0.0.1:0", join: []string{first.internal}, fs: vfs.OS, store: x.open()}
		x.c.nodes = append(x.c.nodes, node)
		began, to := time.Now(), []int32{1, 2, int32(node.id)}
		node.start()
		x.c.await("the move to begin", func() bool { return x.c.reassign(topic, 0, to...) == nil })
		var p *partition.Partition
		x.c.await("the copy", func() (ok bool) {
			p, _, ok = node.ctl.Local(first.ctl.Image().Topic(topic).ID, 0)
			return ok && p.Bytes() >= localBytes
		})
		x.c.moved(topic, 0, to...)
		took := time.Since(began)
		x.Logf("add a node: %v with %d MiB tiered; %.1f MiB copied", took.Round(10*time.Millisecond),
			p.Tiered().Bytes()>>20, float64(p.Bytes())/(1<<20))
	}
}
