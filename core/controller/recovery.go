package controller

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"sluice/core/meta"
	"sluice/core/shard"
)

const (
	// RecoveryWait and recoveryWaitMax separate the tries to bring a replica back. The first comes quickly: most failures of a disk are over at once.
	// Each try reads the replica's log.
	RecoveryWait    = 200 * time.Millisecond
	recoveryWaitMax = 10 * time.Second
	// recoveryWaitShared is the first wait of a replica that has others beside it: they elect a leader meanwhile that has applied everything. One that is
	// back at once may win, and keeps clients waiting until it has replayed its log.
	recoveryWaitShared = 2 * time.Second
	// recoveryMemory is how long a replica that is back is treated as one that may fail again: it is tried less often then.
	recoveryMemory = 5 * time.Minute
	// recoveryLogInterval is how often a replica that cannot be brought back is named in the log.
	recoveryLogInterval = time.Minute
	// spaceWait separates looks at a full disk.
	spaceWait = 500 * time.Millisecond
	// spaceMost is how long a replica waits for space before it gets what the node has set aside. Whatever fills the disk has ended by then, and does not take
	// that as well. Where nothing is set aside any more the replica is tried without: what it has not applied yet may delete a topic, which makes room.
	spaceMost = 5 * time.Second
)

// Recoveries keeps what is done about replicas of this node that have stopped by themselves: a failed disk, damaged files. One
// whose storage has failed is opened again in place. One that is damaged begins anew: its group takes it out, its log
// and checkpoint are deleted, and it is added again and fetches what its segment files lack.
type Recoveries struct {
	mu   sync.Mutex
	list map[meta.ShardID]*recovery
	past map[meta.ShardID]recovered
	held map[heldServer]time.Time // until when

	renewed, reopened *metrics.Counter
}

type heldServer struct {
	shard  meta.ShardID
	server meta.Server
}

// recovered is a replica that has come back.
type recovered struct {
	at   time.Time
	wait time.Duration
}

// recovery is one replica that has stopped.
type recovery struct {
	since   time.Time
	cause   error
	first   error // the cause of the last stop, without later errors of the rebuild
	damaged bool
	busy    bool // being closed, or being renewed
	tries   int
	wait    time.Duration
	next    time.Time // not opened before
	full    time.Time // since when it waits for space
	logged  time.Time
}

func newRecoveries(set *metrics.Set) *Recoveries {
	r := &Recoveries{list: make(map[meta.ShardID]*recovery), past: make(map[meta.ShardID]recovered), held: make(map[heldServer]time.Time)}
	r.renewed, r.reopened = set.NewCounter("sluice_repair_renewed_replicas_total"), set.NewCounter("sluice_repair_reopened_replicas_total")
	set.NewGauge("sluice_repair_stopped_replicas", func() float64 { return float64(len(r.Status())) })
	return r
}

// MayOpen tells whether a shard may be opened now.
func (r *Recoveries) MayOpen(id meta.ShardID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.list[id]
	return x == nil || !x.busy && !time.Now().Before(x.next)
}

// Idle tells whether no replica is being closed.
func (r *Recoveries) Idle() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.list {
		if x.busy && !x.damaged {
			return false
		}
	}
	return true
}

// Due returns a channel that tells when a replica may be opened again; nil when none waits for it.
func (r *Recoveries) Due() <-chan time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	var first time.Time
	for _, x := range r.list {
		if !x.busy && (first.IsZero() || x.next.Before(first)) {
			first = x.next
		}
	}
	if first.IsZero() {
		return nil
	}
	return time.After(max(time.Until(first), time.Millisecond))
}

// Failed notes that a replica has stopped, or could not be opened.
func (r *Recoveries) Failed(id meta.ShardID, err error, busy bool, first time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.list[id]
	if x == nil {
		x = &recovery{since: time.Now(), wait: first}
		if past, ok := r.past[id]; ok && time.Since(past.at) < recoveryMemory {
			x.wait = max(past.wait, first)
		}
		r.list[id] = x
	}
	x.cause, x.busy, x.damaged, x.full = err, busy, errors.Is(err, shard.ErrDamaged), time.Time{}
	x.first = err
	x.tries++
	x.next = time.Now().Add(x.wait)
	x.wait = min(2*x.wait, recoveryWaitMax)
}

