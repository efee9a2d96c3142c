package txn

import (
	"time"

	"sluice/core/coordinator"
	"sluice/core/wait"
)

const (
	// resendFirst is the time until a marker that was not written is sent again. It doubles until resendMax, which is what the producer waits beyond an election
	// before its next transaction can begin.
	resendFirst = 50 * time.Millisecond
	resendMax   = 250 * time.Millisecond
)

// Marker is a message: a partition shall end a transaction. It leads to a Written.
type Marker struct {
	coordinator.Marker
	ID        string // the transactional id
	Partition Partition
}

// Written tells what became of a Marker.
type Written struct {
	Marker Marker
	// OK: the partition has it, or needs it no more.
	OK bool
}

// markerRetry knows the markers that have to be sent again.
type markerRetry struct {
	failed []Partition
	after  wait.Backoff
	at     time.Time // zero: nothing has failed
}

func (r *markerRetry) due(now time.Time) bool { return !r.at.IsZero() && !r.at.After(now) }

func (r *markerRetry) add(p Partition, now time.Time) {
	r.failed = append(r.failed, p)
	if r.at.IsZero() {
		r.at = now.Add(r.after.Next(resendFirst, resendMax))
	}
}

func (c *Coordinator) sendMarkers(t *transaction) { c.send(t, t.sorted()) }

func (c *Coordinator) repeatMarkers(t *transaction) {
	failed := t.resend.failed
	t.resend.failed, t.resend.at = nil, time.Time{}
	c.send(t, failed)
}

func (c *Coordinator) send(t *transaction, to []Partition) {
	marker := c.marker(t)
	for _, p := range to {
		c.out.Messages = append(c.out.Messages, coordinator.Message{Entity: t.id, Body: Marker{Marker: marker, ID: t.id, Partition: p}})
	}
}

func (e Written) apply(c *Coordinator, now time.Time) {
	t := c.byID[e.Marker.ID]
	if t == nil || !t.state.prepared() || t.producer != e.Marker.Transaction {
		return
	}
	if !e.OK {
		t.resend.add(e.Marker.Partition, now)
		c.schedule(t, now)
		return
	}
	delete(t.partitions, e.Marker.Partition)
	if len(t.partitions) == 0 {
		c.complete(t, now)
	}
}
