package topiclog

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/systopic"
)

// rig is a broker with the compacted topic "t", on virtual time.
type rig struct {
	*testing.T
	network kfake.VirtualNetwork
	dir     string
	fake    *kfake.Cluster
	at      Position
}

func withRig(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, dir: t.TempDir()}
		r.start()
		defer func() { r.fake.Close() }()
		r.create(1)
		test(r)
	})
}

func (r *rig) must(err error) {
	if r.Helper(); err != nil {
		r.Fatal(err)
	}
}

func (r *rig) start() {
	var err error
	r.fake, err = kfake.NewCluster(
		kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(r.network.Listen), kfake.DataDir(r.dir))
	r.must(err)
}

func (r *rig) create(partitions int32) {
	r.must(r.fake.CreateTopic("t", partitions, map[string]string{"cleanup.policy": "compact"}))
}

// snapshot copies the broker's directory, and returns a function that starts the broker from the copy.
func (r *rig) snapshot() (rollBack func()) {
	saved := r.TempDir()
	r.fake.Close()
	r.must(os.CopyFS(saved, os.DirFS(r.dir)))
	r.start()
	return func() {
		r.fake.Close()
		r.dir = saved
		r.start()
	}
}

func (r *rig) client(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.Dialer(r.network.DialContext), kgo.SeedBrokers("127.0.0.1:9092"),
		kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	r.must(err)
	return c
}

// write produces one batch for each word: "k=v", or "k" for a tombstone. A capital key goes to partition 1.
func (r *rig) write(c *kgo.Client, words string) {
	for word := range strings.FieldsSeq(words) {
		key, value, ok := strings.Cut(word, "=")
		record := &kgo.Record{Key: []byte(key)}
		if ok {
			record.Value = []byte(value)
		}
		if key < "a" {
			record.Partition = 1
		}
		r.must(c.ProduceSync(r.Context(), record).FirstErr())
	}
}

func (r *rig) produce(words string) {
	c := r.client()
	defer c.Close()
	r.write(c, words)
}

func (r *rig) transact(words string, end kgo.TransactionEndTry, meanwhile func()) {
	c := r.client(kgo.TransactionalID("txn"))
	defer c.Close()
	r.must(c.BeginTransaction())
	r.write(c, words)
	meanwhile()
	r.must(c.EndTransaction(r.Context(), end))
}

// transcript is a Handler that lists its calls.
type transcript []string

func (t *transcript) Apply(r *kgo.Record) { *t = append(*t, fmt.Sprintf("%s=%s", r.Key, r.Value)) }
func (t *transcript) CaughtUp()           { *t = append(*t, ".") }
func (t *transcript) Reset(why Reason) {
	*t = append(*t, map[Reason]string{Recreated: "RECREATED", RolledBack: "ROLLED-BACK", Overtaken: "OVERTAKEN"}[why])
}

// expect reads over a new connection from the stored form of the position, once by batches and once in one fetch.
func (r *rig) expect(want string) {
	r.Helper()
	stored, err := json.Marshal(r.at)
	r.must(err)
	c := r.client()
	defer c.Close()
	logs, err := Describe(r.Context(), c, "t")
	if !errors.Is(err, kerr.UnknownTopicOrPartition) {
		r.must(err)
	}
	for _, size := range []int32{1, 0} {
		for i := range logs {
			logs[i].FetchBytes = size
		}
		r.at = Position{}
		r.must(json.Unmarshal(stored, &r.at))
		var got transcript
		r.must(Read(r.Context(), logs, &r.at, &got))
		if text := strings.Join(got, " "); text != want {
			r.Fatalf("with fetches of %d bytes: got %q, want %q", size, text, want)
		}
	}
}

func TestRecreation(t *testing.T) {
	withRig(t, func(r *rig) {
		r.produce("a=1 b=1")
		r.expect("a=1 b=1 .")
		r.expect(".")
		r.must(r.fake.DeleteTopic("t"))
		r.create(2)
		r.produce("a=1 b=1 C=1") // as a restore does
		r.expect("RECREATED a=1 b=1 C=1 .")
		r.produce("D=1 e=1")
		r.expect("e=1 D=1 .")
		r.must(r.fake.DeleteTopic("t"))
		r.expect("RECREATED .")
		r.expect(".")
	})
}

