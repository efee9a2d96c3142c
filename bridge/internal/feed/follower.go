package feed

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/health"
	"sluice/bridge/internal/idle"
	"sluice/bridge/position"
	"sluice/core/wait"
)

const (
	// tick is the longest time between two calls of Follower.Tick while the cluster responds.
	tick = 250 * time.Millisecond
	// leadMax is how many records a follower may be ahead of a reader and still wait for it: a fraction of a second's
	// work.
	leadMax = 2 * pollMax
	// rawLeadMax replaces it for a follower that decodes nothing: a few seconds' work. Such a follower outruns the
	// reader in any burst, and would then fetch every record a second time until the burst ends.
	rawLeadMax = 50 * pollMax
)

// Follower is a consumer that needs recent records soon, and stores no positions. Its functions are called one at a
// time, from any goroutine, and delay the whole feed while they run.
type Follower struct {
	ClientID string
	Topics   []string
	Log      *position.Log
	Health   *health.Monitor
	// Raw says that the follower needs no readings. Record.Message and Record.Result may then be nil.
	Raw bool
	// Since returns the time at which to begin in a partition that is new to the follower.
	Since func() time.Time
	// Take receives a record.
	Take func(*Record)
	// Tick is called a few times a second. It may return offsets from which Take is to get the records again.
	Tick func(Progress) (rewind map[position.Partition]int64)
	// Reset, if not nil, is called when offsets that Take has received now belong to other records.
	Reset func(position.Partition)
	// Counts, if not nil, makes the follower's records discover devices for the registry. It reports whether a record
	// also enters the registry's counts, and is called before the record is decoded. At most one follower has it.
	Counts func(*kgo.Record) bool
}

// Progress says how current a follower is.
type Progress struct {
	Backlog int64     // the offsets that remain to be read
	Current time.Time // when there last were none; zero before the first time
}

// follower is guarded by Feed.mu.
type follower struct {
	Follower
	feed      *Feed
	positions map[position.Partition]position.Position
	// doubted are the partitions whose log has changed under another reader. Only the follower's own reader can
	// translate its positions in them.
	doubted  map[position.Partition]bool
	own      *Reader // nil while others cover all topics; written only by Follow
	progress Progress
}

// Follow delivers records to a follower until ctx ends.
func (f *Feed) Follow(ctx context.Context, o Follower) {
	w := &follower{
		Follower: o, feed: f,
		positions: map[position.Partition]position.Position{}, doubted: map[position.Partition]bool{},
	}
	f.mu.Lock()
	f.followers = append(f.followers, w)
	f.mu.Unlock()
	for ctx.Err() == nil {
		if topics, reopen := w.plan(); reopen {
			w.read(topics)
		}
		if w.own != nil {
			w.own.Poll(ctx, idle.Align(tick), nil)
		} else {
			wait.Sleep(ctx, idle.Align(tick))
		}
	}
	f.mu.Lock()
	f.followers = slices.DeleteFunc(f.followers, func(other *follower) bool { return other == w })
	f.mu.Unlock()
	w.read(nil)
}

func (w *follower) since() time.Time {
	w.feed.mu.Lock()
	defer w.feed.mu.Unlock()
	return w.Since()
}

// read replaces the follower's own reader with one for the topics, if there are any.
func (w *follower) read(topics []string) {
	if w.own != nil {
		w.own.Close()
		w.own = nil
	}
	if len(topics) == 0 {
		w.Health.Set(nil)
		return
	}
	w.feed.mu.Lock()
	stored := maps.Clone(w.positions)
	w.feed.mu.Unlock()
	maps.DeleteFunc(stored, func(name position.Partition, _ position.Position) bool {
		return !slices.Contains(topics, name.Topic)
	})
	o := ReaderOptions{ClientID: w.ClientID, Topics: topics, Log: w.Log, Health: w.Health, Stored: stored}
	w.own = w.feed.open(o, w)
}

