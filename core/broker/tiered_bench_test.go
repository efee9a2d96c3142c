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
	benchTurns        = 5
	// benchDownloads at a time measure the server's own rate. One alone would leave it idle at times.
	benchDownloads = 4
)

// tieringBench is three nodes in this process, with SeaweedFS on the same machine.
type tieringBench struct {
	*testing.B
	c     *testCluster
	store *objstore.Store
	open  func() *objstore.Store
}

// The benchmarks log ratios, which depend on the spare CPU time of the machine, and counts, which do not.
func BenchmarkTieringProduce(b *testing.B) { startTieringBench(b).produce() }
func BenchmarkTieringReplay(b *testing.B)  { startTieringBench(b).replay() }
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

// fill creates a topic, writes to it, and waits for the uploads. It returns the rate of the writes in MB/s, and the
// share of the bytes that was uploaded during them.
func (x *tieringBench) fill(topic string, tiered bool, bytes int) (rate, uploaded float64) {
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
	began, before := time.Now(), x.c.sum("sluice_tier_uploaded_bytes_total")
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
	rate = float64(bytes) / 1e6 / time.Since(began).Seconds()
	uploaded = float64(x.c.sum("sluice_tier_uploaded_bytes_total")-before) / float64(bytes)
	p, _, _ := leader.ctl.Local(leader.ctl.Image().Topic(topic).ID, 0)
	x.c.await("the uploads", func() bool { return !tiered || p.Bytes() <= benchSegmentBytes })
	return rate, uploaded
}

// produce takes long turns, because a short one would end before its uploads compete with it.
func (x *tieringBench) produce() {
	rates, uploaded := map[bool][]float64{}, map[bool][]float64{}
	for turn, tiered := range []bool{false, true, true, false, false, true} {
		rate, share := x.fill(fmt.Sprint("topic", turn), tiered, 3*benchTopicBytes)
		rates[tiered], uploaded[tiered] = append(rates[tiered], rate), append(uploaded[tiered], share)
	}
	x.Logf("produce: ratio %.2f (tiered %.0f, plain %.0f MB/s), with %.2f of the bytes uploaded meanwhile",
		median(rates[true])/median(rates[false]), rates[true], rates[false], median(uploaded[true]))
	segments, bytes := x.c.sum("sluice_tier_uploaded_segments_total"), x.c.sum("sluice_tier_uploaded_bytes_total")
	x.Logf("%d segments, %.1f operations for each, %.2f bytes read back for each byte uploaded", segments,
		float64(x.c.sum("sluice_tier_requests_total"))/float64(segments),
		float64(x.c.sum("sluice_tier_downloaded_bytes_total"))/float64(bytes))
}

// replay reads a topic that exceeds the cache, so that each turn downloads all of it.
func (x *tieringBench) replay() {
	const topic, bytes = "tiered", 2 * benchTopicBytes
	x.fill(topic, true, bytes)
	var direct, replayed []float64
	requests, downloaded := -x.c.sum("sluice_tier_requests_total"), -x.c.sum("sluice_tier_downloaded_bytes_total")
	buffers := make(chan []byte, benchDownloads)
	for range benchDownloads {
		buffers <- make([]byte, 2*benchSegmentBytes)
	}
	stored := x.download(topic, buffers) // warms the server's caches for both sides
	for range benchTurns {
		began := time.Now()
		x.download(topic, buffers)
		direct = append(direct, float64(stored)/1e6/time.Since(began).Seconds())
		client := x.c.client(kgo.ConsumeTopics(topic))
		began = time.Now()
		for n := 0; n < bytes/benchRecordBytes; {
			fetches := client.PollFetches(testContext(x))
			x.check(fetches.Err())
			n += fetches.NumRecords()
		}
		replayed = append(replayed, bytes/1e6/time.Since(began).Seconds())
		client.Close()
	}
	x.Logf("replay: ratio %.2f (consumer %.0f, direct download %.0f MB/s); %d operations for %d MiB, "+
		"%.2f bytes downloaded for each byte stored", median(replayed)/median(direct), replayed, direct,
		(requests+x.c.sum("sluice_tier_requests_total"))/benchTurns, stored>>20,
		float64(downloaded+x.c.sum("sluice_tier_downloaded_bytes_total"))/float64(stored*benchTurns))
}

// download reads the objects of a topic whole, as many at a time as there are buffers, and returns their size.
func (x *tieringBench) download(topic string, buffers chan []byte) (bytes int) {
	image := x.c.nodes[0].ctl.Image()
	id := image.Topic(topic).ID
	var all errgroup.Group
	for o, err := range x.store.Files(x.Context(), fmt.Sprintf("segments/%s/%x", image.ClusterID(), id[:])) {
		x.check(err)
		bytes += int(o.Size)
		buffer := <-buffers
		all.Go(func() error {
			_, err := x.store.ReadAt(x.Context(), o.Name, buffer[:o.Size], 0)
			buffers <- buffer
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
