package issuer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/topics"
	"sluice/core/leader"
	"sluice/core/systopic"
	"sluice/core/topiclog"
	"sluice/core/wait"
)

const (
	// transactionTimeout is how long a writer that has died can delay readers.
	transactionTimeout = 10 * time.Second
	// Writers that fence each other pause for a random time below a limit that doubles between these.
	conflictPauseMin, conflictPauseMax = 50 * time.Millisecond, 2 * time.Second
)

// Connect returns a new client of the cluster, which the caller closes.
type Connect func(...kgo.Opt) (*kgo.Client, error)

// Store reads and changes the ledger in its topic. It is safe for concurrent use.
type Store struct {
	connect Connect

	turn     chan struct{} // holds a value while the fields below are in use
	table    topiclog.Table[entry]
	position topiclog.Position
}

// NewStore returns a store that has read nothing yet.
func NewStore(connect Connect) *Store {
	return &Store{connect: connect, turn: make(chan struct{}, 1), table: topiclog.Table[entry]{Decode: decodeEntry}}
}

// Update calls decide with the current ledger, and commits its changes unless it returns an error. No other change
// comes between. decide may be called several times, also after an attempt whose outcome is unknown. Its last call sees
// all changes that were committed before Update was called.
func (s *Store) Update(ctx context.Context, decide func(*Ledger) error) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return fmt.Errorf("wait for other changes of %s: %w", systopic.Enrolment, ctx.Err())
	}
	written := int64(-1)
	for pause := wait.Backoff(0); ; {
		retry, err := s.attempt(ctx, &written, decide)
		if !retry || !wait.Sleep(ctx, rand.N(pause.Next(conflictPauseMin, conflictPauseMax))) {
			return err
		}
	}
}

// attempt sets written, if it is negative, to the offset up to which a decision must have read the topic.
func (s *Store) attempt(ctx context.Context, written *int64, decide func(*Ledger) error) (retry bool, err error) {
	client, err := s.connect(kgo.TransactionalID(systopic.Enrolment), kgo.TransactionTimeout(transactionTimeout))
	if err != nil {
		return false, err
	}
	defer client.Close()
	if *written < 0 {
		if *written, err = endOfLog(ctx, client); err != nil {
			return false, err
		}
	}
	if err := s.refresh(ctx, client); err != nil {
		return false, err
	}
	changes, err := s.decide(decide)
	if err != nil || len(changes) == 0 { // a request that changes nothing must not fence the writers
		// A commit is confirmed before its marker is written, and only the marker makes its records readable.
		if at := s.position.Offsets; *written > 0 && (len(at) == 0 || at[0] < *written) {
			return true, fmt.Errorf("read %s: a transaction has not ended yet", systopic.Enrolment)
		}
		return false, err
	}
	if len(s.position.Offsets) == 0 {
		if err := topics.Ensure(ctx, kadm.NewClient(client), systopic.Enrolment); err != nil {
			return false, err
		}
	}
	// This ends the previous writer's transaction and fences that writer. What is read now stays current until the
	// commit, or else the commit fails.
	id, epoch, err := client.ProducerID(ctx)
	if err == nil {
		if err := s.refresh(ctx, client); err != nil {
			return false, err
		}
		if changes, err = s.decide(decide); err != nil || len(changes) == 0 {
			return false, err
		}
		err = commit(ctx, client, changes, id, epoch)
	}
	if err == nil {
		return false, nil
	}
	denied := errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.TransactionalIDAuthorizationFailed)
	return !denied, fmt.Errorf("write to %s: %w", systopic.Enrolment, err)
}

// endOfLog returns the end of the topic including open transactions, or 0 if there is no topic.
func endOfLog(ctx context.Context, client *kgo.Client) (end int64, err error) {
	err = leader.Retry(ctx, func() error {
		logs, err := topiclog.Describe(ctx, client, systopic.Enrolment)
		if err == nil {
			logs[0].Uncommitted = true
			end, _, err = logs[0].Offset(ctx, -1)
		}
		return err
	})
	if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return 0, fmt.Errorf("find the end of %s: %w", systopic.Enrolment, err)
	}
	return end, nil
}

func (s *Store) refresh(ctx context.Context, client *kgo.Client) error {
	return topiclog.Refresh(ctx, client, systopic.Enrolment, &s.position, &s.table)
}

func (s *Store) decide(decide func(*Ledger) error) ([]*kgo.Record, error) {
	ledger := newLedger(&s.table)
	if err := decide(ledger); err != nil {
		return nil, err
	}
	return ledger.records()
}

func commit(ctx context.Context, client *kgo.Client, records []*kgo.Record, id int64, epoch int16) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	for _, result := range leader.ProduceSync(ctx, client, records...) {
		if result.Err != nil {
			return result.Err
		}
		if result.Record.ProducerID != id || result.Record.ProducerEpoch != epoch { // the client has recovered by itself
			return kerr.ProducerFenced
		}
	}
	return client.EndTransaction(ctx, kgo.TryCommit)
}
