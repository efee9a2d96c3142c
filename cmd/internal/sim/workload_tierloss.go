package sim

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/admin"
	"sluice/core/replica"
	"sluice/core/wait"
	"sluice/loadtest/history"
)

// lossyTopic is the only topic whose objects the bucket loses. It has one partition, and no consumer before
// the last check.
const lossyTopic = "lossy"

const lossySegmentBytes = 1024

// tierLoss is the part of the workload "tiering" in which the bucket loses objects that it has returned before. Each
// record must stay in the bucket or on the disks, or be reported as missing.
type tierLoss struct {
	w       *world
	client  *kgo.Client
	id      string // of the topic, as in the names of its objects
	written map[history.Place]string
	// writtenBytes is the size of those values.
	writtenBytes int
	// damaged is set once an object is lost or changed, and flipped once only a checksum can show it.
	damaged, flipped bool
	reported         []replica.TierFinding // at the last check
}

func (l *tierLoss) setup(ctx context.Context) error {
	l.written = map[history.Place]string{}
	l.client = l.w.kafka(lossyTopic, kgo.UnknownTopicRetries(-1), kgo.ProducerBatchCompression(kgo.NoCompression()))
	configs := map[string]string{"internal.segment.bytes": strconv.Itoa(lossySegmentBytes)}
	if err := l.w.createTopic(ctx, lossyTopic, 1, configs); err != nil {
		return err
	}
	for l.writtenBytes <= lossySegmentBytes { // this closes a segment, even if the faults prevent all later writes
		if err := l.produce(ctx); err != nil {
			return err
		}
	}
	topics, err := kadm.NewClient(l.client).ListTopics(ctx, lossyTopic)
	id := topics[lossyTopic].ID
	l.id = hex.EncodeToString(id[:])
	return errors.Join(err, topics.Error())
}

func (l *tierLoss) produce(ctx context.Context) error {
	r := &kgo.Record{Topic: lossyTopic, Value: l.w.numbered(lossyTopic, int64(len(l.written)), 900)}
	err := l.client.ProduceSync(ctx, r).FirstErr()
	if err == nil {
		l.written[history.Place{Offset: r.Offset}] = string(r.Value)
		l.writtenBytes += len(r.Value)
	}
	return err
}

func (l *tierLoss) write(ctx context.Context) {
	context.AfterFunc(ctx, l.client.Close) // a record in flight ignores its context
	for wait.Sleep(ctx, l.w.between(50*time.Millisecond, 500*time.Millisecond)) {
		_ = l.produce(ctx) // only acknowledged records are checked
	}
}

// objects returns the topic's heads, pages and segments.
func (l *tierLoss) objects() []string {
	return slices.DeleteFunc(l.w.tierBucket.list(), func(name string) bool { return !strings.Contains(name, l.id) })
}

// damage harms the topic's objects a few times, until the workloads must make progress.
func (l *tierLoss) damage(ctx context.Context) {
	b := l.w.tierBucket
	for range 2 + l.w.rand.IntN(5) {
		past := map[string][]byte{}
		for _, name := range l.objects() {
			past[name] = must(b.read(name))
		}
		if !wait.Sleep(ctx, l.w.between(time.Second, 6*time.Second)) || l.w.mustProgress {
			return
		}
		names := l.objects()
		if len(names) == 0 {
			continue
		}
		fault, name := pick(l.w, "lose-object", "corrupt-object", "empty-store", "rewind-store"), pick(l.w, names...)
		switch {
		case fault == "corrupt-object" && strings.HasSuffix(name, ".json"):
			continue // a corrupt head needs an operator
		case fault == "corrupt-object":
			data := must(b.read(name))
			data[l.w.rand.IntN(len(data))] ^= 1
			b.replace(name, data)
			l.flipped = true
		case fault == "lose-object":
			b.replace(name, nil)
		default:
			for _, name := range names {
				b.replace(name, nil)
				if fault == "rewind-store" {
					b.replace(name, past[name])
				}
			}
		}
		l.damaged = true
		l.w.result.Faults[fault]++
		l.w.logf("bucket: %s of topic %s, %s", fault, lossyTopic, name)
	}
}

