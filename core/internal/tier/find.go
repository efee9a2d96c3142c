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

// holdFor is how long a restore of a deleted topic puts off the purge. Each run begins it again.
const holdFor = 24 * time.Hour

// Query selects what Find returns.
type Query struct {
	Cluster string   // may be empty if only one cluster has the topics
	Topics  []string // nil for all
	// Partition selects one partition, unless it is nil.
	Partition *int32
	// At selects the topics and lives that had begun by then, where a name or a partition has several. Zero means now.
	At time.Time
	// Deleted selects the deleted topics whose objects are still there, and no others.
	Deleted bool
}

// Contents are what a store has for a query.
type Contents struct {
	Topics []Stored // sorted by name
	// Deleted are the names that only Query.Deleted selects.
	Deleted []string
	// Corrupt are the errors of the heads that may belong to the topics. Their records cannot be found.
	Corrupt []error
}

// Stored is a topic as a store describes it.
type Stored struct {
	Topic
	Cluster, ID string
	Began       time.Time    // of its newest life
	Logs        []*StoredLog // by partition; nil where the store has no head
	// Earlier is the latest Query.At that selects other records under this name, or zero if there are none.
	Earlier time.Time
}

// StoredLog is the tiered part of a partition. It belongs to one goroutine.
type StoredLog struct {
	Start, End int64
	// Arrived is a time by which all its records had arrived, and MaxTimestamp the largest timestamp among them.
	Arrived, MaxTimestamp time.Time
	// Complete is a time by which no later record had arrived. It is zero in the heads of earlier releases.
	Complete time.Time

	s       *Store
	head    *head
	segment Extent // that was read last
	index   *trailer
	before  int64 // the arrival of the segment before it, if that was read

	salvagedFrom int64
	gaps         []Gap
	lostPage     Extent
	relisted     []Extent // its segments
}

// ErrClusters is returned if several clusters have tiered topics that match a query.
var ErrClusters = errors.New("the location has the tiered storage of several clusters")

// Find returns the topics of a store.
func (s *Store) Find(ctx context.Context, q Query) (Contents, error) {
	heads, corrupt, err := s.loadHeads(ctx, path.Join(headsDir, q.Cluster))
	if err != nil {
		return Contents{}, err
	}
	slices.SortFunc(heads, func(a, b *head) int {
		return cmp.Or(strings.Compare(a.Topic.Name, b.Topic.Name), cmp.Compare(b.Log.Began, a.Log.Began))
	})
	var found Contents
	heads, found.Deleted = q.selectHeads(heads)
	if err := s.oneCluster(ctx, heads); err != nil {
		return Contents{}, err
	}
	for _, name := range slices.Sorted(maps.Keys(corrupt)) {
		sibling := slices.ContainsFunc(heads, func(h *head) bool { return h.heads() == path.Dir(name) })
		if sibling || len(q.Topics) == 0 || len(heads) == 0 {
			found.Corrupt = append(found.Corrupt, corrupt[name])
		}
	}
	for len(heads) > 0 {
		n := slices.IndexFunc(heads, func(h *head) bool { return h.Topic.Name != heads[0].Topic.Name })
		if n < 0 {
			n = len(heads)
		}
		found.Topics, heads = append(found.Topics, s.stored(heads[:n])), heads[n:]
	}
	return found, nil
}

// selectHeads filters heads that are sorted by topic name, with the newest life first. It also returns the names of
// the deleted topics that it omits.
func (q Query) selectHeads(heads []*head) (selected []*head, deleted []string) {
	// A purge leaves shared heads behind. Each had a successor, so a topic exists only if it has another head.
	exists, starts := map[string]bool{}, map[ID]int64{}
	for _, h := range heads {
		exists[h.heads()] = exists[h.heads()] || !h.Deleted && !h.Shared
	}
	for _, h := range heads {
		// Records that every successor has deleted stay deleted, although their shared objects remain.
		h.Log.Start = max(h.Log.Start, starts[h.Log.Life])
		if start, known := starts[h.Log.Parent]; h.Log.Parent != 0 && (!known || h.Log.Start < start) {
			starts[h.Log.Parent] = h.Log.Start
		}
		switch {
		case len(q.Topics) > 0 && !slices.Contains(q.Topics, h.Topic.Name):
		case q.Partition != nil && h.Index != *q.Partition:
		case !q.At.IsZero() && h.Log.Began > q.At.UnixMilli():
		case exists[h.heads()] != q.Deleted:
			selected = append(selected, h)
		case !q.Deleted:
			deleted = append(deleted, h.Topic.Name)
		}
	}
	return selected, slices.Compact(deleted)
}

