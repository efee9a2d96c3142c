package stream

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/health"
	"sluice/core/topiclog"
)

const (
	// transactionTimeout is how long a transaction that a dead bridge left holds back readers.
	transactionTimeout = 10 * time.Second
	// probeTimeout is what the cluster gets to say whether it has transactions.
	probeTimeout = 5 * time.Second
)

// ledger writes what a bridge finds in the topics of one partition of StateTopic. States and changes of alerts come into their topics in one transaction,
// which also keeps a bridge from writing after another one has taken over. Where the cluster has no transactions, the states come first.
type ledger struct {
	s         *evaluator
	partition int32
	health    *health.Monitor
	opened    time.Time
	term      int64
	written   atomic.Int64 // where the partition ends, as far as this ledger wrote it
	mu        sync.Mutex   // held during a transaction
	client    *kgo.Client  // nil without transactions
}

// openLedger ends what an earlier bridge has begun.
func (s *evaluator) openLedger(ctx context.Context, partition int32) *ledger {
	l := &ledger{s: s, partition: partition, opened: time.Now()}
	client, err := s.newProducer(
		kgo.TransactionalID(fmt.Sprintf("%s.%d", s.groupID, partition)), kgo.TransactionTimeout(transactionTimeout))
	if err != nil {
		s.o.Logger.Info("Kafka transactions are unavailable; writing alerts without transactions", "error", err)
		return l
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if _, _, err := client.ProducerID(ctx); err != nil {
		client.Close()
		s.o.Logger.Info("Kafka transactions are unavailable; writing alerts without transactions", "error", err)
		return l
	}
	l.client = client
	return l
}

func (l *ledger) close() {
	if l.client != nil {
		l.client.Close()
	}
}

// together tells whether states and changes come into their topics at once.
func (l *ledger) together() bool { return l.client != nil }

// put writes states, and then changes. After an error the ledger is of no use any more.
func (l *ledger) put(ctx context.Context, states []State, changes []Change) error {
	if len(states)+len(changes) == 0 {
		return nil
	}
	err := l.transact(ctx, states, changes)
	if err == nil && (len(changes) > 0 || time.Since(l.opened) > saveInterval) {
		l.health.Set(nil) // storing a first position is no progress if the alerts cannot be written after it
	}
	return err
}

func (l *ledger) transact(ctx context.Context, states []State, changes []Change) error {
	if !l.together() {
		return l.write(ctx, l.s.client, states, changes)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.client.BeginTransaction(); err != nil {
		return fmt.Errorf("begin a transaction: %w", err)
	}
	if err := l.write(ctx, l.client, states, changes); err != nil {
		return err // closing the client leaves the transaction to the next ledger, which aborts it
	}
	if err := l.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("commit a transaction: %w", err)
	}
	if len(states) > 0 {
		l.written.Add(1) // its marker
	}
	return nil
}

func (l *ledger) write(ctx context.Context, client *kgo.Client, states []State, changes []Change) error {
	header := []kgo.RecordHeader{{Key: termHeader, Value: fmt.Append(nil, l.term)}}
	records := make([]*kgo.Record, len(states))
	for i, st := range states {
		key := append([]byte(l.s.prefix), st.Key...)
		records[i] = &kgo.Record{Topic: StateTopic, Partition: l.partition, Key: key, Value: st.Value, Headers: header}
	}
	if len(records) > 0 {
		if err := topiclog.Append(ctx, client, records...).FirstErr(); err != nil {
			return err
		}
		l.written.Store(records[len(records)-1].Offset + 1)
	}
	if len(changes) == 0 {
		return nil
	}
	return Publish(ctx, client, changes...)
}
