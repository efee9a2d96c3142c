package shard

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// The library handles heartbeats on the goroutine of their connection, so that a follower with a slow disk still
// responds. That fast path also changes the state and the term, unsynchronized with the main goroutine
// (hashicorp/raft#695):
//
//  1. Leader A's main goroutine takes a proposal and is descheduled.
//  2. B is elected and commits an entry. Its heartbeat raises A's term.
//  3. A's main goroutine continues and appends its entries with B's term.
//  4. A's log now looks at least as recent as B's, so A can win an election and overwrite the committed entry.
//
// Therefore only heartbeats that cannot change the term take the fast path. The main goroutine handles all others.

// errMainBusy is returned for a heartbeat that the library's main goroutine has not handled in time.
var errMainBusy = errors.New("replica is too busy to handle a heartbeat")

// termGate keeps the term from rising while a heartbeat is on the fast path. Without it, a follower could begin an
// election after the heartbeat was admitted, and the heartbeat would set the term back to its own.
type termGate struct {
	mu   sync.RWMutex
	term atomic.Uint64 // the highest term that the library has begun to store; changed with mu held
}

// raise is called before a term is stored. For a higher term it waits until the fast path is empty. The fast path
// itself stores at most the current term again, and so never waits for its own lock.
func (g *termGate) raise(term uint64) {
	if term <= g.term.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.term.Store(term)
}

// during calls f unless a higher term is being stored, and keeps the term from rising meanwhile. It reports whether it
// called f.
func (g *termGate) during(term uint64, f func()) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.term.Load() != term {
		return false
	}
	f()
	return true
}

// handleHeartbeat passes a heartbeat to the library, by its fast path where that is safe, and returns the response.
func (r *replica) handleHeartbeat(a *raft.AppendEntriesRequest, fastPath func(raft.RPC)) raft.RPCResponse {
	response := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{Command: a, RespChan: response}
	switch term := r.raft.CurrentTerm(); {
	case a.Term < term: // rejected without any change
		fastPath(rpc)
	case a.Term == term && r.raft.State() == raft.Follower && r.store.gate.during(term, func() { fastPath(rpc) }):
	default:
		return r.handleOnMain(rpc, response)
	}
	select {
	case resp := <-response:
		return resp
	default: // the library ignores heartbeats while it shuts down
		return failedHeartbeat(errStopping)
	}
}

// handleOnMain passes a heartbeat to the main goroutine. It waits no longer than the sender does, or connections would
// pile up behind a hung disk.
func (r *replica) handleOnMain(rpc raft.RPC, response <-chan raft.RPCResponse) raft.RPCResponse {
	timeout := time.NewTimer(quickTimeout)
	defer timeout.Stop()
	for out := r.trans.out; ; {
		select {
		case out <- rpc:
			out = nil
		case resp := <-response:
			return resp
		case <-timeout.C:
			return failedHeartbeat(errMainBusy)
		case <-r.quit:
			return failedHeartbeat(errStopping)
		}
	}
}

func failedHeartbeat(err error) raft.RPCResponse {
	return raft.RPCResponse{Response: &raft.AppendEntriesResponse{}, Error: err}
}
