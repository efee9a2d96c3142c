package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/core/leader"
)

// tail reads the committed records of some topics in steps, each from where the previous one ended. It remembers only
// offsets, so each step may use another client.
type tail struct {
	since     time.Time // where a partition without a position begins; zero for its start
	positions map[tailPartition]*tailPosition
}

type tailPartition struct {
	topic string
	id    int32
}

type tailPosition struct {
	topicID kadm.TopicID
	next    int64
}

// tailEnd is the last stable offset of a partition at some moment.
type tailEnd struct {
	detail kadm.TopicDetail
	offset int64
}

type tailEnds map[tailPartition]tailEnd

// errLogChanged reports that the offsets of a tail now belong to other records.
var errLogChanged = errors.New("the topic was recreated or truncated")

// stableEnds returns the ends of the topics' partitions. Topics that do not exist are left out.
func (c *Client) stableEnds(ctx context.Context, topics ...string) (ends tailEnds, err error) {
	if len(topics) == 0 {
		return nil, nil
	}
	err = leader.Retry(ctx, func() error {
		metadata, err := c.adm.Metadata(ctx, topics...)
		if err != nil {
			return fmt.Errorf("describe %s: %w", topics[0], err)
		}
		maps.DeleteFunc(metadata.Topics, func(_ string, t kadm.TopicDetail) bool {
			return errors.Is(t.Err, kerr.UnknownTopicOrPartition)
		})
		if ends = (tailEnds{}); len(metadata.Topics) == 0 {
			return nil
		}
		listed, err := c.adm.ListCommittedOffsets(ctx, metadata.Topics.Names()...)
		for name, t := range metadata.Topics {
			for id := range t.Partitions {
				o, ok := listed.Lookup(name, id)
				if err = cmp.Or(err, o.Err); !ok {
					err = cmp.Or[error](err, kerr.LeaderNotAvailable)
				}
				ends[tailPartition{name, id}] = tailEnd{t, o.Offset}
			}
			if err = cmp.Or(t.Err, err); err != nil {
				return fmt.Errorf("read %s: %w", name, err)
			}
		}
		return nil
	})
	return ends, err
}

// read visits the records between the previous step and ends. After an error it can be called again.
func (t *tail) read(ctx context.Context, c *Client, ends tailEnds, visit func(topic string, r fetchedRecord)) error {
	if err := t.begin(ctx, c, ends); err != nil {
		return err
	}
	for p, end := range ends {
		at, reader := t.positions[p], topicReader{Client: c, topic: p.topic, detail: end.detail}
		if at.topicID != end.detail.ID || at.next > end.offset {
			return errLogChanged
		}
		for at.next < end.offset {
			_, next, err := reader.fetch(ctx, p.id, at.next, end.offset, func(r fetchedRecord) {
				if r.offset >= at.next && r.transaction == "" {
					visit(p.topic, r)
				}
			})
			if err != nil {
				return fmt.Errorf("read %s: %w", p.topic, err)
			}
			at.next = next
		}
	}
	return nil
}

// begin gives a position to the partitions that have none.
func (t *tail) begin(ctx context.Context, c *Client, ends tailEnds) (err error) {
	var topics []string
	for p, end := range ends {
		if t.positions[p] == nil && p.id == 0 && end.offset > 0 && !t.since.IsZero() {
			topics = append(topics, p.topic)
		}
	}
	var starts kadm.ListedOffsets
	if len(topics) > 0 {
		if starts, err = c.adm.ListOffsetsAfterMilli(ctx, max(0, t.since.UnixMilli()), topics...); err != nil {
			return fmt.Errorf("look up offsets by timestamp in topic %s: %w", topics[0], err)
		}
	}
	for p, end := range ends {
		if t.positions[p] == nil {
			start, _ := starts.Lookup(p.topic, p.id) // without it, reading from the start loses nothing
			t.seek(p, end, min(max(0, start.Offset), end.offset))
		}
	}
	return nil
}

func (t *tail) seek(p tailPartition, end tailEnd, offset int64) {
	if t.positions == nil {
		t.positions = map[tailPartition]*tailPosition{}
	}
	t.positions[p] = &tailPosition{end.detail.ID, offset}
}