// Postpone puts the next try off for want of space, which costs nothing to look for. It returns false when the replica has waited for spaceMost since it
// failed.
func (r *Recoveries) Postpone(id meta.ShardID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	x, now := r.list[id], time.Now()
	switch {
	case x == nil:
		return false
	case x.full.IsZero():
		x.full = now
	case now.Sub(x.full) >= spaceMost:
		return false
	}
	x.next = now.Add(spaceWait)
	return true
}

// Release ends what keeps a replica busy.
func (r *Recoveries) Release(id meta.ShardID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x := r.list[id]; x != nil {
		x.busy = false
	}
}

// Note keeps the newest reason of a replica that is being renewed, and tells whether it is time to say so.
func (r *Recoveries) Note(id meta.ShardID, err error) (say bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.list[id]
	if x == nil {
		return false
	}
	if x.damaged && !errors.Is(err, shard.ErrDamaged) {
		err = fmt.Errorf("%w; %w", x.first, err)
	}
	x.cause = err
	x.tries++
	if time.Since(x.logged) < recoveryLogInterval {
		return false
	}
	x.logged = time.Now()
	return true
}

// Done forgets a replica that is back, and tells for how long it was not.
func (r *Recoveries) Done(id meta.ShardID) (since time.Time, was bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.list[id]
	delete(r.list, id)
	if x == nil {
		return time.Time{}, false
	}
	r.reopened.Inc()
	r.past[id] = recovered{at: time.Now(), wait: x.wait}
	return x.since, true
}

// Forget drops what is known of a replica that is about to be deleted. It returns false while the replica is still
// being closed or renewed.
func (r *Recoveries) Forget(id meta.ShardID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x := r.list[id]; x != nil && x.busy {
		return false
	}
	delete(r.list, id)
	delete(r.past, id)
	return true
}

// Cause returns why a replica has stopped, nil when it has not.
func (r *Recoveries) Cause(id meta.ShardID) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x := r.list[id]; x != nil {
		return x.cause
	}
	return nil
}

// Hold keeps a server from being added to a group again for a while.
func (r *Recoveries) Hold(id meta.ShardID, s meta.Server, d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(r.held, func(_ heldServer, until time.Time) bool { return until.Before(now) })
	r.held[heldServer{id, s}] = now.Add(d)
}

// Held tells whether a server is still kept out of a group.
func (r *Recoveries) Held(id meta.ShardID, s meta.Server) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Now().Before(r.held[heldServer{id, s}])
}

// RecoveryStatus is one replica that has stopped, for /status.
type RecoveryStatus struct {
	Shard   meta.ShardID
	Since   time.Time
	Tries   int
	Damaged bool
	Cause   string
	Hint    string `json:",omitempty"`
}

// Status lists the replicas that have stopped, by shard.
func (r *Recoveries) Status() (out []RecoveryStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, x := range r.list {
		s := RecoveryStatus{Shard: id, Since: x.since.UTC(), Tries: x.tries, Damaged: x.damaged, Cause: x.cause.Error()}
		if x.damaged {
			s.Hint = damageHint
		}
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b RecoveryStatus) int { return cmp.Compare(a.Shard, b.Shard) })
	return out
}

const damageHint = "this replica will be rebuilt when the shard's other replicas have a leader and are in sync. " +
	"Its files are kept until then. " +
	"If the other replicas are permanently lost, back up this data directory before you do anything else"

// FirstWait is how long a replica that has stopped waits before it is opened again.
func FirstWait(g *shard.Group) time.Duration {
	if len(g.Replicas()) > 1 {
		return recoveryWaitShared
	}
	return RecoveryWait
}