func TestRollback(t *testing.T) {
	for _, regrowth := range []string{"", "x=1", "x=1 y=1", "x=1 y=1 z=1"} {
		withRig(t, func(r *rig) {
			r.produce("a=1")
			rollBack := r.snapshot()
			r.produce("b=1 c=1")
			r.expect("a=1 b=1 c=1 .")
			rollBack()
			r.produce(regrowth)
			r.expect(strings.Join(strings.Fields("ROLLED-BACK a=1 "+regrowth+" ."), " "))
			r.expect(".")
		})
	}
}

// After a recovery or a rescue, a partition keeps its topic id, is empty or cut short, and has higher leader epochs.
func TestTruncationInALaterEpoch(t *testing.T) {
	for _, survived := range []string{"", "a=1 "} {
		withRig(t, func(r *rig) {
			r.produce(survived)
			rollBack := r.snapshot()
			r.produce("b=1")
			r.expect(survived + "b=1 .")
			rollBack()
			r.fake.ShufflePartitionLeaders()
			r.produce("x=1 y=1")
			r.expect("ROLLED-BACK " + survived + "x=1 y=1 .")
		})
	}
}

func TestRollbackOfUnreadRecordsIsNoReset(t *testing.T) {
	withRig(t, func(r *rig) {
		r.produce("a=1")
		r.expect("a=1 .")
		rollBack := r.snapshot()
		r.produce("b=1")
		rollBack()
		r.produce("c=1")
		r.expect("c=1 .")
	})
}

func TestTransactions(t *testing.T) {
	withRig(t, func(r *rig) {
		r.transact("a=1 b=1", kgo.TryCommit, func() { r.expect(".") })
		r.expect("a=1 b=1 .")
		rollBack := r.snapshot()
		r.transact("x=1", kgo.TryAbort, func() { r.produce("c=1") })
		r.transact("y=1", kgo.TryAbort, func() {})
		r.expect("c=1 .")
		rollBack()
		r.produce("d=1 c=1 e=1 f=1 g=1") // c is where it was, and committed records replace the aborted ones
		r.expect("ROLLED-BACK a=1 b=1 d=1 c=1 e=1 f=1 g=1 .")
	})
}

func TestBatches(t *testing.T) {
	withRig(t, func(r *rig) {
		c := r.client()
		defer c.Close()
		logs, err := Describe(r.Context(), c, "t")
		r.must(err)
		expect := func(uncommitted bool, size int32, want string) {
			l, got := logs[0], ""
			l.Uncommitted, l.FetchBytes = uncommitted, size
			f, err := l.Fetch(r.Context(), 0, 0)
			r.must(err)
			batches, err := f.Batches()
			r.must(err)
			for _, b := range batches {
				got += map[[3]bool]string{{}: "c", {true}: "a", {false, true}: "o", {false, false, true}: "|"}[[3]bool{
					b.Aborted, b.Open, b.IsControl()}]
			}
			if got != want {
				r.Errorf("uncommitted %v, %d bytes: got %q, want %q", uncommitted, size, got, want)
			}
		}
		r.transact("a=1", kgo.TryAbort, func() {})
		r.transact("b=1", kgo.TryCommit, func() {})
		r.transact("c=1", kgo.TryCommit, func() {
			expect(false, 0, "a|c|")
			expect(false, 1, "a")
			expect(true, 0, "a|c|o")
		})
	})
}

func TestCompaction(t *testing.T) {
	withRig(t, func(r *rig) {
		r.produce("a=1 a=2 b=1")
		r.fake.Compact()
		r.expect("a=2 b=1 .") // gaps are normal while the topic is loaded
		r.produce("b=2 c=1")
		r.fake.Compact()
		r.expect("OVERTAKEN a=2 b=2 c=1 .") // without the marked record, a rollback cannot be ruled out
		r.produce("d=1 d=2 e=1")
		r.fake.Compact()
		r.expect("OVERTAKEN a=2 b=2 c=1 d=2 e=1 .") // d=1 might have been a tombstone
		r.expect(".")
	})
}

func TestRetention(t *testing.T) {
	withRig(t, func(r *rig) {
		r.produce("a=1 b=1")
		r.must(r.fake.DeleteRecords("t", 0, 1))
		r.expect("b=1 .")
		r.must(r.fake.DeleteRecords("t", 0, 2))
		r.produce("c=1")
		r.expect("c=1 .")
		r.produce("d=1 e=1")
		r.must(r.fake.DeleteRecords("t", 0, 4))
		r.expect("OVERTAKEN e=1 .")
	})
}

