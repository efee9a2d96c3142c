package shard

import (
	"sync"
	"time"
)

const (
	// restMin is for how long a replica is not given the lead back after its link was too narrow for it. Each time that it comes again soon doubles it, up to restMax.
	restMin = 30 * time.Second
	restMax = 8 * time.Minute
)

// markRests is what a replica adds to its answer to a heartbeat while it is not to be given the lead. It stands in the id of the answer's header, which the library does
// not read.
const markRests = "rests"

// rest is the time in which a replica that gave the lead up is not given it back.
type rest struct {
	mu    sync.Mutex
	began time.Time
	long  time.Duration
}

func (r *rest) begin(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.long == 0 || now.Sub(r.began) > 3*r.long {
		r.long = restMin
	} else {
		r.long = min(2*r.long, restMax)
	}
	r.began = now
}

func (r *rest) lasts(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.long > 0 && now.Sub(r.began) < r.long
}

// isLongest tells whether the replica has given way so often in a row that its rest cannot grow.
func (r *rest) isLongest() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.long == restMax
}

// wellFor is how long a leader has to commit in time before its link counts as having been wide enough.
const wellFor = 2 * time.Second

// linkHistory tells a link that has become narrow from one that was so when the term began. In the second case the leader before was no better off, and another one would
// not be. It belongs to the watcher.
type linkHistory struct {
	term         uint64
	began, stuck time.Time // stuck is the first time that the leader would have given way
}

func (t *linkHistory) look(term uint64, now time.Time) {
	if t.term != term {
		*t = linkHistory{term: term, began: now}
	}
}

// hasTurned is called when writes are stuck. It tells whether they went well before.
func (t *linkHistory) hasTurned(now time.Time) bool {
	if t.stuck.IsZero() {
		t.stuck = now
	}
	return t.stuck.Sub(t.began) >= wellFor
}
