package shard

import (
	"runtime"
	"testing"

	"github.com/hashicorp/raft"
)

// pauseMain blocks the library's main goroutine until the returned function is called.
func (m *member) pauseMain() (resume func()) {
	response := make(chan raft.RPCResponse) // unbuffered: the library blocks when it responds
	m.trans().out <- raft.RPC{Command: fence{}, RespChan: response}
	return func() { <-response }
}

// sendHeartbeat sends a heartbeat of a term over the network.
func (m *member) sendHeartbeat(to *member, term uint64) (raft.AppendEntriesResponse, error) {
	a := &raft.AppendEntriesRequest{RPCHeader: m.rpcHeader(), Term: term}
	a.Addr = []byte(serverAddress(m.self))
	var resp raft.AppendEntriesResponse
	err := m.trans().NetworkTransport.AppendEntries(serverID(to.self), serverAddress(to.self), a, &resp)
	return resp, err
}

// TestGuard21TermChangesOnlyOnTheMainGoroutine: a leader whose main goroutine is paused may be about to append entries,
// and would give them its successor's term.
func TestGuard21TermChangesOnlyOnTheMainGoroutine(t *testing.T) {
	c := newCluster(t, 3, nil)
	old := c.leader()
	successor, r := follower(c, old), old.group.raft()
	resume := old.pauseMain()
	term := r.CurrentTerm()
	resp, err := successor.sendHeartbeat(old, term+10)
	if got := r.CurrentTerm(); got != term || err == nil {
		t.Errorf("the term went from %d to %d while the main goroutine was paused: %+v, %v", term, got, resp, err)
	}
	resume()
	if resp, err := successor.sendHeartbeat(old, term+10); err != nil || !resp.Success || r.CurrentTerm() < term+10 {
		t.Errorf("the term is %d after a heartbeat of term %d: %+v, %v", r.CurrentTerm(), term+10, resp, err)
	}
}

// TestGuard21BusyFollowerRespondsToHeartbeats: its leader must not lose the lease because of a slow write.
func TestGuard21BusyFollowerRespondsToHeartbeats(t *testing.T) {
	c := newCluster(t, 1, nil)
	sender, f := c.leader(), c.add(2) // f has no configuration, so it never begins an election
	r := f.open().raft()
	if resp, err := sender.sendHeartbeat(f, 5); err != nil || !resp.Success || r.CurrentTerm() != 5 {
		t.Fatalf("the term is %d after a heartbeat of term 5: %+v, %v", r.CurrentTerm(), resp, err)
	}
	defer f.pauseMain()()
	for term, want := range map[uint64]bool{5: true, 4: false} {
		if resp, err := sender.sendHeartbeat(f, term); err != nil || resp.Success != want || resp.Term != 5 {
			t.Errorf("heartbeat of term %d: %+v, %v", term, resp, err)
		}
	}
}

func TestGuard21TermDoesNotRiseDuringAHeartbeat(t *testing.T) {
	store := &guardedStore{Store: mustLog(t)}
	setTerm := func(term uint64) {
		if err := store.SetUint64([]byte("CurrentTerm"), term); err != nil {
			t.Error(err)
		}
	}
	setTerm(5)
	raised := make(chan struct{})
	admitted := store.gate.during(5, func() {
		go func() {
			defer close(raised)
			setTerm(6)
		}()
		for store.gate.mu.TryRLock() { // fails once the goroutine waits for the lock
			store.gate.mu.RUnlock()
			runtime.Gosched()
		}
		setTerm(5) // as the library does for a candidate
	})
	if !admitted {
		t.Fatal("a heartbeat of the current term is not admitted")
	}
	<-raised
	if got, err := store.GetUint64([]byte("CurrentTerm")); got != 6 || err != nil {
		t.Errorf("the term is %d, want 6: %v", got, err)
	}
	if store.gate.during(5, func() {}) {
		t.Error("a heartbeat of the previous term is admitted")
	}
}
