package delivery

import (
	"errors"
	"log/slog"
	"math"
	"time"

	"sluice/core/share"
)

const (
	// dropLogInterval is the minimum time between two reports of one share-partition. A consumer may reject every
	// record that it receives.
	dropLogInterval = time.Minute
	// never is the wait of the run loop for a task that has nothing to do.
	never = time.Duration(math.MaxInt64)
)

// dropHints name the remedy for each reason.
var dropHints = [share.DropReasons]string{
	share.DroppedAtLimit: "fix the consumer, or raise share.delivery.count.limit or share.record.lock.duration.ms; " +
		"to keep a copy of dropped records, set the group's errors.deadletterqueue.topic.name",
	share.DroppedRejected: "to keep a copy of rejected records, set the group's errors.deadletterqueue.topic.name",
	share.DroppedDeleted:  "add consumers, or raise the topic's retention.ms and retention.bytes",
}

// dropLog logs the records that a share-partition has dropped. The first drop is logged at once; later ones are added
// up until the interval has passed, so that the log accounts for every record.
type dropLog struct {
	logger  *slog.Logger
	pending share.Drops
	next    time.Time // the earliest time of the next report
	failed  time.Time // when the last failure to write dead letters was logged
}

// countDrops moves the drops of the state machine to the metrics and the log.
func (p *sharePartition) countDrops() {
	p.mu.Lock()
	drops := p.mu.state.TakeDrops()
	p.mu.Unlock()
	for reason, d := range drops {
		p.s.metrics.dropped[reason].AddInt64(d.Records)
		p.drops.pending[reason].Add(d)
	}
}

// flushIfDue logs the pending drops if the interval has passed, and returns the time until it must be called again.
func (l *dropLog) flushIfDue(now time.Time) time.Duration {
	switch {
	case l.pending == share.Drops{}:
		return never
	case now.Before(l.next):
		return l.next.Sub(now)
	}
	l.flush()
	l.next = now.Add(dropLogInterval)
	return never
}

func (l *dropLog) flush() {
	for reason := range share.DropReasons {
		if d := l.pending[reason]; d.Records > 0 {
			l.logger.Warn("share group dropped records", "reason", reason.String(), "records", d.Records,
				"from", d.First, "to", d.Last, "hint", dropHints[reason])
		}
	}
	l.pending = share.Drops{}
}

// deadLetterFailed logs that dropped records were not copied to the dead-letter topic.
func (l *dropLog) deadLetterFailed(now time.Time, err error) {
	if now.Sub(l.failed) >= dropLogInterval {
		l.failed = now
		l.logger.Warn("cannot write a share group's dropped records to the dead-letter topic",
			"retrying", !errors.Is(err, ErrNoTopic), "err", err)
	}
}
