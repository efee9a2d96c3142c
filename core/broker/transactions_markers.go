package broker

import (
	"context"
	"slices"
	"time"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/shard"
	"sluice/core/txn"
)

const (
	// markersTimeout bounds one request with markers. It is far above an election: a node that was stopped for longer, and goes on then, does not lead any more and
	// cannot write what it was asked long ago.
	markersTimeout = 10 * time.Second
	// markersMax go to a node at once.
	markersMax = 2000
)

// marker asks the leader of a partition to end a transaction there.
type marker struct {
	_           struct{} `cbor:",toarray"`
	Topic       string
	Index       int32
	ProducerID  int64
	Epoch       int16
	Coordinator coordinator.Stamp
	Commit      bool
}

func (m *marker) marker() coordinator.Marker {
	return coordinator.Marker{
		Transaction: coordinator.Transaction{ProducerID: m.ProducerID, Epoch: m.Epoch}, CoordinatorEpoch: m.Coordinator.Epoch(), Number: m.Coordinator.Number(), Commit: m.Commit,
	}
}

// named is the stamp where it says more than the marker's record.
func (m *marker) named() coordinator.Stamp {
	if m.Coordinator.Number() > 0 {
		return m.Coordinator
	}
	return 0
}

// markerPeers brings the markers of this node's coordinators to the leaders of the partitions.
type markerPeers struct{ t *transactions }

// nobody is where messages go whose partition has no leader now.
const nobody = int32(meta.NoNode)

// Route returns the leader of a marker's partition.
func (p markerPeers) Route(message any) int32 {
	at := message.(txn.Marker).Partition
	topic := p.t.b.ctl.Image().Topic(at.Topic)
	if topic == nil || int(at.Index) >= len(topic.Partitions) {
		return nobody
	}
	node, ok := p.t.b.ctl.RouteTo(topic.Partitions[at.Index].Shard)
	if !ok {
		return nobody
	}
	return int32(node)
}

// Send has a node write markers.
func (p markerPeers) Send(ctx context.Context, node int32, messages []any) []txn.Event {
	events := make([]txn.Event, 0, len(messages))
	for some := range slices.Chunk(messages, markersMax) {
		markers := make([]marker, len(some))
		for i := range some {
			m := some[i].(txn.Marker)
			markers[i] = marker{
				Topic: m.Partition.Topic, Index: m.Partition.Index, ProducerID: m.ProducerID, Epoch: m.Epoch, Coordinator: p.t.stamp(coordinator.NewStamp(m.CoordinatorEpoch, m.Number)), Commit: m.Commit,
			}
		}
		codes := p.t.markersAt(ctx, meta.NodeID(node), markers)
		for i := range some {
			m := some[i].(txn.Marker)
			if codes[i] == kcode.TransactionCoordinatorFenced && p.t.stillCoordinates(ctx, m.ID) {
				p.t.reportRejected(&markers[i], codes[i])
			}
			events = append(events, txn.Written{Marker: m, OK: p.t.hasMarker(ctx, &markers[i], codes[i])})
		}
	}
	return events
}

// stillCoordinates reports whether a majority confirms this node as the coordinator of a transactional id. A deposed
// coordinator is fenced as a matter of course, and its successor sends the marker. The current one has no successor.
func (t *transactions) stillCoordinates(ctx context.Context, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, markersTimeout)
	defer cancel()
	_, err := t.Ask(ctx, id, func(ticket coordinator.Ticket) txn.Event {
		return txn.Describe{Ticket: ticket, ID: id}
	}).WaitVerified(ctx)
	return err == nil
}

// markersAt returns a code for each marker.
func (t *transactions) markersAt(ctx context.Context, node meta.NodeID, markers []marker) []int16 {
	ctx, cancel := context.WithTimeout(ctx, markersTimeout)
	defer cancel()
	if node == t.b.self() {
		return t.writeCoordinatorMarkers(ctx, markers)
	}
	var codes []int16
	if node != meta.NoNode && t.b.ctl.Reach(ctx, node, "transaction markers", markers, &codes) == nil &&
		len(codes) == len(markers) {
		return codes
	}
	return slices.Repeat([]int16{kcode.NotLeaderOrFollower}, len(markers))
}

// writeCoordinatorMarkers is writeMarkers for a transaction coordinator. A partition that has a later epoch of the
// producer has ended the marker's transaction, which is reported as success.
func (t *transactions) writeCoordinatorMarkers(ctx context.Context, markers []marker) []int16 {
	codes := t.writeMarkers(ctx, markers)
	for i, code := range codes {
		if code == kcode.InvalidProducerEpoch {
			codes[i] = kcode.None
		}
	}
	return codes
}

