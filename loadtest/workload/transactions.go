package workload

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"sluice/loadtest/history"
	"sluice/loadtest/internal/wait"
)

const (
	// transactionOpen is how long a transaction stays open after its last write, so that most faults and moves meet
	// an open one. It is also the pause after an error.
	transactionOpen = 75 * time.Millisecond
	// transactionTimeout is when the cluster aborts what a producer has left open.
	transactionTimeout = 10 * time.Second
	// transactionMax bounds one transaction, from its first record to the answer about its end. What is not known then stays unknown.
	transactionMax = time.Minute
	// abortedOf: one in this many transactions is aborted. Records that take their neighbour's outcome are noticed
	// only where the two outcomes differ.
	abortedOf = 3
	// transactionPartitions of the topic. Each transaction writes a record to all of them.
	transactionPartitions = 4
	// TransactionPartitions is the number of partitions of each of the TransactionTopics.
	TransactionPartitions = transactionPartitions
)

// transactor writes transactions, one record to each partition of a topic, and commits most of them. When it does not learn how one has ended, another producer takes its
// transactional id.
type transactor struct {
	s       *Set
	name    string
	log     *history.Transactions
	number  int64
	client  *kgo.Client // nil: the next transaction begins with a new producer
	reads   bool        // at the end it reads everything, for all transactors
	options []kgo.Opt
	late    LateRequests
}

// beforeKIP890 selects the transaction protocol of clients before Kafka 4.0: the producer adds its partitions itself
// and keeps its epoch from one transaction to the next.
func (c *Config) beforeKIP890(late *LateRequests) []kgo.Opt {
	options := []kgo.Opt{kgo.MaxVersions(kversion.V3_7_0())}
	if c.AvoidLateRequests {
		options = append(options, kgo.WithHooks(late))
	}
	return options
}

// LateRequests is true when a request may still arrive that would change the producer's next transaction.
type LateRequests struct{ atomic.Bool }

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (l *LateRequests) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e2e kgo.BrokerE2E) {
	if k := kmsg.Key(key); e2e.Err() != nil && (k == kmsg.EndTxn || k == kmsg.TxnOffsetCommit) {
		l.Store(true)
	}
}

// newTransactors returns the producers, which alternate between the two protocols. The last reads the topic at the end.
func (s *Set) newTransactors() (list []Workload) {
	log := s.c.History.Transactions()
	for i := range s.c.Transactors {
		t := &transactor{s: s, name: fmt.Sprintf("%s-t%d", s.c.Prefix, i), log: log, reads: i == s.c.Transactors-1}
		t.options = []kgo.Opt{
			kgo.TransactionalID(t.name), kgo.TransactionTimeout(transactionTimeout), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProduceRequestTimeout(produceTimeout),
		}
		if i%2 == 0 {
			t.options = append(t.options, s.c.beforeKIP890(&t.late)...)
		}
		list = append(list, t)
	}
	return list
}

// transactionTopic is the topic of the transactors.
func (s *Set) transactionTopic() string { return s.c.Prefix + "-transactions" }

// TransactionTopics returns the topics that are written in transactions.
func (s *Set) TransactionTopics() []string {
	topics := []string{s.transactionTopic()}
	for _, c := range s.newCopiers() {
		topics = append(topics, c.topic)
	}
	return topics
}

func (t *transactor) Name() string { return "transactions of " + t.name }

func (t *transactor) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := t.next(context.WithoutCancel(ctx), t.number%abortedOf != abortedOf-1); err != nil {
			t.s.stats.Errors.Add(1)
			t.s.c.Logger.Debug("transaction", "producer", t.name, "number", t.number, "error", err)
			t.leave()
			wait.Sleep(ctx, transactionOpen)
		}
	}
	return nil
}

func (t *transactor) leave() {
	if t.client != nil {
		t.client.Close()
		t.client = nil
	}
}