// oneCluster returns ErrClusters, with what tells them apart, if the heads belong to several clusters.
func (s *Store) oneCluster(ctx context.Context, heads []*head) error {
	written, began := map[string]int64{}, map[string]int64{}
	for _, h := range heads {
		written[h.Cluster] = max(written[h.Cluster], h.Written)
		began[h.Cluster] = min(cmp.Or(began[h.Cluster], h.Log.Began), h.Log.Began)
	}
	if len(written) <= 1 {
		return nil
	}
	var list []string
	for _, id := range slices.Sorted(maps.Keys(written)) {
		text := fmt.Sprintf("%s (first written %s, last written %s", id, timeOf(began[id]).Format(time.RFC3339),
			timeOf(written[id]).Format(time.RFC3339))
		f, _ := s.load(ctx, aliveName(id)) // earlier releases do not write it
		if alive, err := time.Parse(time.RFC3339, string(f.data)); err == nil {
			text += ", last running " + alive.Format(time.RFC3339)
		}
		list = append(list, text+")")
	}
	return fmt.Errorf("%w: %s", ErrClusters, strings.Join(list, ", "))
}

// timeOf returns the zero time for 0.
func timeOf(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

// stored combines the heads of one topic name, of which the newest life comes first.
func (s *Store) stored(heads []*head) Stored {
	newest, logs, partitions := heads[0], map[int32]*head{}, 0
	t := Stored{Cluster: newest.Cluster, ID: newest.TopicID, Began: timeOf(newest.Log.Began)}
	for i, h := range heads {
		if h.TopicID != t.ID || logs[h.Index] != nil {
			if successor := heads[i-1]; t.Earlier.IsZero() && h.Log.Start < h.Log.End() {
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
		l := &StoredLog{Start: h.Log.Start, End: h.Log.End(), s: s, head: h, salvagedFrom: h.Log.End()}
		if l.Start < l.End {
			all := pageOf(h.Log.Extents, h.Written)
			l.Arrived, l.MaxTimestamp = timeOf(all.Arrived), time.UnixMilli(all.MaxTimestamp).UTC()
			l.Complete = timeOf(h.Complete)
		}
		t.Logs[index] = l
	}
	return t
}

// Hold puts off the purge of a deleted topic's objects.
func (l *StoredLog) Hold(ctx context.Context) error {
	until := time.Now().Add(holdFor).UnixMilli()
	return l.s.editHead(ctx, l.head.head(l.head.Log.Life), func(h *head) { h.Held = until })
}

// Read returns the batches of the block that contains offset, without markers and aborted transactions, and the offset
// after the block. The first batches may end before offset.
func (l *StoredLog) Read(ctx context.Context, offset int64) (committed []byte, next int64, err error) {
	at := l.head.Place
	if offset < l.Start {
		return nil, 0, fmt.Errorf("offset %d has expired: the tiered records now start at %d", offset, l.Start)
	}
	if l.index == nil || offset < l.segment.Base || offset >= l.segment.Next {
		l.index, l.before = nil, l.segment.Arrived
		if l.segment, err = l.head.Log.segment(offset, l.pages(ctx)); err != nil {
			return nil, 0, err
		}
		readIndex := l.s.readTrailer
		if l.segment.TrailerBytes == 0 {
			readIndex = l.s.findTrailer
		}
		if l.index, err = readIndex(ctx, at, l.segment); err != nil {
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
