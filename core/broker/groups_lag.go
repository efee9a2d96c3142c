package broker

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/coordinator"
	"sluice/core/group"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/replica"
	"sluice/core/share"
)

// The lag of groups is measured when the metrics are read. The coordinator knows the committed offsets, and the leader of each partition knows what follows them.
const (
	// lagPeriod is how long the figures are served again, so that several scrapers cost no more than one.
	lagPeriod = 10 * time.Second
	// lagTimeout bounds how long a scrape waits for the coordinators of this node, and again for the partitions' leaders.
	lagTimeout = time.Second
	// lagSeriesMax bounds the topics of groups that have series: clients make groups as they like.
	// Limit: Pairs of group and topic for which a node reports lag metrics.
	lagSeriesMax = 1000
	// lagOffsetsMax bounds the partitions that are looked at. Each that a group is behind in costs a read of its log's index.
	lagOffsetsMax = 10_000
	// lagNameBytesMax bounds the name of a group that has series; Kafka allows 32 KiB.
	lagNameBytesMax = 1 << 10
)

// groupLag is what was measured last.
type groupLag struct {
	mu struct {
		sync.Mutex
		at   time.Time
		text []byte
	}
}

// write writes the last figures, or new ones when those are old. Other scrapes wait meanwhile.
func (l *groupLag) write(w io.Writer, measure func() []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.at.IsZero() || time.Since(l.mu.at) >= lagPeriod {
		l.mu.text, l.mu.at = measure(), time.Now()
	}
	w.Write(l.mu.text)
}

// topicProgress is how far a group has consumed a topic.
type topicProgress struct {
	group, topic string
	partitions   []partitionProgress
}

// partitionProgress is a committed offset, or the start offset of a share group.
type partitionProgress struct {
	replica.Position
	done int64 // records after the offset that a share group has finished
}

// measureLag returns the samples of all groups that this node coordinates.
func (g *groups) measureLag() []byte {
	topics, omitted, backupMs := g.progress()
	var text bytes.Buffer
	if backupMs > 0 {
		fmt.Fprintf(&text, "sluice_group_backup_age_seconds %d\n", max(g.b.opts.Now().UnixMilli()-backupMs, 0)/1000)
	}
	fmt.Fprintf(&text, "sluice_group_lag_omitted_topics %d\n", omitted)
	for i, lag := range g.lagOf(topics) {
		if lag.Known {
			labels := fmt.Sprintf(`{group="%s",topic="%s"}`, labelValue(topics[i].group), labelValue(topics[i].topic))
			fmt.Fprintf(&text, "sluice_group_lag_records%s %d\n", labels, lag.Records)
			fmt.Fprintf(&text, "sluice_group_lag_seconds%s %g\n", labels, float64(lag.AgeMs)/1000)
		}
	}
	return text.Bytes()
}

// progress returns the progress of consumer groups and share groups within the limits, the number of topics that
// were omitted, and the time of the last backup if this node coordinates its group.
func (g *groups) progress() (topics []topicProgress, omitted int, backupMs int64) {
	ctx, cancel := context.WithTimeout(context.Background(), lagTimeout)
	defer cancel()
	var requests []*coordinator.Request
	for _, t := range g.Terms() {
		if !t.Loading() {
			requests = append(requests, t.Ask(ctx, func(t coordinator.Ticket) group.Event { return group.ListOffsets{Ticket: t, Max: lagOffsetsMax} }))
		}
	}
	for _, r := range requests {
		if a, err := r.Wait(ctx); err == nil { // else another node has these groups now
			for _, t := range a.(group.ListOffsetsResponse).Topics {
				topics = append(topics, g.b.consumerProgress(t))
			}
			omitted += a.(group.ListOffsetsResponse).Left
			backupMs = max(backupMs, a.(group.ListOffsetsResponse).BackupMs)
		}
	}
	shareGroups, left := g.b.shares().ListPositions(ctx, lagOffsetsMax)
	for _, listed := range shareGroups {
		topics = append(topics, g.b.shareProgress(listed)...)
	}
	found := len(topics)
	topics = fitting(topics)
	return topics, omitted + left + found - len(topics), backupMs
}