// next writes a transaction and ends it. An error leaves its outcome open.
func (t *transactor) next(ctx context.Context, commit bool) (err error) {
	ctx, cancel := context.WithTimeout(ctx, transactionMax)
	defer cancel()
	if t.late.Swap(false) {
		t.leave()
	}
	if t.client == nil {
		if t.client, err = t.s.c.client(t.options...); err != nil {
			return err
		}
	}
	if err := t.client.BeginTransaction(); err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	t.number++
	t.log.Begin(t.name, t.number, transactionPartitions)
	var records []*kgo.Record
	for p := range int32(transactionPartitions) {
		records = append(records, &kgo.Record{Topic: t.s.transactionTopic(), Partition: p, Value: value(t.name, t.number, t.s.c.Size)})
	}
	if err := t.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	wait.Sleep(ctx, t.s.c.slowed(transactionOpen))
	if err := t.client.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
		return fmt.Errorf("end: %w", err)
	}
	outcome := history.Committed
	if !commit {
		outcome = history.Aborted
		t.s.stats.Aborts.Add(1)
	}
	if _, epoch, err := t.client.ProducerID(ctx); err == nil && epoch == records[0].ProducerEpoch {
		t.s.stats.SameEpoch.Add(1)
	}
	t.log.End(t.name, t.number, outcome)
	t.s.stats.Transactions.Add(1)
	return nil
}

// Finish commits one more transaction, so that nothing is left open, and has everything read and judged.
func (t *transactor) Finish(ctx context.Context) error {
	defer t.leave()
	for {
		err := t.next(ctx, true)
		if err == nil {
			break
		}
		t.leave()
		if !wait.Sleep(ctx, watchEvery) {
			return fmt.Errorf("the last transaction: %w", err)
		}
	}
	if !t.reads {
		return nil
	}
	for {
		reads, err := t.s.readTransactions(ctx, t.s.transactionTopic())
		if err == nil {
			for _, r := range reads {
				writer, number, _ := parse(r.Value)
				t.log.Read(writer, number, int(r.Partition))
			}
			t.log.Judge()
			return nil
		}
		if !wait.Sleep(ctx, watchEvery) {
			return err
		}
	}
}

// errOpen is returned while a transaction holds readers of committed records back.
var errOpen = errors.New("a transaction is still open")

// readTransactions reads all committed records of a topic that is written in transactions.
func (s *Set) readTransactions(ctx context.Context, topic string) (records []*kgo.Record, err error) {
	ctx, cancel := context.WithTimeout(ctx, finalPass)
	defer cancel()
	from := map[int32]kgo.Offset{}
	for p := range int32(transactionPartitions) {
		from[p] = kgo.NewOffset().AtStart()
	}
	client, err := s.c.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.FetchMaxWait(fetchWait))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	until, err := stableEnds(ctx, kadm.NewClient(client), topic)
	if err != nil {
		return nil, err
	}
	for len(until) > 0 { // each log ends with a marker
		fetches := client.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("read transactions: %w: partitions %v are not read to the end", err, until)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset >= until[r.Partition]-1 {
				delete(until, r.Partition)
			}
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
		})
	}
	return records, nil
}

// stableEnds returns the ends of a topic's logs when no transaction is open any more.
func stableEnds(ctx context.Context, adm *kadm.Client, topic string) (map[int32]int64, error) {
	ends, err := adm.ListEndOffsets(ctx, topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return nil, fmt.Errorf("list end offsets: %w", err)
	}
	stable, err := adm.ListCommittedOffsets(ctx, topic)
	if err = errors.Join(err, stable.Error()); err != nil {
		return nil, fmt.Errorf("list last stable offsets: %w", err)
	}
	until := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		if s, _ := stable.Lookup(topic, o.Partition); s.Offset < o.Offset {
			err = fmt.Errorf("%w: %s-%d has last stable offset %d, end offset %d",
				errOpen, topic, o.Partition, s.Offset, o.Offset)
		}
		if o.Offset > 0 {
			until[o.Partition] = o.Offset
		}
	})
	return until, err
}