func (l *tierLoss) verify(ctx context.Context) error {
	if l.flipped { // the background scrub would take 5 simulated hours
		request := replica.TierVerification{ID: 1, Topics: []string{lossyTopic}, Checksums: true}
		err := retry(ctx, func() error {
			var found replica.TierScrub
			err := l.w.operator.call(ctx, pick(l.w, l.w.nodes...), "/cluster/verify", request, &found)
			if err == nil && found.Pending > 0 {
				err = fmt.Errorf("the verification is unfinished: %+v", found)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if err := retry(ctx, func() error { return l.check(ctx) }); err != nil {
		return err
	}
	return l.consume(ctx)
}

// consume reads the records that were not reported as missing. It comes last, because a failed read also makes a node
// report a gap.
func (l *tierLoss) consume(ctx context.Context) error {
	unread := maps.Clone(l.written)
	maps.DeleteFunc(unread, func(at history.Place, _ string) bool { return l.isReported(at.Offset) })
	l.w.result.Counts["lost tiered records that were reported"] += len(l.written) - len(unread)
	l.w.result.Counts["records consumed from a damaged bucket"] += len(unread)
	for len(unread) > 0 {
		first := slices.MinFunc(slices.Collect(maps.Keys(unread)), func(a, b history.Place) int {
			return int(a.Offset - b.Offset)
		})
		if err := l.consumeToGap(ctx, first.Offset, unread); err != nil {
			return err
		}
	}
	return nil
}

// consumeToGap removes the records from unread that a consumer gets between an offset and the next reported gap.
func (l *tierLoss) consumeToGap(ctx context.Context, next int64, unread map[history.Place]string) error {
	from := map[string]map[int32]kgo.Offset{lossyTopic: {0: kgo.NewOffset().At(next)}}
	client := l.w.kafka("lossy-reader", kgo.ConsumePartitions(from))
	defer client.Close()
	for len(unread) > 0 && !l.isReported(next) {
		if ctx.Err() != nil {
			return fmt.Errorf("offset %d of topic %s is neither readable nor reported in %v", next, lossyTopic, l.reported)
		}
		for r := range client.PollFetches(ctx).RecordsAll() {
			at := history.Place{Offset: r.Offset}
			if want, ok := l.written[at]; ok && want != string(r.Value) {
				return fmt.Errorf("the record %.30q at offset %d of topic %s is now %.30q", want, r.Offset, lossyTopic, r.Value)
			}
			delete(unread, at)
			next = r.Offset + 1
		}
	}
	return nil
}

func (l *tierLoss) isReported(offset int64) bool {
	return slices.ContainsFunc(l.reported, func(f replica.TierFinding) bool { return f.Start <= offset && offset < f.End })
}

// check compares what the nodes report with what the bucket has.
func (l *tierLoss) check(ctx context.Context) error {
	wait.Sleep(ctx, 2*time.Second) // the check is expensive
	overview, err := l.w.operator.overview(ctx)
	if err != nil {
		return err
	}
	l.reported = nil
	for _, n := range overview.Nodes {
		if n.Tiering != nil {
			l.reported = append(l.reported, n.Tiering.Scrub.Findings...)
		}
	}
	for _, f := range l.reported {
		if f.Topic != lossyTopic || f.Kind != replica.TierMissing || !l.damaged {
			return fmt.Errorf("the nodes report %s: %s of topic %s: %s", f.Kind, f.Gap, f.Topic, f.Cause)
		}
	}
	local, err := l.w.operator.kafka.ListLocalLogStartOffsets(ctx, lossyTopic)
	if err = errors.Join(err, checkListed(local, lossyTopic, 1)); err != nil {
		return err
	}
	topics, err := admin.FindTiered(ctx, l.w.tierBucket.reader(), "", []string{lossyTopic}, time.Time{})
	if err != nil || len(topics) == 0 {
		return errors.Join(errors.New("the bucket has no head of the lossy topic"), err)
	}
	p, stored := topics[0].Partitions[0], map[history.Place]string{}
	if err := readTiered(ctx, p, p.Salvage, 0, stored); err != nil {
		return err
	}
	localStart := local[lossyTopic][0].Offset
	for at, value := range l.written {
		switch {
		case stored[at] == value, at.Offset >= max(p.End, localStart):
		case at.Offset < localStart && l.isReported(at.Offset):
		default:
			return fmt.Errorf("the bucket has lost records of topic %s that were neither uploaded again nor reported; "+
				"the disks start at %d, and the nodes report %v", lossyTopic, localStart, l.reported)
		}
	}
	return nil
}
