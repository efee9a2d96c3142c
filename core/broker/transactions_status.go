package broker

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"sluice/core/coordinator"
	"sluice/core/txn"
)

// transactionMetrics are the metrics of a node's transaction coordinators.
type transactionMetrics struct {
	set                            *metrics.Set
	runtime                        coordinator.Metrics
	committed, aborted, timedOut   *metrics.Counter
	rejectedMarkers, missedMarkers *metrics.Counter
	evictedIDs, rejectedIDs        *metrics.Counter
}

// newTransactionMetrics makes the metrics; total tells what all coordinators of the node hold together.
func newTransactionMetrics(total func() txn.Stats) *transactionMetrics {
	set := metrics.NewSet()
	for state := range len(txn.Stats{}.IDs) {
		set.NewGauge(fmt.Sprintf("sluice_transaction_ids{state=%q}", txn.State(state)), func() float64 { return float64(total().IDs[state]) })
	}
	return &transactionMetrics{
		set: set,
		runtime: coordinator.Metrics{
			Loads:          set.NewCounter("sluice_transaction_coordinator_loads_total"),
			Failures:       set.NewCounter("sluice_transaction_coordinator_failures_total"),
			StrangeRecords: set.NewCounter("sluice_transaction_coordinator_strange_records_total"),
			Records:        set.NewCounter("sluice_transaction_written_records_total"),
			Writes:         set.NewCounter("sluice_transaction_writes_total"),
			Snapshots:      set.NewCounter("sluice_transaction_snapshots_total"),
			LoadSeconds:    set.NewPrometheusHistogram("sluice_transaction_coordinator_load_seconds"),
		},
		committed: set.NewCounter("sluice_transaction_commits_total"),
		aborted:   set.NewCounter("sluice_transaction_aborts_total"),
		timedOut:  set.NewCounter("sluice_transaction_timeouts_total"),

		rejectedMarkers: set.NewCounter("sluice_transaction_rejected_markers_total"),
		missedMarkers:   set.NewCounter("sluice_transaction_missed_markers_total"),
		evictedIDs:      set.NewCounter("sluice_transaction_evicted_ids_total"),
		rejectedIDs:     set.NewCounter("sluice_transaction_rejected_ids_total"),
	}
}

// count adds what has happened between two states of one coordinator.
func (t *transactions) count(before, after txn.Stats) {
	m := t.metrics
	m.committed.Add(int(after.Committed - before.Committed))
	m.aborted.Add(int(after.Aborted - before.Aborted))
	m.timedOut.Add(int(after.TimedOut - before.TimedOut))
	m.evictedIDs.Add(int(after.Evicted - before.Evicted))
	m.rejectedIDs.Add(int(after.Rejected - before.Rejected))
	if after.Evicted > before.Evicted && t.evictedIDLog.allow() {
		t.b.log.Warn("transaction coordinator is full; it evicted the least recently used transactional ids before "+
			"their expiry",
			"evicted", after.Evicted-before.Evicted,
			"fix", "reuse transactional ids, or lower transactional.id.expiration.ms")
	}
	if after.Rejected > before.Rejected && t.rejectedIDLog.allow() {
		t.b.log.Error("transaction coordinator has too many open transactions; new transactional ids are rejected",
			"open", after.IDs[txn.Ongoing],
			"fix", "stop the producers that leave transactions open, or lower transaction.max.timeout.ms")
	}
}

// transactionLogInterval limits the log lines about a condition that recurs with every request or retry.
const transactionLogInterval = time.Minute

// logThrottle allows one log line per transactionLogInterval.
type logThrottle struct{ last atomic.Pointer[time.Time] }

func (l *logThrottle) allow() bool {
	now, last := time.Now(), l.last.Load()
	return (last == nil || now.Sub(*last) >= transactionLogInterval) && l.last.CompareAndSwap(last, &now)
}

// total adds up what the coordinators of this node hold.
func (t *transactions) total() txn.Stats {
	var sum txn.Stats
	for _, term := range t.Terms() {
		sum.Add(term.Machine().(*transactionMachine).published())
	}
	return sum
}

// transactionStatus is the part of /status that tells about transactions. Counts of what has happened begin with each coordinator's term.
type transactionStatus struct {
	IDs        map[string]int    `json:"ids"` // transactional ids by state
	Committed  int64             `json:"committed"`
	Aborted    int64             `json:"aborted"`
	TimedOut   int64             `json:"timed_out"`
	Partitions []partitionStatus `json:"partitions"`
}

// Status lists the transaction coordinators of this node.
func (t *transactions) Status() any {
	sum := t.total()
	status := transactionStatus{IDs: map[string]int{}, Committed: sum.Committed, Aborted: sum.Aborted, TimedOut: sum.TimedOut}
	for state, n := range sum.IDs {
		if n > 0 {
			status.IDs[txn.State(state).String()] = n
		}
	}
	status.Partitions = statusOf(t.Terms())
	return status
}