// hasMarker reports whether a partition no longer needs its marker: it has ended the transaction, or it was deleted.
//
// A rejection is never a success. A delayed duplicate is rejected too, but nobody waits for its response. While the
// coordinator waits, the producer cannot begin another transaction, so the records that stay open are this one's. If
// the coordinator went on, they would take the outcome of the next transaction.
func (t *transactions) hasMarker(ctx context.Context, m *marker, code int16) bool {
	switch code {
	case kcode.None:
		return true
	case kcode.InvalidTxnState, kcode.InvalidProducerEpoch: // earlier releases return the latter in both cases
		t.reportRejected(m, code)
	}
	if t.hasPartition(m) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, markersTimeout)
	defer cancel()
	return t.b.ctl.CatchUp(ctx) == nil && !t.hasPartition(m) // this node's metadata may be old
}

// reportRejected counts and logs a marker that a partition has rejected. Numbers of transactions are compared only
// within one leader epoch of the coordinator, so the partition accepts the marker from the next coordinator.
func (t *transactions) reportRejected(m *marker, code int16) {
	t.metrics.rejectedMarkers.Inc()
	if !t.rejectedMarkerLog.allow() {
		return
	}
	t.b.log.Error("partition rejected a transaction marker; the transaction stays open and the marker is retried",
		"topic", m.Topic, "partition", m.Index, "producer", m.ProducerID, "epoch", m.Epoch, "commit", m.Commit,
		"code", kcode.Name(code), "fix", "if this repeats, restart this node so that a new coordinator sends the marker")
}

func (t *transactions) hasPartition(m *marker) bool {
	topic := t.b.ctl.Image().Topic(m.Topic)
	return topic != nil && int(m.Index) < len(topic.Partitions)
}

// markerWrite is the markers of one request that are on their way into the logs.
type markerWrite struct {
	t       *transactions
	codes   []int16
	entries map[meta.ShardID]*markerEntry
	groups  map[int]*coordinator.Request // markers for the coordinators of groups, by their place in codes
}

// markerEntry is an entry of a shard's log with markers, which have their places in codes.
type markerEntry struct {
	group  *shard.Group
	items  []partition.Append
	places []int
	future shard.Future
}

// writeMarkers ends transactions in partitions that this node leads, and returns a code for each marker. Markers may come again: a partition without an open transaction
// of the producer only notes the epoch.
func (t *transactions) writeMarkers(ctx context.Context, markers []marker) []int16 {
	w := &markerWrite{t: t, codes: make([]int16, len(markers)), entries: map[meta.ShardID]*markerEntry{}, groups: map[int]*coordinator.Request{}}
	for i := range markers {
		w.codes[i] = w.add(ctx, i, &markers[i])
	}
	for _, e := range w.entries {
		e.future = e.group.ProposeFor(ctx, shard.FlowNone, partition.EncodeAppend(e.items))
		for _, i := range e.places {
			t.joined.endMarker(markers[i].ProducerID)
		}
	}
	w.wait(ctx)
	return w.codes
}

// add puts a marker into the entry of its shard, or hands it to the coordinator that owns the partition.
func (w *markerWrite) add(ctx context.Context, i int, m *marker) int16 {
	topic, code := w.t.b.topic(m.Topic, meta.TopicID{})
	switch {
	case code != kcode.None:
		return code
	case topic.Name == meta.OffsetsTopic:
		return w.endOffsets(ctx, i, topic, m)
	case topic.Internal:
		return kcode.InvalidTopic
	}
	part, group, code := w.t.b.leaderFor(topic, m.Index)
	if code != kcode.None {
		return code
	}
	if !w.t.joined.beginMarker(joinedKey{m.ProducerID, part.Key()}) {
		return kcode.ConcurrentTransactions
	}
	id := topic.Partitions[m.Index].Shard
	e := w.entries[id]
	if e == nil {
		e = &markerEntry{group: group}
		w.entries[id] = e
	}
	written := m.marker()
	e.items = append(e.items, partition.Append{Key: part.Key(), Batches: written.Batch(w.t.b.opts.Now().UnixMilli()), Coordinator: m.named()})
	e.places = append(e.places, i)
	return kcode.None
}

// endOffsets hands a marker to the coordinator of the groups in a partition. Its queue keeps the order of markers and offsets.
func (w *markerWrite) endOffsets(ctx context.Context, i int, topic *meta.Topic, m *marker) int16 {
	term, err := w.t.b.groups().At(m.Index)
	if err != nil {
		return errorCode(err)
	}
	if !w.t.joined.beginMarker(joinedKey{m.ProducerID, partition.Key{Topic: topic.ID, Index: m.Index}}) {
		return kcode.ConcurrentTransactions
	}
	defer w.t.joined.endMarker(m.ProducerID)
	w.groups[i] = term.EndTransaction(ctx, m.marker())
	return kcode.None
}

func (w *markerWrite) wait(ctx context.Context) {
	for i, request := range w.groups {
		_, err := request.Wait(ctx)
		w.codes[i] = errorCode(err)
	}
	for _, e := range w.entries {
		result, err := e.future.Wait(ctx)
		if failed, ok := result.(error); err == nil && ok {
			err = failed
		}
		for j, i := range e.places {
			if err != nil {
				w.codes[i] = errorCode(err)
				continue
			}
			w.codes[i] = errorCode(result.([]partition.AppendResult)[j].Err)
		}
	}
}
