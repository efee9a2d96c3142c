package shard

import (
	"fmt"
	"math"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
)

// replica is one life of the library's instance. A group normally has one; it gets another after a
// checkpoint was installed below the end of its log (see transport.install).
type replica struct {
	g      *Group
	raft   *raft.Raft
	trans  *transport
	store  *guardedStore
	events chan raft.Observation
	quit   chan struct{}
	once   sync.Once

	setting   sync.Mutex   // held while the library's settings are changed
	postponed atomic.Int64 // when the election timer was last restarted, since the node's start
}

func (g *Group) config() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = serverID(g.node.o.Self)
	c.HeartbeatTimeout, c.ElectionTimeout = g.heartbeat, g.heartbeat
	c.LeaderLeaseTimeout = leaseBeats * momentFor(g.heartbeat)
	c.CommitTimeout = commitTimeout
	if g.id == meta.MetadataShard {
		c.CommitTimeout = metadataCommitTimeout
	}
	c.MaxAppendEntries = maxAppendEntries
	c.BatchApplyCh = true
	c.ShutdownOnRemove = false
	c.SnapshotThreshold = math.MaxUint64 // checkpoints are taken by bytes
	c.SnapshotInterval = time.Hour
	c.TrailingLogs = math.MaxUint64
	c.Logger = g.raftLog
	c.NoLegacyTelemetry = true
	return c
}

// start makes the replica of what is on disk. The library panics on what it cannot read then.
func (g *Group) start() (r *replica, err error) {
	r = &replica{
		g: g, events: make(chan raft.Observation, 1), quit: make(chan struct{}),
		store: &guardedStore{Store: g.log, fail: g.fail, stored: g.news.Notify},
	}
	r.trans = newTransport(g)
	r.trans.replica = r
	r.store.early = r.trans.sendEarly
	r.store.termStored = r.extendElection
	trans := r.trans // r is nil when an error is returned
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("start raft: %v", p)
		}
		if err != nil {
			trans.Close()
		}
	}()
	r.raft, err = raft.NewRaft(g.config(), g.fsm, r.store, r.store, g.points, r.trans)
	if cause := g.Err(); err != nil && cause != nil { // the library does not pass on why a checkpoint could not be restored
		err = cause
	}
	if err != nil {
		return nil, fmt.Errorf("start raft: %w", err)
	}
	r.store.running.Store(true)
	g.cur.Store(r)
	close(r.trans.ready)
	r.raft.RegisterObserver(raft.NewObserver(r.events, false, observed))
	go r.trans.pump(r.quit)
	return r, nil
}

// observed tells which of Raft's observations may change what the group tells others.
func observed(o *raft.Observation) bool {
	switch o.Data.(type) {
	case raft.RaftState, raft.LeaderObservation, raft.PeerObservation:
		return true
	}
	return false
}

// stop ends Raft and its connections. Those go first: the library waits for requests that are under
// way, to a peer that may never answer.
func (r *replica) stop() {
	r.once.Do(func() {
		if err := r.trans.Close(); err != nil {
			r.g.slog.Debug("cannot close the raft transport", "err", err)
		}
		close(r.quit)
		_ = r.raft.Shutdown().Error() // it only waits
		<-r.trans.stopped
	})
}

// verify asks the library whether this replica still leads. begin is called first, and has heartbeats that wait for
// each other sent at once. It returns ErrRaftShutdown as soon as the replica stops.
func (r *replica) verify(begin func()) error {
	select {
	case <-r.quit:
		return raft.ErrRaftShutdown
	default:
	}
	begin()
	return cancelOn(r.quit, r.raft.VerifyLeader()).Error()
}

// call makes a request to the library. The future fails with ErrRaftShutdown as soon as the replica stops.
func (r *replica) call(request func(*raft.Raft) raft.Future) raft.Future {
	return cancelOn(r.quit, request(r.raft))
}

// shutdownFields caches the index of the field ShutdownCh for each type of future. A lookup by name allocates.
var shutdownFields sync.Map

// cancelOn makes a future of the library fail with ErrRaftShutdown when quit is closed. The library never answers a
// queued request after its shutdown, or after guardedStore has ended its main goroutine. Its futures have an exported
// field for this purpose, but its methods do not set it and return unexported types.
func cancelOn(quit chan struct{}, f raft.Future) raft.Future {
	if v := reflect.ValueOf(f); v.Kind() == reflect.Pointer { // otherwise it already has its result
		index, ok := shutdownFields.Load(v.Type())
		if !ok {
			field, _ := v.Type().Elem().FieldByName("ShutdownCh")
			index, _ = shutdownFields.LoadOrStore(v.Type(), field.Index)
		}
		path, _ := index.([]int)
		v.Elem().FieldByIndex(path).Set(reflect.ValueOf(quit))
	}
	return f
}

// set changes settings of the library. Each of its calls replaces them all.
func (r *replica) set(change func(*raft.ReloadableConfig)) error {
	r.setting.Lock()
	defer r.setting.Unlock()
	c := r.raft.ReloadableConfig()
	change(&c)
	return r.raft.ReloadConfig(c)
}

// wantBeats has the library send the next heartbeats as soon as these are answered, so that they wait for the next moment in AppendEntries
// and not for a timer of the library's, one each, 50 to 100 ms later. What makes it do so is that the heartbeat timeout becomes shorter: it
// becomes longer by a nanosecond first. It does not block, and where it comes too late the timer is waited for.
func (r *replica) wantBeats() {
	if r.raft.State() != raft.Leader { // a follower that is told so would not wait for its leader
		return
	}
	r.nudge()
}

// postpone has a follower that has just heard its leader wait from now on. The library's timer runs for 500 to 1,000 ms from when it ran out
// the last time, and wakes the process for each group at a time of its own; and a leader that dies was missed when it ran out for the
// second time. What has heard nothing for too long meanwhile stands for election, as it would have.
func (r *replica) postpone() {
	if r.raft.State() == raft.Follower {
		r.postponed.Store(int64(time.Since(r.g.node.started)))
		r.nudge()
	}
}

// postponeAfterEntries is postpone for a request that is not a heartbeat, limited to the library's own rate of
// heartbeats. If a leader dies after such a request, a timer from its last heartbeat may run out too early to count,
// and the follower would then wait for a second timeout.
func (r *replica) postponeAfterEntries() {
	if time.Since(r.g.node.started)-time.Duration(r.postponed.Load()) > r.g.heartbeat/10 {
		r.postpone()
	}
}

// nudge has the library look at its timers, which run for as long as this replica is patient. A leader's heartbeats depend on them, so they stay as they are there.
func (r *replica) nudge() {
	wait := r.g.heartbeat
	if r.raft.State() != raft.Leader {
		wait = r.g.leaderPatience()
	}
	r.setTimeouts(wait, wait)
}

// elect lets the replica stand for election at once. It is what the library does when leadership is
// transferred to it.
func (r *replica) elect() {
	rpc := raft.RPC{
		Command:  &raft.TimeoutNowRequest{RPCHeader: r.trans.header()},
		RespChan: make(chan raft.RPCResponse, 1),
	}
	r.trans.forward(rpc, r.quit)
}

// restart asks the watcher for a new life of the replica.
func (g *Group) restart() { signal(g.again) }

func (g *Group) startAnew() {
	g.slog.Info("restarting raft: the local log extends beyond the newly installed checkpoint")
	g.cur.Load().stop()
	if err := reconcile(g.log, g.points); err != nil {
		g.fail(err)
		return
	}
	if _, err := g.start(); err != nil {
		g.fail(err)
	}
}
