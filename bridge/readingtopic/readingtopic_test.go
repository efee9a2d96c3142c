package readingtopic

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload"
)

const timeout = time.Minute

var arrival = time.Date(2026, 7, 1, 10, 0, 0, 0, time.UTC)

// rig is a cluster with the input topic "in".
type rig struct {
	*testing.T
	brokers []string
	admin   *kadm.Client
}

func newRig(t *testing.T) *rig {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DefaultNumPartitions(1), kfake.SeedTopics(1, "in"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	r := &rig{T: t, brokers: cluster.ListenAddrs()}
	r.admin = kadm.NewClient(r.client())
	return r
}

func (r *rig) must(_ any, err error) {
	if r.Helper(); err != nil {
		r.Fatal(err)
	}
}

func (r *rig) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(r.brokers...), kgo.DefaultProduceTopic("in"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))...)
	r.must(client, err)
	r.Cleanup(client.Close)
	return client
}

func (r *rig) produce(records ...*kgo.Record) {
	r.Helper()
	r.must(nil, r.client(kgo.ProducerBatchMaxBytes(8<<20)).ProduceSync(r.Context(), records...).FirstErr())
}

func message(key, value string) *kgo.Record {
	return &kgo.Record{Key: []byte(key), Value: []byte(value), Timestamp: arrival}
}

func (r *rig) start() (w *Writer, stop func()) {
	w, err := Open(Options{Brokers: r.brokers, Inputs: []string{"in", "absent"}, Topic: "out"})
	r.must(w, err)
	ctx, cancel := context.WithCancel(r.Context())
	done := make(chan error)
	go func() { done <- w.Run(ctx, "test") }()
	stop = sync.OnceFunc(func() { cancel(); r.must(nil, <-done) })
	r.Cleanup(stop)
	return w, stop
}

// read returns the committed records of the output, up to the first one of the given device.
func (r *rig) read(last string) (records []*kgo.Record) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	client := r.client(kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.MetadataMaxAge(100*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	for ctx.Err() == nil {
		for record := range client.PollFetches(ctx).RecordsAll() {
			if records = append(records, record); string(record.Key) == last {
				return records
			}
		}
	}
	r.Fatalf("no reading of %s among %d records", last, len(records))
	return nil
}

// expect checks the devices of the output's records.
func (r *rig) expect(devices ...string) {
	r.Helper()
	var got []string
	for _, record := range r.read(devices[len(devices)-1]) {
		got = append(got, string(record.Key))
	}
	if !cmp.Equal(got, devices) {
		r.Fatalf("the output has %q, want %q", got, devices)
	}
}

func TestRecordsAndCounts(t *testing.T) {
	r := newRig(t)
	first := message("plant/7", `{"ts":1782900000,"t":21.5,"on":true,"rh":nan}`)
	first.Timestamp = arrival.Add(time.Second)
	first.Headers = []kgo.RecordHeader{{Key: payload.HeaderUser, Value: []byte("pump")},
		{Key: "other", Value: []byte("x")}, {Key: payload.HeaderGateway, Value: []byte("gw")}}
	future := message("clock/t", "1")
	future.Timestamp = time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	aborter := r.client(kgo.TransactionalID("aborter"))
	r.must(nil, errors.Join(aborter.BeginTransaction(),
		aborter.ProduceSync(t.Context(), message("aborted/t", "1")).FirstErr(),
		aborter.EndTransaction(t.Context(), kgo.TryAbort)))
	r.produce(first, message("plant/7/note", "hello there"), &kgo.Record{Key: []byte("tombstone")}, future)
	w, _ := r.start()

	records := r.read("clock")
	var got []string
	for _, record := range records {
		got = append(got, fmt.Sprintf("%s %s %s", record.Key, record.Value, record.Headers[2:]))
	}
	const begin, sender = `plant/7 {"time":"2026-07-01T10:00:00.000Z","device":"plant/7",`,
		` [{gateway.name gw} {gateway.user pump}]`
	want := []string{
		begin + `"measure":"t","type":"number","value":21.5}` + sender,
		begin + `"measure":"on","type":"boolean","value":1}` + sender,
		`clock {"time":"2100-01-01T00:00:00.000Z","device":"clock","measure":"t","type":"integer","value":1}` +
			` [{ingest.primary true}]`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatal(diff)
	}
	if !records[0].Timestamp.Equal(first.Timestamp) || records[2].Timestamp.After(time.Now()) {
		t.Errorf("timestamps %v and %v", records[0].Timestamp, records[2].Timestamp)
	}

	// A transaction is counted before the next one begins. That one may be counted too.
	r.produce(message("last/t", "1"))
	r.read("last")
	s := w.Status()
	s.Written = min(s.Written, 3)
	if s.Counts != (Counts{Written: 3, Unrecognised: 1, Ignored: 1, SkippedFields: 1}) || len(s.Undecoded) != 2 ||
		!cmp.Equal(s.MissingTopics, []string{"absent"}) {
		t.Errorf("status %+v", s)
	}
}

func TestLargestMessage(t *testing.T) {
	r := newRig(t)
	var fields strings.Builder
	for i := range payload.FieldsMax - 1 { // the object itself is a value too
		fmt.Fprintf(&fields, `,"a%d":1`, i)
	}
	r.produce(message("large", "{"+fields.String()[1:]+"}"), message("last/t", "1"))
	r.start()
	if n := len(r.read("last")); n != payload.FieldsMax {
		t.Errorf("the output has %d records", n)
	}
}

func TestTopicsChange(t *testing.T) {
	r := newRig(t)
	r.produce(message("a/t", "1"))
	r.start()
	r.expect("a")

	r.must(r.admin.DeleteTopic(t.Context(), "in"))
	r.must(r.admin.CreateTopic(t.Context(), 1, 1, nil, "in"))
	r.produce(message("b/t", "1"), message("c/t", "1"))
	r.expect("a", "b", "c")

	r.must(r.admin.DeleteTopic(t.Context(), "out"))
	r.expect("b", "c")

	r.must(r.admin.CreatePartitions(t.Context(), 1, "in"))
	added := message("d/t", "1")
	added.Partition = 1
	r.produce(added)
	r.expect("b", "c", "d")
}

func TestResume(t *testing.T) {
	r := newRig(t)
	r.produce(message("a/t", "1"))
	_, stop := r.start()
	r.expect("a")
	stop()

	// Retention deletes a record that was not read.
	r.produce(message("lost/t", "1"), message("b/t", "1"))
	at := func(offset int64, metadata string) kadm.Offsets {
		return kadm.Offsets{"in": {0: {Topic: "in", At: offset, LeaderEpoch: -1, Metadata: metadata}}}
	}
	r.must(r.admin.DeleteRecords(t.Context(), at(2, "")))
	w, stop := r.start()
	r.expect("a", "b")
	stop()
	if gaps := w.Status().Gaps; !cmp.Equal(gaps, map[string]Gap{"in/0": {1, 1}}) {
		t.Errorf("gaps %v", gaps)
	}

	// A restore commits the offset with the ids of the original topics.
	r.must(r.admin.CommitOffsets(t.Context(), GroupPrefix+"out", at(3, "00 00")))
	r.produce(message("c/t", "1"))
	r.start()
	r.expect("a", "b", "c")
}

func TestCheckTopic(t *testing.T) {
	for topic, want := range map[string]string{
		"readings": "<nil>", StandardTopic: "<nil>",
		"mqtt": "is also an input", "sluice.alerts": "is reserved", "a/b": "invalid topic",
	} {
		if got := fmt.Sprint(CheckTopic(topic, []string{"mqtt"})); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", topic, got, want)
		}
	}
}
