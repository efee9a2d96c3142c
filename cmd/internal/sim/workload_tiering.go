package sim

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/admin"
	"sluice/core/record"
	"sluice/core/wait"
	"sluice/loadtest/history"
)

func init() { register("tiering", 0.3, newTiering) }

const (
	tieredTopic      = "tiered"
	tieredPartitions = 2
	// The objects of these topics must disappear: the first is deleted, the second has tiered storage turned off.
	purgedTopic, untieredTopic = "purged", "untiered"
)

// tiering gives the nodes a faulty bucket, and tiers the topics of all workloads with almost no local retention, so
// that their checks cover the bucket too. Its own topic has transactions and a consumer that keeps starting over.
type tiering struct {
	w         *world
	options   []kgo.Opt
	committed map[history.Place]string
	aborted   map[string]bool // by value
	replayed  map[history.Place]string
	ids       map[string]kadm.TopicID
	loss      tierLoss
}

func newTiering(w *world) workload {
	w.tierBucket = w.newBucket()
	w.tierConfigs = pick(w, map[string]string{"local.retention.bytes": "0"},
		map[string]string{"local.retention.bytes": "2500"}, map[string]string{"local.retention.ms": "1000"})
	w.tierConfigs["remote.storage.enable"] = "true"
	return &tiering{w: w, committed: map[history.Place]string{}, aborted: map[string]bool{},
		replayed: map[history.Place]string{}, ids: map[string]kadm.TopicID{}, loss: tierLoss{w: w}}
}

func (t *tiering) setup(ctx context.Context) error {
	t.options = append(t.w.kafkaOptions("tiering"), kgo.TransactionalID("tiering"), kgo.ProducerLinger(0),
		kgo.TransactionTimeout(3*time.Second), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, topic := range []string{tieredTopic, purgedTopic, untieredTopic} {
		configs := map[string]string{"internal.segment.bytes": "1024"}
		if err := t.w.createTopic(ctx, topic, tieredPartitions, configs); err != nil {
			return err
		}
	}
	client := t.w.kafka("filler", kgo.UnknownTopicRetries(-1), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	for _, topic := range slices.Repeat([]string{purgedTopic, untieredTopic}, 6) {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: make([]byte, 900)}).FirstErr(); err != nil {
			return err
		}
	}
	topics, err := kadm.NewClient(client).ListTopics(ctx, purgedTopic, untieredTopic)
	t.ids[purgedTopic], t.ids[untieredTopic] = topics[purgedTopic].ID, topics[untieredTopic].ID
	return errors.Join(err, topics.Error(), t.loss.setup(ctx))
}

func (t *tiering) run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { t.disturb(ctx) })
	all.Go(func() { t.replay(ctx) })
	all.Go(func() { t.loss.write(ctx) })
	all.Go(func() { t.loss.damage(ctx) })
	all.Go(func() {
		if wait.Sleep(ctx, t.w.between(time.Second, 15*time.Second)) {
			_ = t.discard(ctx) // verify repeats it
		}
	})
	for generation := 0; ctx.Err() == nil; generation++ {
		client := must(kgo.NewClient(t.options...))
		stop := context.AfterFunc(ctx, client.Close) // a record in flight ignores its context
		for number := int64(0); t.transact(ctx, client, fmt.Sprint("tiering", generation), number) == nil; number++ {
			t.w.progress("transactions in a tiered topic")
		}
		stop()
		client.Close()
		wait.Sleep(ctx, 200*time.Millisecond)
	}
}

