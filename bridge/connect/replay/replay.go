// Package replay lists the dead letters of sink connectors, and replays them to the connector that rejected them.
//
// The letters stay in the dead-letter topic. A consumer group for each connector records which of them were replayed,
// so that replays of different connectors and the resends of gateways do not affect each other.
package replay

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect/letter"
	"sluice/bridge/groupoffset"
	"sluice/bridge/health"
	"sluice/bridge/position"
	"sluice/core/leader"
	"sluice/core/systopic"
)

const topic = systopic.DeadLetter

// group returns the consumer group whose offsets record the replayed letters of a connector.
func group(connector string) string { return letter.ReplayTopic(connector) }

// Entry is a dead letter that has not been replayed.
type Entry struct {
	letter.Letter
	Partition int32 // in the dead-letter topic
	Offset    int64 // of its last part
	Damage    error // why the record cannot be recovered, or nil
	// Restored means that the letter is from a backup. It may have been replayed after the backup was taken.
	Restored bool

	// Rejected is why the replay topic did not accept the letter, which remains a dead letter. Only Replay sets it.
	Rejected error

	repeated bool // an earlier entry is the same letter
}

// Queue gives access to the dead letters of connectors. It is for one call of Each or Replay.
type Queue struct {
	client  *kgo.Client
	admin   *kadm.Client
	timeout time.Duration

	replayed map[string]kadm.OffsetResponses // by connector
	seen     map[[sha256.Size]byte]bool
	names    map[string]bool // of the connectors that have letters, replayed or not
}

// ClientOptions returns the options that the client of a Queue needs.
func ClientOptions() []kgo.Opt {
	return append(letter.ProducerOptions(), kgo.KeepControlRecords(), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		groupoffset.ClientOption())
}

// New returns a queue whose requests each take at most timeout.
func New(client *kgo.Client, timeout time.Duration) *Queue {
	return &Queue{client: client, admin: kadm.NewClient(client), timeout: timeout,
		replayed: map[string]kadm.OffsetResponses{}, seen: map[[sha256.Size]byte]bool{}, names: map[string]bool{}}
}

// Connectors returns the sorted names in all letters, replayed or not, after a call of Each or Replay.
func (q *Queue) Connectors() []string { return slices.Sorted(maps.Keys(q.names)) }

// Each calls fn for the letters of a connector, or of all if the name is empty, that have not been replayed.
func (q *Queue) Each(ctx context.Context, connector string, fn func(Entry) error) error {
	return q.scan(ctx, connector, func(e Entry) error {
		if e.repeated {
			return nil
		}
		return fn(e)
	})
}

// Replay hands a connector its letters, and calls done after each. It passes over a letter with Damage. Letters that
// are written meanwhile, such as those that are rejected again, are left for the next replay.
func (q *Queue) Replay(ctx context.Context, connector string, done func(Entry)) error {
	return q.scan(ctx, connector, func(e Entry) error {
		// An interrupt between the two steps would replay the letter twice, so it takes effect only after them.
		step, cancel := context.WithTimeout(context.WithoutCancel(ctx), q.timeout)
		defer cancel()
		if !e.repeated && e.Damage == nil {
			if err := q.hand(step, &e); err != nil {
				return err
			}
		}
		if err := groupoffset.Commit(step, q.client, group(e.Connector), topic, e.Partition, e.Offset+1); err != nil {
			return err
		}
		if !e.repeated {
			done(e)
		}
		return ctx.Err()
	})
}

// hand writes a letter to the replay topic. One that the topic does not accept is appended to the dead letters again,
// so that the group's offset can pass it without losing it.
func (q *Queue) hand(ctx context.Context, e *Entry) error {
	err := letter.Replay(ctx, q.client, e.Letter)
	if !errors.Is(err, kerr.MessageTooLarge) && !errors.Is(err, kerr.RecordListTooLarge) &&
		!errors.Is(err, kerr.InvalidRecord) {
		return err
	}
	e.Rejected = fmt.Errorf("the record %s/%d@%d was not replayed: %w", e.Record.Topic, e.Record.Partition,
		e.Record.Offset, err)
	if err := letter.Write(ctx, q.client, []letter.Letter{e.Letter}); err != nil {
		return fmt.Errorf("%w; writing it back to the dead-letter topic also failed: %w", e.Rejected, err)
	}
	return nil
}