// plan reports the progress to the follower, and returns the topics that it must read itself.
func (w *follower) plan() (topics []string, reopen bool) {
	w.feed.mu.Lock()
	defer w.feed.mu.Unlock()
	w.noteProgress()
	if offsets := w.Tick(w.progress); len(offsets) > 0 {
		rewound := position.NewReader(position.ReaderOptions{Stored: w.positions})
		rewound.Rewind(offsets)
		w.positions = rewound.Positions()
	}
	topics = slices.DeleteFunc(slices.Clone(w.Topics), func(topic string) bool { return w.cover(topic) != nil })
	if w.own == nil {
		return topics, len(topics) > 0
	}
	for name, p := range w.own.positions {
		mine, known := w.positions[name]
		reopen = reopen || !known || !leadsTo(p, mine)
	}
	return topics, reopen || !slices.Equal(topics, w.own.o.Topics)
}

func (w *follower) noteProgress() {
	var sources []*Reader
	for _, topic := range w.Topics {
		r := w.cover(topic)
		if r == nil && (w.own == nil || !slices.Contains(w.own.o.Topics, topic)) {
			return // nothing is known until its own reader has been polled
		}
		if r == nil {
			r = w.own
		}
		if !slices.Contains(sources, r) {
			sources = append(sources, r)
		}
	}
	backlog, current := int64(0), time.Now()
	for _, r := range sources {
		if backlog += r.backlog; r.current.Before(current) {
			current = r.current
		}
	}
	if w.progress.Backlog = backlog; current.After(w.progress.Current) {
		w.progress.Current = current
	}
}

// leadsTo reports whether a reader at one position will come to another, and so leaves no gap after it.
func leadsTo(reader, p position.Position) bool {
	return reader.TopicID == p.TopicID && reader.Next <= p.Next
}

// cover returns another reader on which the follower can rely for a topic, or nil.
func (w *follower) cover(topic string) *Reader {
	now := time.Now()
	for _, r := range w.feed.readers {
		// Followers rely on each other in one direction only, so that two never close their readers for each other's.
		senior := r.owner == nil || w.Raw && !r.owner.Raw
		if senior && slices.Contains(r.o.Topics, topic) && r.pausedAt(now) <= pauseMax &&
			r.o.Health.State().Cause == "" && w.isJustAhead(r, topic) {
			return r
		}
	}
	return nil
}

// isJustAhead reports whether the follower is at or a little after a reader's position in all partitions of a topic.
func (w *follower) isJustAhead(r *Reader, topic string) bool {
	lead, found := int64(0), false
	for name := range w.positions {
		if _, read := r.positions[name]; name.Topic == topic && !read {
			return false
		}
	}
	for name, p := range r.positions {
		if name.Topic != topic {
			continue
		}
		mine, known := w.positions[name]
		if !known || w.doubted[name] || !leadsTo(p, mine) {
			return false
		}
		lead, found = lead+mine.Next-p.Next, true
	}
	near := lead <= leadMax || w.Raw && lead <= rawLeadMax
	return near && (found || !r.current.IsZero()) // a topic that does not exist has no positions
}

// accepts reports whether the records that a reader has just polled from a partition, up to the position after,
// continue those that the follower has received.
func (w *follower) accepts(r *Reader, name position.Partition, after position.Position) bool {
	if !slices.Contains(w.Topics, name.Topic) || r.owner != nil && r.owner.Raw && !w.Raw {
		return false
	}
	before, read := r.positions[name]
	mine, known := w.positions[name]
	if r.owner != w {
		if r.reset[name] && known {
			w.doubted[name] = true
		}
		return known && read && !w.doubted[name] && leadsTo(before, mine) && after.TopicID == mine.TopicID
	}
	if r.source.CaughtUp() || after != before { // the reader has verified its position
		delete(w.doubted, name)
	}
	if r.reset[name] && known {
		if delete(w.positions, name); w.Reset != nil {
			w.Reset(name)
		}
		w.positions[name] = position.Position{TopicID: after.TopicID}
		return true
	}
	return !known || leadsTo(before, mine)
}
