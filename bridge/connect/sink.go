package connect

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/position"
)

// Row is a record in the form in which its sink writes it.
type Row struct {
	// Record is the original also if it is replayed from a dead letter, so offsets need not ascend.
	Record *kgo.Record
	// Topic is the id of the record's topic. A topic that is recreated or restored from a backup has a new one. After a
	// restore from a disk snapshot it keeps its id, and new records reuse offsets.
	Topic string
	Value any
}

// Sink is the destination of a connector's records. It is used by one goroutine at a time.
//
// A plain Sink receives each record at least once. One that is also a PositionSink receives it exactly once.
type Sink interface {
	// Open connects to the destination. It is called before the connector joins its group, and again after each error.
	Open(ctx context.Context) error
	// Convert gives a record the form that Write expects. An error is permanent: it depends on the record alone.
	Convert(r *kgo.Record) (any, error)
	// Write returns nil when all rows are durable. It returns a Refusal or Rejections only if one of the rows is at
	// fault, and if none was written or writing them again is harmless. After any other error the rows are retried.
	Write(ctx context.Context, rows []Row) error
	Close()
}

// PositionSink is a Sink that stores its positions atomically with its data. The connector calls Commit, not Write.
type PositionSink interface {
	Sink
	// Describe identifies the destination. It is called when partitions are assigned.
	Describe(ctx context.Context) (Destination, error)
	// Positions reads the positions of a topic from the destination, by partition. Earlier releases stored them by
	// topic id; topicID is the current one.
	Positions(ctx context.Context, topic, topicID string) (map[int32]Stored, error)
	// Commit writes the rows and the moves, or nothing. It returns ErrPositionChanged if the From of a move is not what
	// the destination holds. Other errors are as for Write. There may be no rows.
	Commit(ctx context.Context, rows []Row, moves []Move) error
}

// Destination describes where a PositionSink writes.
type Destination struct {
	// ID differs between the destinations that one connector may have, now or later.
	ID string
	// PerProcess means that each process of the connector has a destination of its own, such as a directory.
	PerProcess bool
	// Empty means that the destination is known to hold no data, whatever its positions are.
	Empty bool
}

// Stored is a partition's position in a destination. The zero value means that there is none.
type Stored struct {
	position.Position
	Found  bool
	Legacy bool // written by an earlier release
}

// Move changes the position of a partition. To.Next can be lower than From.Next.
type Move struct {
	position.Partition
	From Stored
	To   position.Position
}

// ErrPositionChanged means that the destination went back in time, or that another process has written to it.
var ErrPositionChanged = errors.New("the consumer offset that the sink stores in its destination changed " +
	"unexpectedly: the destination was restored, or another process wrote to it")

// Sharer is a Sink with a limit for one Write. The position is committed after each one.
type Sharer interface {
	// Share returns how many of the rows fit into one Write, at least one.
	Share(rows []Row) int
}

// Tender is a Sink with periodic work. Tend is called about once a minute.
type Tender interface {
	Tend(ctx context.Context) error
}

// Refusal is an error that a record causes, and that retrying cannot fix.
type Refusal struct{ Err error }

func (r Refusal) Error() string { return r.Err.Error() }
func (r Refusal) Unwrap() error { return r.Err }

// Rejections is like a Refusal, but identifies the rows at fault, which saves the connector from searching for them. It
// maps their indexes to the reasons. The connector then writes the other rows again.
type Rejections map[int]error

func (r Rejections) Error() string { return fmt.Sprintf("the destination rejected %d records", len(r)) }

// ErrExpired is a reason in Rejections. Connector.Skip applies to it, because a replay would not help.
var ErrExpired = errors.New("a reading is older than the destination's retention period")

// Throttled is the error of a destination that limits the rate of writes.
type Throttled struct {
	Err   error
	After time.Duration // the least delay before the next write; 0 if unknown
}

func (t Throttled) Error() string { return t.Err.Error() }
func (t Throttled) Unwrap() error { return t.Err }

// WriteOnce implements Write for a PositionSink: it commits the rows that are not below the stored positions. It
// trusts the offsets of the rows, which only the connector can verify against their topic.
func WriteOnce(ctx context.Context, sink PositionSink, rows []Row) error {
	var fresh []Row
	var moves []Move
	index := map[position.Partition]int{}
	for _, r := range rows {
		p := position.Partition{Topic: r.Record.Topic, ID: r.Record.Partition}
		if _, ok := index[p]; !ok {
			stored, err := sink.Positions(ctx, p.Topic, r.Topic)
			if err != nil {
				return err
			}
			index[p], moves = len(moves), append(moves, Move{p, stored[p.ID], stored[p.ID].Position})
		}
		to := &moves[index[p]].To
		if to.TopicID != r.Topic {
			*to = position.Position{TopicID: r.Topic}
		}
		if r.Record.Offset >= to.Next {
			fresh = append(fresh, r)
			to.Advance(r.Record)
		}
	}
	return sink.Commit(ctx, fresh, moves)
}
