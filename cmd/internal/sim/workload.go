package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/sim/report"
	"sluice/loadtest/history"
)

// workload is a group of clients with the checks of what they see. It may also have these methods, which are called
// before each start of a node or of the gateway:
//
//	configureNode(c *conf.Core, ip string)
//	configureGateway(c *gateway.Config, ip string)
type workload interface {
	// setup creates topics and clients in a healthy cluster. The gateway starts afterwards.
	setup(ctx context.Context) error
	// run works while faults happen, until ctx ends.
	run(ctx context.Context)
	// verify finishes outstanding work after all faults have ended, and returns what is wrong.
	verify(ctx context.Context) error
}

type workloadKind struct {
	share float64 // of the seeds that run it
	new   func(*world) workload
}

var workloadKinds = map[string]workloadKind{}

// register adds a kind of workload. Its constructor is called before any node starts.
func register(name string, share float64, constructor func(*world) workload) {
	workloadKinds[name] = workloadKind{share, constructor}
}

func (w *world) chooseWorkloads() {
	w.probe = newProbe(w)
	w.workloads, w.result.Workloads = []workload{w.probe}, []string{"probe"}
	only := report.Names(w.scenario.Workloads)
	if w.scenario.Replicated {
		w.replicated = w.newReplicatedGateway(sharedName, sharedIP)
		w.gateway = w.replicated.balancer
		w.workloads, w.result.Workloads = append(w.workloads, w.replicated), append(w.result.Workloads, "replicated")
		if len(only) == 0 {
			only = replicatedWorkloads
		}
	}
	for _, name := range slices.Sorted(maps.Keys(workloadKinds)) {
		if k := workloadKinds[name]; slices.Contains(only, name) || len(only) == 0 && w.chance(k.share) {
			w.workloads, w.result.Workloads = append(w.workloads, k.new(w)), append(w.result.Workloads, name)
		}
	}
}

// createTopic creates a topic with the run's replication factor and segment size.
func (w *world) createTopic(ctx context.Context, name string, partitions int32, configs map[string]string) error {
	return retry(ctx, func() error {
		_, err := w.operator.kafka.CreateTopic(ctx, partitions, int16(w.settings.replicas), w.topicConfigs(configs), name)
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		}
		return err
	})
}

func (w *world) topicConfigs(configs map[string]string) map[string]*string {
	all := map[string]*string{"internal.segment.bytes": new(strconv.FormatInt(w.settings.segmentBytes, 10))}
	for name, value := range w.tierConfigs {
		if configs["cleanup.policy"] != "compact" {
			all[name] = &value
		}
	}
	for name, value := range configs {
		all[name] = &value
	}
	return all
}

// readAll returns the committed records of a topic, without markers. It waits for open transactions to end.
func (w *world) readAll(ctx context.Context, topic string) ([]*kgo.Record, error) {
	return w.readGrown(ctx, topic, 1)
}

// readGrown is readAll for a topic that is known to have at least this many partitions. As in Kafka, a node answers
// Metadata from its own copy, which may lack partitions that were added recently.
func (w *world) readGrown(ctx context.Context, topic string, partitions int) (records []*kgo.Record, err error) {
	options := append(w.kafkaOptions("reader of "+topic), kgo.ConsumeTopics(topic), kgo.KeepControlRecords(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(250*time.Millisecond))
	err = retry(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		client := must(kgo.NewClient(options...))
		defer client.Close()
		ends, err := endsToRead(ctx, kadm.NewClient(client), topic, partitions)
		for records = nil; err == nil && len(ends) > 0; {
			fetches := client.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return fmt.Errorf("read %s up to %v: %w", topic, ends, err)
			}
			for r := range fetches.RecordsAll() {
				if !r.Attrs.IsControl() {
					records = append(records, r)
				}
				if r.Offset+1 >= ends[r.Partition] {
					delete(ends, r.Partition)
				}
			}
		}
		return err
	})
	return records, err
}

// endsToRead returns the end offsets of the partitions that have records.
func endsToRead(ctx context.Context, client *kadm.Client, topic string, partitions int) (map[int32]int64, error) {
	starts, err := client.ListStartOffsets(ctx, topic)
	if err = errors.Join(err, checkListed(starts, topic, partitions)); err != nil {
		return nil, fmt.Errorf("list start offsets of %s: %w", topic, err)
	}
	ends, err := client.ListEndOffsets(ctx, topic)
	if err = errors.Join(err, checkListed(ends, topic, partitions)); err != nil {
		return nil, fmt.Errorf("list end offsets of %s: %w", topic, err)
	}
	until := map[int32]int64{}
	for p, end := range ends[topic] {
		if end.Offset > starts[topic][p].Offset {
			until[p] = end.Offset
		}
	}
	return until, nil
}

// checkListed returns an error unless offsets were listed for at least this many partitions.
func checkListed(offsets kadm.ListedOffsets, topic string, partitions int) error {
	if err := offsets.Error(); err != nil {
		return err
	}
	if n := len(offsets[topic]); n < partitions {
		return fmt.Errorf("the metadata lists only %d of %d partitions", n, partitions)
	}
	return nil
}

// accept records the violations of a verdict.
func (w *world) accept(v *history.Verdict) {
	for _, bad := range v.Violations {
		w.failf(string(bad.Kind), "%s: writer %q number %d offset %d: %s",
			bad.Where, bad.Writer, bad.Number, bad.Offset, bad.Detail)
	}
	w.result.Counts["records acknowledged"] += int(v.Acked)
}

// numbered returns the value of a writer's record, with random padding of up to size bytes.
func (w *world) numbered(writer string, number int64, size int) []byte {
	value := fmt.Appendf(nil, "%s %d ", writer, number)
	for range w.rand.IntN(size + 1) {
		value = append(value, 'a'+byte(w.rand.IntN(26)))
	}
	return value
}

// parseNumbered is the inverse of numbered. A value of another form has no writer, so a check reports it.
func parseNumbered(r *kgo.Record) history.Read {
	read := history.Read{Place: history.Place{Partition: r.Partition, Offset: r.Offset}}
	if _, err := fmt.Sscan(string(r.Value), &read.Writer, &read.Number); err != nil {
		read.Writer = ""
	}
	return read
}
