package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"sluice/core/record"
)

// Query selects what Find returns.
type Query struct {
	Cluster string   // may be empty if only one cluster has the topics
	Topics  []string // nil for all
	// At selects the topics and lives that had begun by then, where a name or a partition has several. Zero means now.
	At time.Time
}

// Stored is a topic as a store describes it.
type Stored struct {
	Topic
	Cluster, ID string
	Began       time.Time    // of its newest life
	Logs        []*StoredLog // by partition; nil where the store has no records
	// Earlier is the latest Query.At that selects other records under this name, or zero if there are none.
	Earlier time.Time
}

// StoredLog is the tiered part of a partition. It belongs to one goroutine.
type StoredLog struct {
	Start, End int64
	// Arrived is a time by which all its records had arrived, and MaxTimestamp the largest timestamp among them.
	Arrived, MaxTimestamp time.Time

	s       *Store
	head    *head
	segment Extent // that was read last
	index   *trailer
}

// ErrClusters is returned if several clusters have tiered topics that match a query.
var ErrClusters = errors.New("the location has the tiered storage of several clusters")

// Find returns the topics of a store, sorted by name. It omits deleted topics, and those without records.
func (s *Store) Find(ctx context.Context, q Query) ([]Stored, error) {
	heads, err := s.loadHeads(ctx, path.Join(headsDir, q.Cluster))
	if err != nil {
		return nil, err
	}
	heads = slices.DeleteFunc(heads, func(h *head) bool {
		return h.Deleted && !h.Shared || h.Log.End() == h.Log.Start ||
			!q.At.IsZero() && h.Log.Began > q.At.UnixMilli() ||
			len(q.Topics) > 0 && !slices.Contains(q.Topics, h.Topic.Name)
	})
	slices.SortFunc(heads, func(a, b *head) int {
		return cmp.Or(strings.Compare(a.Topic.Name, b.Topic.Name), cmp.Compare(b.Log.Began, a.Log.Began))
	})
	if err := oneCluster(heads); err != nil {
		return nil, err
	}
	var topics []Stored
	for len(heads) > 0 {
		n := slices.IndexFunc(heads, func(h *head) bool { return h.Topic.Name != heads[0].Topic.Name })
		if n < 0 {
			n = len(heads)
		}
		topics, heads = append(topics, s.stored(heads[:n])), heads[n:]
	}
	return topics, nil
}

func oneCluster(heads []*head) error {
	written := map[string]int64{}
	for _, h := range heads {
		written[h.Cluster] = max(written[h.Cluster], h.Written)
	}
	if len(written) <= 1 {
		return nil
	}
	var list []string
	for _, id := range slices.Sorted(maps.Keys(written)) {
		list = append(list, fmt.Sprintf("%s (last written %s)", id, timeOf(written[id]).Format(time.RFC3339)))
	}
	return fmt.Errorf("%w: %s", ErrClusters, strings.Join(list, ", "))
}

func timeOf(ms int64) time.Time { return time.UnixMilli(ms).UTC() }

// stored combines the heads of one topic name, of which the newest life comes first.
func (s *Store) stored(heads []*head) Stored {
	newest, logs, partitions := heads[0], map[int32]*head{}, 0
	t := Stored{Cluster: newest.Cluster, ID: newest.TopicID, Began: timeOf(newest.Log.Began)}
	for i, h := range heads {
		if h.TopicID != t.ID || logs[h.Index] != nil {
			if successor := heads[i-1]; t.Earlier.IsZero() {
				if h.TopicID == t.ID {
					successor = logs[h.Index]
				}
				t.Earlier = timeOf(successor.Log.Began - 1)
			}
			continue
		}
		logs[h.Index], partitions = h, max(partitions, h.Topic.Partitions, int(h.Index)+1)
		if h.Written > newest.Written {
			newest = h
		}
	}
	t.Topic, t.Logs = newest.Topic, make([]*StoredLog, partitions)
	for index, h := range logs {
		all := pageOf(h.Log.Extents, h.Written)
		t.Logs[index] = &StoredLog{Start: h.Log.Start, End: h.Log.End(), Arrived: timeOf(all.Arrived),
			MaxTimestamp: timeOf(all.MaxTimestamp), s: s, head: h}
	}
	return t
}

// Read returns the batches of the block that contains offset, without markers and aborted transactions, and the offset
// after the block. The first batches may end before offset.
func (l *StoredLog) Read(ctx context.Context, offset int64) (committed []byte, next int64, err error) {
	at := l.head.Place
	if offset < l.Start {
		return nil, 0, fmt.Errorf("offset %d has expired: the tiered records now start at %d", offset, l.Start)
	}
	if l.index == nil || offset < l.segment.Base || offset >= l.segment.Next {
		l.index = nil
		if l.segment, err = l.head.Log.segment(offset, l.s.pages(ctx, at)); err != nil {
			return nil, 0, err
		}
		if l.index, err = l.s.readTrailer(ctx, at, l.segment); err != nil {
			return nil, 0, err
		}
	}
	b := l.index.blockAfter(offset)
	data, err := l.s.readBlock(ctx, at.object(l.segment), b)
	if err != nil {
		return nil, 0, err
	}
	aborted := map[int64][]Aborted{}
	for _, a := range l.index.abortedIn(l.segment.Base, b.Next) {
		aborted[a.Producer] = append(aborted[a.Producer], a)
	}
	for batch := range batches(data) {
		if !batch.IsControl() && batch.Count() > 0 && !isAborted(batch, aborted[batch.ProducerID()]) {
			committed = append(committed, batch...)
		}
	}
	return committed, b.Next, nil
}

// isAborted reports whether a batch belongs to one of its producer's aborted transactions, which are in order.
func isAborted(b record.Batch, list []Aborted) bool {
	i, _ := slices.BinarySearchFunc(list, b.BaseOffset(), func(a Aborted, offset int64) int {
		return cmp.Compare(a.LastOffset, offset)
	})
	return b.IsTransactional() && i < len(list) && list[i].FirstOffset <= b.BaseOffset()
}
