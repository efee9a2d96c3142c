package workload

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/loadtest/history"
	"sluice/loadtest/internal/wait"
)

// copyEvery is the pause between two transactions of a copier.
const copyEvery = 100 * time.Millisecond

// copier reads the committed records of the transactors in a group and writes each to another topic, together with its offset: what stream processors do exactly once. When a
// transaction has an unknown end, another producer takes the transactional id and goes on where the group is.
type copier struct {
	s       *Set
	topic   string // of the copies; also the group id and the transactional id
	options []kgo.Opt
	late    LateRequests
	session *kgo.GroupTransactSession // nil: the next transaction begins with a new one
}

// newCopiers returns a copier for each transaction protocol.
func (s *Set) newCopiers() []*copier {
	if s.c.NoCopiers {
		return nil
	}
	older := &copier{s: s, topic: s.c.Prefix + "-copies-older"}
	older.options = s.c.beforeKIP890(&older.late)
	return []*copier{{s: s, topic: s.c.Prefix + "-copies"}, older}
}

func (c *copier) Name() string { return "copies in " + c.topic }

func (c *copier) Run(ctx context.Context) error {
	defer c.leave()
	for ctx.Err() == nil {
		c.next(ctx)
		wait.Sleep(ctx, c.s.c.slowed(copyEvery))
	}
	return nil
}

func (c *copier) leave() {
	if c.session != nil {
		c.session.Close()
		c.session = nil
	}
}

// next copies what there is, and begins anew after an error.
func (c *copier) next(ctx context.Context) {
	if err := c.transfer(ctx); err != nil {
		c.s.stats.Errors.Add(1)
		c.s.c.Logger.Debug("copy", "error", err)
		c.leave()
	}
}

func (c *copier) transfer(ctx context.Context) (err error) {
	if c.late.Swap(false) {
		c.leave()
	}
	if c.session == nil {
		id := c.topic
		c.session, err = kgo.NewGroupTransactSession(append(c.s.c.options(
			kgo.TransactionalID(id), kgo.TransactionTimeout(transactionTimeout), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProduceRequestTimeout(produceTimeout),
			kgo.ConsumerGroup(id), kgo.ConsumeTopics(c.s.transactionTopic()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.SessionTimeout(sessionTimeout), kgo.HeartbeatInterval(heartbeatEvery), kgo.FetchMaxWait(fetchWait),
			kgo.RebalanceTimeout(transactionTimeout), // also limits the wait for a JoinGroup on a half-open connection
		), c.options...)...)
		if err != nil {
			return fmt.Errorf("configure client: %w", err)
		}
	}
	poll, cancel := context.WithTimeout(ctx, 2*fetchWait)
	fetches := c.session.PollFetches(poll)
	cancel()
	if fetches.NumRecords() == 0 {
		return nil
	}
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), transactionMax)
	defer cancel()
	if err := c.session.Begin(); err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	var copies []*kgo.Record
	fetches.EachRecord(func(r *kgo.Record) {
		copies = append(copies, &kgo.Record{Topic: c.topic, Partition: r.Partition, Value: r.Value})
	})
	written := c.session.ProduceSync(ctx, copies...).FirstErr()
	committed, err := c.session.End(ctx, kgo.TransactionEndTry(written == nil))
	if committed {
		c.s.stats.Copies.Add(int64(len(copies)))
	}
	return errors.Join(written, err)
}

// Finish copies what is left, and compares the copies with what was committed: each record has to be there once.
func (c *copier) Finish(ctx context.Context) error {
	defer c.leave()
	for {
		for copied := int64(-1); copied < c.s.stats.Copies.Load(); { // comparing takes far longer than copying
			copied = c.s.stats.Copies.Load()
			c.next(ctx)
		}
		done, err := c.compare(ctx)
		if done {
			return nil
		}
		if !wait.Sleep(ctx, watchEvery) {
			return errors.Join(errors.New("the transactional copy is incomplete"), err)
		}
	}
}

// compare returns false while records are missing.
func (c *copier) compare(ctx context.Context) (done bool, err error) {
	sources, err := c.s.readTransactions(ctx, c.s.transactionTopic())
	if err != nil {
		return false, err
	}
	copies, err := c.s.readTransactions(ctx, c.topic)
	if err != nil || len(copies) < len(sources) {
		return false, err
	}
	log := c.s.c.History.Transactions()
	for _, r := range sources {
		writer, number, _ := parse(r.Value)
		log.Begin(c.writer(writer), copyNumber(number, r.Partition), 1)
		log.End(c.writer(writer), copyNumber(number, r.Partition), history.Committed)
	}
	for _, r := range copies {
		writer, number, _ := parse(r.Value)
		log.Read(c.writer(writer), copyNumber(number, r.Partition), 0)
	}
	log.Judge()
	return true, nil
}

// writer names the copies of a writer's records in violations.
func (c *copier) writer(source string) string { return source + " in " + c.topic }

// copyNumber numbers the records of a writer's transactions, which have one for each partition.
func copyNumber(transaction int64, partition int32) int64 {
	return transaction*transactionPartitions + int64(partition)
}
