package downlink

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
	"sluice/core/devicemsg"
	"sluice/core/topiclog"
)

// fetchBytes is the size of one fetch. A larger batch still comes whole.
const fetchBytes = 128 << 10

// fetched is the result of one fetch.
type fetched struct {
	records []devicemsg.Record
	next    int64
	behind  bool // the topic has more committed records
}

// fetch reads committed records from an offset, or from the start of the topic if retention has passed that offset.
// It returns kerr.OffsetOutOfRange if the offset is beyond the end.
func (c *cluster) fetch(ctx context.Context, t topic, offset int64, wait time.Duration) (f fetched, err error) {
	resp, err := t.Fetch(client.ForLongPolls(ctx), offset, wait)
	var records []*kgo.Record
	if err == nil {
		records, f.next, err = resp.Records()
	}
	if err != nil {
		c.forget(t.Topic)
		return f, fmt.Errorf("read %s: %w", t.Topic, err)
	}
	for _, r := range records {
		if !r.Attrs.IsControl() {
			f.records = append(f.records, recordOf(r))
		}
	}
	f.behind = f.next < resp.End
	return f, nil
}

func recordOf(r *kgo.Record) devicemsg.Record {
	return devicemsg.Record{Offset: r.Offset, Appended: r.Timestamp, Key: r.Key, Value: r.Value}
}

// read gives the queue the records of the command topic until something fails.
func (l *Link) read(ctx context.Context) error {
	if err := l.awaitClock(ctx); err != nil {
		return err
	}
	l.cluster.forget(l.topic)
	t, err := l.cluster.topic(ctx, l.topic)
	if err != nil {
		return err
	}
	if err := l.acquire(ctx, t); err != nil {
		return err
	}
	if err := l.verifyPosition(ctx, t); err != nil {
		return err
	}
	// The first fetch does not wait, because stored commands are held until the end of the topic is reached.
	for wait := time.Duration(0); ; wait = l.o.Poll {
		from := l.o.Queue.Position().Next
		f, err := l.cluster.fetch(ctx, t, from, wait)
		if err != nil {
			return err
		}
		if f.next == from && wait > 0 {
			continue
		}
		if err := l.o.Queue.Accept(ctx, f.records, f.next, f.behind); err != nil {
			return err
		}
		if !f.behind {
			if err := l.renewClaim(ctx, t); errors.Is(err, errSuperseded) {
				return nil // the next call waits for the other gateway to go away
			} else if err != nil {
				return err
			}
		}
		l.reading.Set(nil)
	}
}

// confirm looks up the end of the command topic whenever the queue needs it, until something fails. The long poll
// cannot tell: on a dead link it looks the same as on an idle one.
func (l *Link) confirm(ctx context.Context, q confirmer) error {
	for {
		token, changed := q.Arrivals()
		if token != 0 {
			t, err := l.cluster.topic(ctx, l.topic)
			if err != nil {
				return err
			}
			end, _, err := t.Offset(ctx, -1)
			if err != nil {
				l.cluster.forget(t.Topic)
				return err
			}
			q.Confirm(token, t.idText(), end)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// awaitClock waits for the core's time, which the statuses carry.
func (l *Link) awaitClock(ctx context.Context) error {
	changed := l.o.Clock.Changed()
	if _, verified := l.o.Clock.Now(); !verified {
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// verifyPosition rewinds the queue if the topic is no longer the one that it has read.
func (l *Link) verifyPosition(ctx context.Context, t topic) error {
	p := l.o.Queue.Position()
	same, err := l.hasHistory(ctx, t, p)
	if err != nil || same {
		return err
	}
	if p.TopicID != "" {
		l.o.Logger.Warn("the command topic was recreated or restored; reading it from the start, "+
			"and skipping the commands that were already read", "topic", t.Topic)
	}
	stored, _, err := l.foreignClaim(ctx, t)
	if err != nil {
		return err
	}
	l.o.Queue.Rewind(t.idText(), stored.LastMs)
	return nil
}

// hasHistory reports whether the topic still has the records that were read up to a position, apart from retention.
func (l *Link) hasHistory(ctx context.Context, t topic, p devicemsg.Position) (bool, error) {
	if p.TopicID != t.idText() {
		return false, nil
	}
	var last topiclog.Mark
	if p.LastMs != 0 {
		last = topiclog.Mark{Next: p.Last + 1, TimeMs: p.LastMs}
	}
	reason, err := t.Verify(client.ForLongPolls(ctx), last)
	same := reason == ""
	if err == nil && same && last.Next < p.Next { // only aborted records and transaction markers were read after it
		var end int64
		if end, _, err = t.Offset(ctx, -1); err == nil && end >= p.Next {
			err = t.Scan(client.ForLongPolls(ctx), last.Next, p.Next, func(*kgo.Record) { same = false })
		}
		same = same && end >= p.Next
	}
	if err != nil {
		return false, fmt.Errorf("read %s: %w", t.Topic, err)
	}
	return same, nil
}