// disturb makes the bucket faulty for some seconds at a time, until the workloads must make progress.
func (t *tiering) disturb(ctx context.Context) {
	b := t.w.tierBucket
	faults := map[string]*int{"hang-store": &b.hung, "fail-store": &b.failing, "lose-responses": &b.silent,
		"delay-writes": &b.late, "corrupt-uploads": &b.lying, "split-store": &b.split}
	for wait.Sleep(ctx, t.w.between(0, 4*time.Second)) && !t.w.mustProgress {
		name := pick(t.w, slices.Sorted(maps.Keys(faults))...)
		t.w.logf("BEGIN %s", name)
		t.w.result.Faults[name]++
		*faults[name]++
		for end := time.Now().Add(t.w.scaled(time.Second, 25*time.Second)); time.Now().Before(end) &&
			!t.w.mustProgress && ctx.Err() == nil; {
			time.Sleep(100 * time.Millisecond)
		}
		*faults[name]--
		b.duplicate = nil
		t.w.logf("END %s", name)
	}
}

func (t *tiering) transact(ctx context.Context, client *kgo.Client, writer string, number int64) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	var sent []*kgo.Record
	for range 1 + t.w.rand.IntN(6) {
		r := &kgo.Record{Topic: tieredTopic, Partition: t.w.rand.Int32N(tieredPartitions),
			Value: t.w.numbered(writer, number, 900)}
		if err := client.ProduceSync(ctx, r).FirstErr(); err != nil {
			return err
		}
		sent = append(sent, r)
		wait.Sleep(ctx, t.w.scaled(5*time.Millisecond, 200*time.Millisecond))
	}
	commit := t.w.chance(0.7)
	err := client.EndTransaction(ctx, kgo.TransactionEndTry(commit))
	for _, r := range sent {
		if !commit {
			t.aborted[string(r.Value)] = true
		} else if err == nil {
			t.committed[history.Place{Partition: r.Partition, Offset: r.Offset}] = string(r.Value)
		}
	}
	return err
}

// replay reads the topic from its start again and again.
func (t *tiering) replay(ctx context.Context) {
	options := append(t.w.kafkaOptions("replay"), kgo.ConsumeTopics(tieredTopic),
		kgo.FetchMaxWait(500*time.Millisecond), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.Rack(pick(t.w, "", "rack1", "rack2")))
	for ctx.Err() == nil {
		client := must(kgo.NewClient(options...))
		life, end := context.WithTimeout(ctx, t.w.between(3*time.Second, 10*time.Second))
		for life.Err() == nil {
			for r := range client.PollFetches(life).RecordsAll() {
				t.replayed[history.Place{Partition: r.Partition, Offset: r.Offset}] = string(r.Value)
			}
		}
		end()
		client.Close()
	}
}

// discard deletes one topic, and turns tiered storage off for the other.
func (t *tiering) discard(ctx context.Context) error {
	kafka := t.w.operator.kafka
	if _, err := kafka.DeleteTopic(ctx, purgedTopic); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return err
	}
	altered, err := kafka.AlterTopicConfigs(ctx, []kadm.AlterConfig{
		{Name: "remote.storage.enable", Value: new("false")},
		{Name: "remote.log.delete.on.disable", Value: new("true")},
	}, untieredTopic)
	if err != nil {
		return err
	}
	return altered[0].Err
}

func (t *tiering) verify(ctx context.Context) error {
	if err := retry(ctx, func() error { return t.discard(ctx) }); err != nil {
		return err
	}
	records, err := t.w.readAll(ctx, tieredTopic)
	if err != nil {
		return err
	}
	stored := map[history.Place]string{}
	for _, r := range records {
		stored[history.Place{Partition: r.Partition, Offset: r.Offset}] = string(r.Value)
		if t.aborted[string(r.Value)] {
			return fmt.Errorf("the aborted record %.30q was read as committed", r.Value)
		}
	}
	for what, want := range map[string]map[history.Place]string{"committed": t.committed, "replayed": t.replayed} {
		for at, value := range want {
			if stored[at] != value {
				return fmt.Errorf("the %s record %.30q at %+v is now %.30q", what, value, at, stored[at])
			}
		}
	}
	for range min(len(records), 3) {
		ts := pick(t.w, records...).Timestamp
		if err := retry(ctx, func() error { return t.checkSearch(ctx, records, ts) }); err != nil {
			return err
		}
	}
	return errors.Join(retry(ctx, func() error { return t.checkBucket(ctx, stored) }), retry(ctx, t.checkDiscarded),
		t.loss.verify(ctx))
}