// scan reads the topic from its start, because a committed offset can lie between the parts of a letter.
func (q *Queue) scan(ctx context.Context, connector string, fn func(Entry) error) error {
	restore, err := q.findRestore(ctx)
	if err != nil {
		return err
	}
	var parts letter.Reader
	return q.read(ctx, func(r *kgo.Record, end int64) error {
		if !letter.Is(r) {
			return nil
		}
		name := string(r.Headers[0].Value)
		if q.names[name] = true; connector != "" && name != connector {
			return nil
		}
		l, complete, damage := parts.Add(r)
		if !complete && damage == nil {
			return nil
		}
		offsets, err := q.offsets(ctx, l.Connector)
		if err != nil {
			return err
		}
		// An offset beyond the end belongs to an earlier topic of this name.
		if o, ok := offsets.Lookup(topic, r.Partition); ok && r.Offset < o.At && o.At <= end {
			return nil
		}
		// The ids of letters from earlier releases lack the topic's id, so the contents count too.
		sum := sha256.Sum256(fmt.Appendf(nil, "%s %t %q %s", l.ID(), complete, l.Record.Key, l.Record.Value))
		repeated := q.seen[sum]
		q.seen[sum] = true
		return fn(Entry{Letter: l, Partition: r.Partition, Offset: r.Offset, Damage: damage, repeated: repeated,
			Restored: restore.Wrote(r.Partition, r.Offset)})
	})
}

// findRestore returns which letters a restore has written, or none if the user may not read the offset mappings.
func (q *Queue) findRestore(ctx context.Context) (restore position.Restore, err error) {
	ctx, cancel := context.WithTimeout(ctx, q.timeout)
	defer cancel()
	err = leader.Retry(ctx, func() error {
		restore, err = position.FindRestore(ctx, q.client, topic)
		return err
	})
	if health.Denied(err) {
		return restore, nil
	}
	return restore, err
}

func (q *Queue) offsets(ctx context.Context, connector string) (kadm.OffsetResponses, error) {
	if offsets, ok := q.replayed[connector]; ok {
		return offsets, nil
	}
	ctx, cancel := context.WithTimeout(ctx, q.timeout)
	defer cancel()
	offsets, err := q.admin.FetchOffsets(ctx, group(connector))
	if err = cmp.Or(err, offsets.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("read the offsets of group %s: %w", group(connector), err)
	}
	q.replayed[connector] = offsets
	return offsets, nil
}

// read calls fn for the records that the topic has now, with the end of their partition.
func (q *Queue) read(ctx context.Context, fn func(r *kgo.Record, end int64) error) error {
	ends, err := q.ends(ctx)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil // nothing was rejected yet
	}
	if err != nil {
		return fmt.Errorf("list the offsets of %s: %w", topic, err)
	}
	from := map[int32]kgo.Offset{}
	for partition := range ends {
		from[partition] = kgo.NewOffset().AtStart()
	}
	q.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: from})
	for len(ends) > 0 {
		poll, cancel := context.WithTimeout(ctx, q.timeout)
		fetches := q.client.PollFetches(poll)
		cancel()
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read %s: %w", topic, err)
		}
		for r := range fetches.RecordsAll() {
			end := ends[r.Partition]
			if r.Offset < end {
				if err := fn(r, end); err != nil {
					return err
				}
			}
			if r.Offset+1 >= end {
				delete(ends, r.Partition)
			}
		}
	}
	return nil
}

// ends returns the end offset of each partition that has records.
func (q *Queue) ends(ctx context.Context) (ends map[int32]int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, q.timeout)
	defer cancel()
	err = leader.Retry(ctx, func() error {
		first, err := q.admin.ListStartOffsets(ctx, topic)
		if err = cmp.Or(err, first.Error()); err != nil {
			return err
		}
		last, err := q.admin.ListCommittedOffsets(ctx, topic)
		ends = map[int32]int64{}
		last.Each(func(o kadm.ListedOffset) {
			if o.Offset > first[topic][o.Partition].Offset {
				ends[o.Partition] = o.Offset
			}
		})
		return cmp.Or(err, last.Error())
	})
	return ends, err
}