func (b *Broker) consumerProgress(t group.TopicOffsets) topicProgress {
	out := topicProgress{group: t.Group, topic: t.Topic}
	for index, o := range t.Offsets {
		if id, ok := b.topicOf(t.Topic, o.TopicID); ok && o.Offset >= 0 {
			offset := b.ctl.Image().Partition(id, index).Resume(o.Offset, o.Truncation)
			at := replica.Position{Topic: id, Index: index, Offset: offset}
			out.partitions = append(out.partitions, partitionProgress{Position: at})
		}
	}
	return out
}

func (b *Broker) shareProgress(g share.Listed) (topics []topicProgress) {
	for _, p := range g.Partitions { // sorted by topic
		topic := b.ctl.Image().TopicByID(meta.TopicID(p.Partition.Topic))
		if topic == nil || p.Start < 0 {
			continue
		}
		if len(topics) == 0 || topics[len(topics)-1].topic != topic.Name {
			topics = append(topics, topicProgress{group: g.Group, topic: topic.Name})
		}
		p = b.rewound(p)
		t, at := &topics[len(topics)-1], replica.Position{Topic: topic.ID, Index: p.Partition.Index, Offset: p.Start}
		t.partitions = append(t.partitions, partitionProgress{at, p.Done})
	}
	return topics
}

// fitting returns the topics that are within the bounds: the first ones by name, so that they are the same each time.
func fitting(topics []topicProgress) []topicProgress {
	topics = slices.DeleteFunc(topics, func(t topicProgress) bool { return len(t.group) > lagNameBytesMax })
	slices.SortFunc(topics, func(a, b topicProgress) int {
		return cmp.Or(strings.Compare(a.group, b.group), strings.Compare(a.topic, b.topic))
	})
	offsets := 0
	for i, t := range topics {
		if offsets += len(t.partitions); i == lagSeriesMax || offsets > lagOffsetsMax {
			return topics[:i]
		}
	}
	return topics
}

// lagOf returns the lag of each group in its topic: the records of all partitions, and the age of the oldest.
// Partitions whose leader does not respond are left out.
func (g *groups) lagOf(topics []topicProgress) []replica.Lag {
	var positions []replica.Position
	for _, t := range topics {
		for _, p := range t.partitions {
			positions = append(positions, p.Position)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), lagTimeout)
	defer cancel()
	lags, sums := g.b.ctl.Lags(ctx, positions), make([]replica.Lag, len(topics))
	for i, t := range topics {
		for j, lag := range lags[:len(t.partitions)] {
			sums[i].Known = sums[i].Known || lag.Known
			sums[i].Records += max(lag.Records-t.partitions[j].done, 0)
			sums[i].AgeMs = max(sums[i].AgeMs, lag.AgeMs)
		}
		lags = lags[len(t.partitions):]
	}
	return sums
}

// topicOf returns the id of a committed offset's topic, if it is still there; see topicExists.
func (b *Broker) topicOf(name string, id group.TopicID) (meta.TopicID, bool) {
	if id != (group.TopicID{}) {
		return meta.TopicID(id), b.ctl.Image().TopicByID(meta.TopicID(id)) != nil
	}
	if t := b.ctl.Image().Topic(name); t != nil {
		return t.ID, true
	}
	return meta.TopicID{}, false
}

var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// labelValue is a name that clients chose in Prometheus' text format.
func labelValue(name string) string { return labelEscapes.Replace(strings.ToValidUTF8(name, "\uFFFD")) }

// addReadableOffsets serves the ListOffsets extension with which admin clients compute lag (kafka.ReadableOffsets).
// The partitions of resp are in the order of req.
func (b *Broker) addReadableOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	for i, t := range req.Topics {
		for j, in := range t.Partitions {
			out, offsets := &resp.Topics[i].Partitions[j], kafka.ReadableOffsets(&in.UnknownTags)
			if len(offsets) == 0 || out.ErrorCode != kcode.None {
				continue
			}
			if topic := b.ctl.Image().Topic(t.Topic); topic != nil {
				if p, _, ok := b.ctl.Local(topic.ID, in.Partition); ok {
					kafka.SetReadableOffsets(&out.UnknownTags, nextReadable(ctx, p, offsets))
				}
			}
		}
	}
}

// nextReadable returns the next readable offset for each offset, until ctx is done or a read fails.
func nextReadable(ctx context.Context, p *partition.Partition, offsets []int64) (readable []int64) {
	for _, offset := range offsets {
		next, err := p.NextReadable(max(offset, p.Start()))
		if err != nil || ctx.Err() != nil {
			break
		}
		readable = append(readable, next)
	}
	return readable
}