func TestPositionWithoutMarks(t *testing.T) {
	withRig(t, func(r *rig) {
		rollBack := r.snapshot()
		r.produce("a=1")
		r.at = Position{TopicID: r.fake.TopicInfo("t").TopicID, Offsets: []int64{1}}
		r.expect(".")
		rollBack()
		r.produce("b=1")
		r.expect("ROLLED-BACK b=1 .")
	})
}

func TestFollow(t *testing.T) {
	withRig(t, func(r *rig) {
		table, c := &Table[string]{Decode: decodeText}, r.client()
		defer c.Close()
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		go func() {
			for at := new(Position); !errors.Is(Follow(ctx, c, "t", at, table), context.Canceled); {
				time.Sleep(time.Second)
			}
		}()
		expect := func(after time.Duration, want string) {
			r.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got := fmt.Sprint(maps.Collect(table.All())); got != want || time.Since(table.Current()) > pollWait {
				r.Fatalf("got %s as of %v ago, want %s", got, time.Since(table.Current()), want)
			}
		}
		r.produce("a=1 b=1")
		expect(0, "map[a:1 b:1]")
		rollBack := r.snapshot()
		r.produce("a")
		expect(time.Minute, "map[b:1]")
		rollBack()
		r.produce("c=1")
		expect(time.Minute, "map[a:1 b:1 c:1]")
		r.must(r.fake.DeleteTopic("t"))
		expect(time.Minute, "map[]")
		r.create(1)
		r.produce("d=1")
		expect(missingWait, "map[d:1]")
		cancel()
		time.Sleep(time.Second)
	})
}

func TestFollowWaitsForARestore(t *testing.T) {
	withRig(t, func(r *rig) {
		var calls transcript
		table, c, restorer := &Table[string]{Decode: decodeText}, r.client(), r.client()
		defer c.Close()
		defer restorer.Close()
		ctx, cancel := context.WithCancel(r.Context())
		done := make(chan error)
		go func() { done <- Follow(ctx, c, "t", new(Position), table) }()
		time.Sleep(time.Second) // it has found the topic that the restore has created
		r.must(r.fake.CreateTopic(systopic.Restores, 1, nil))
		id := r.fake.TopicInfo("t").TopicID
		key := fmt.Appendf(nil, `{"source_id":"old","target_id":%q}`, base64.StdEncoding.EncodeToString(id[:]))
		announce := func(value string) {
			record := &kgo.Record{Topic: systopic.Restores, Key: key, Value: []byte(value)}
			r.must(restorer.ProduceSync(ctx, record).FirstErr())
		}
		expect := func(want string) {
			r.Helper()
			if time.Sleep(time.Minute); fmt.Sprint(maps.Collect(table.All())) != want {
				r.Errorf("got %v, want %s", maps.Collect(table.All()), want)
			}
		}
		announce("\x01b")
		r.produce("revoked=1")
		expect("map[]")
		if err := Refresh(ctx, restorer, "t", new(Position), &calls); !errors.Is(err, errRestoring) || len(calls) != 1 {
			r.Errorf("Refresh calls %q, and returns %v", calls, err)
		}
		r.produce("revoked other=1")
		announce(restoreEnd)
		expect("map[other:1]")
		if cancel(); !errors.Is(<-done, context.Canceled) {
			r.Error("Follow has ended by itself")
		}
	})
}

func decodeText(r *kgo.Record) (string, error) {
	if string(r.Value) == "invalid" {
		return "", errors.New("invalid")
	}
	return string(r.Value), nil
}

func TestTableChangesOnlyWhenCaughtUp(t *testing.T) {
	table := &Table[string]{Decode: decodeText}
	apply := func(key, value string) { table.Apply(&kgo.Record{Key: []byte(key), Value: []byte(value)}) }
	expect := func(want string) {
		t.Helper()
		if got := fmt.Sprint(maps.Collect(table.All()), !table.Current().IsZero(), table.Invalid()); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	apply("a", "1")
	apply("b", "1")
	expect("map[] false 0")
	table.CaughtUp()
	table.Apply(&kgo.Record{Key: []byte("a")})
	apply("a", "2")
	apply("b", "invalid")
	expect("map[a:1 b:1] true 0")
	table.CaughtUp()
	expect("map[a:2] true 1")
	apply("lost", "1")
	table.Reset(RolledBack)
	apply("c", "1")
	expect("map[a:2] false 1")
	table.CaughtUp()
	expect("map[c:1] true 0")
	if value, ok := table.Get("c"); value != "1" || !ok {
		t.Errorf("Get returns %q, %v", value, ok)
	}
}