// checkSearch expects an offset after all earlier records and not after any other. Timestamps rise with the offsets.
func (t *tiering) checkSearch(ctx context.Context, records []*kgo.Record, ts time.Time) error {
	found, err := t.w.operator.kafka.ListOffsetsAfterMilli(ctx, ts.UnixMilli(), tieredTopic)
	if err = errors.Join(err, checkListed(found, tieredTopic, tieredPartitions)); err != nil {
		return fmt.Errorf("search by time: %w", err)
	}
	for _, r := range records {
		if got := found[tieredTopic][r.Partition].Offset; r.Timestamp.Before(ts) != (r.Offset < got) {
			return fmt.Errorf("a search for %v returns offset %d of partition %d, where offset %d has the time %v",
				ts, got, r.Partition, r.Offset, r.Timestamp)
		}
	}
	return nil
}

// checkBucket requires the bucket alone to have exactly the committed records, at least up to the local start, and
// the uploads to have caught up.
func (t *tiering) checkBucket(ctx context.Context, stored map[history.Place]string) error {
	wait.Sleep(ctx, time.Second) // the check is expensive
	local, err := t.w.operator.kafka.ListLocalLogStartOffsets(ctx, tieredTopic)
	if err = errors.Join(err, checkListed(local, tieredTopic, tieredPartitions)); err != nil {
		return err
	}
	topics, err := admin.FindTiered(ctx, t.w.tierBucket.reader(), "", []string{tieredTopic}, time.Time{})
	if err != nil {
		return err
	}
	partitions := make([]admin.TieredPartition, tieredPartitions)
	if len(topics) > 0 {
		partitions = topics[0].Partitions
	}
	restored, pending := map[history.Place]string{}, map[int32]int{}
	for i, p := range partitions {
		if start := local[tieredTopic][int32(i)].Offset; p.Start != 0 || p.End < start {
			return fmt.Errorf("the bucket has offsets %d to %d of partition %d, and the disks start at %d",
				p.Start, p.End, i, start)
		}
		if err := readTiered(ctx, p, p.Read, int32(i), restored); err != nil {
			return err
		}
	}
	want := maps.Clone(stored)
	for at, value := range stored {
		if at.Offset >= partitions[at.Partition].End {
			pending[at.Partition] += len(value)
			delete(want, at)
		}
	}
	if !maps.Equal(restored, want) || pending[0] > 1024 || pending[1] > 1024 {
		return fmt.Errorf("the bucket has %d records for %d committed ones, and %v bytes are not uploaded",
			len(restored), len(want), pending)
	}
	t.w.result.Counts["records restored from the bucket"] += len(restored)
	return nil
}

func readTiered(ctx context.Context, p admin.TieredPartition, read func(context.Context, int64) ([]byte, int64, error),
	index int32, into map[history.Place]string) error {
	for offset := p.Start; offset < p.End; {
		batches, next, err := read(ctx, offset)
		if offset = next; err != nil {
			return err
		}
		for len(batches) > 0 {
			var b record.Batch
			b, batches, err = record.Next(batches)
			check(err)
			check(b.Each(func(r record.Record) error {
				into[history.Place{Partition: index, Offset: b.BaseOffset() + int64(r.OffsetDelta)}] = string(r.Value)
				return nil
			}))
		}
	}
	return nil
}

// checkDiscarded requires the objects of the discarded topics to be gone, except for uploads that the bucket applied
// after their sender had given up.
func (t *tiering) checkDiscarded() error {
	for _, name := range t.w.tierBucket.list() {
		for topic, id := range t.ids {
			if strings.Contains(name, hex.EncodeToString(id[:])) && !t.w.tierBucket.delayed[name] {
				return fmt.Errorf("the object %s of topic %s was not deleted", name, topic)
			}
		}
	}
	return nil
}
