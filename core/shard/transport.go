package shard

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// The reasons why this replica neither leads nor answers.
var (
	errSlowDisk   = errors.New("a raft log write is taking longer than the election timeout")
	errStopping   = errors.New("replica is stopping")
	errIncomplete = errors.New("replica is missing data")
	// errLateWord is returned when a server that leads no more asks for an election, and another one leads.
	errLateWord  = errors.New("another replica is the leader")
	errReceiving = errors.New("another checkpoint is being received")
)

// transport wraps the stock one with what DESIGN.md lists under "guards". It embeds it, so that it
// has RequestPreVote, without which Raft silently does without pre-votes.
type transport struct {
	*raft.NetworkTransport
	// quick carries what must not wait ten seconds for a paused peer: heartbeats, votes, TimeoutNow.
	quick  *raft.NetworkTransport
	g      *Group
	stream *stream

	replica *replica // that uses this transport; complete once ready is closed

	ready    chan struct{} // the group knows its replica
	appends  chan raft.RPC // received in frames
	out      chan raft.RPC // to Raft
	installs chan install  // received checkpoints
	stopped  chan struct{} // pump has ended
	wg       sync.WaitGroup
	held     []raft.RPC // appends that wait for the state machine; at most one per connection

	owing sync.Mutex
	owed  map[raft.ServerID]*owed // heartbeats whose answers are late

	preVotes sync.Map // the ids of the servers whose response to a pre-vote is pending

	receiving sync.Mutex // one checkpoint is received at a time

	pipelines struct {
		sync.Mutex
		open []*pipeline
	}
}

func newTransport(g *Group) *transport {
	s := newStream(g.node, g.id)
	config := func(layer raft.StreamLayer) *raft.NetworkTransportConfig {
		return &raft.NetworkTransportConfig{
			Logger: g.raftLog, Stream: layer, MaxPool: maxPooledConns, MaxRPCsInFlight: maxRPCsInFlight,
			MsgpackUseNewTimeFormat: true,
		}
	}
	bulk, quick := config(s), config(mute{s})
	bulk.Timeout, quick.Timeout = bulkTimeout, quickTimeout
	t := &transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(bulk),
		quick:            raft.NewNetworkTransportWithConfig(quick),
		g:                g, stream: s,
		ready:    make(chan struct{}),
		appends:  make(chan raft.RPC),
		out:      make(chan raft.RPC),
		installs: make(chan install),
		stopped:  make(chan struct{}),
		owed:     make(map[raft.ServerID]*owed),
	}
	return t
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.out }

// Close implements raft.WithClose.
func (t *transport) Close() error {
	err := errors.Join(t.quick.Close(), t.NetworkTransport.Close())
	t.quick.CloseStreams()
	t.CloseStreams()
	return err
}

// mayLead refuses to speak as a leader while the log cannot be written: heartbeats have a goroutine
// of their own in the library, so that a leader with a hung disk would stay one for ever.
func (t *transport) mayLead() error {
	<-t.ready
	if t.g.log.Busy() > t.g.heartbeat+min(t.g.node.strain.now(), strainHeartbeats*t.g.heartbeat) { // a write that waits for the processor says nothing of the disk
		return errSlowDisk
	}
	if t.g.Unfit() {
		return errSlowDisk
	}
	return t.g.Err()
}

func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}

// AppendEntries implements raft.Transport.
func (t *transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	beat := isHeartbeat(a)
	if beat && t.g.beats.aligned.Load() && t.g.beats.wait(t.g.ctx, &t.g.node.moments) {
		t.g.cur.Load().wantBeats()
	}
	if err := t.mayLead(); err != nil {
		if beat && errors.Is(err, errSlowDisk) && t.vouches(id, a, resp) {
			return nil // the others decide whether they wait for this disk
		}
		return err
	}
	if beat {
		return t.beat(id, to, a, resp)
	}
	if err := t.prepare(id, a); err != nil {
		return err
	}
	return t.exchange(id, to, a, resp)
}

// exchange sends a request and notes what its answer says of the member.
func (t *transport) exchange(id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	beat, send := isHeartbeat(a), t.NetworkTransport.AppendEntries
	if beat {
		a, send = t.g.asksToStand(id, t.g.advertiseHeld(a)), t.quick.AppendEntries
	} else {
		a = t.g.markIfAccepted(a)
	}
	last, at := t.g.peers.sending()
	if err := send(id, to, a, resp); err != nil {
		t.g.peers.missed(id)
		t.g.news.Notify()
		if !beat {
			t.awaitReachable(id, a.Term, time.Now())
		}
		return err
	}
	t.g.peers.heard(id, last, at, resp)
	t.g.peers.confirms(id, a, at, resp)
	if beat {
		t.dropStale(id, to)
		t.g.node.prepareNotices(id)
	} else {
		t.g.looksForgetful(id, a, resp)
	}
	return nil
}

// prepare makes a request ready to be sent. A leader that gives way sends no entries: its heartbeats need the link.
func (t *transport) prepare(to raft.ServerID, a *raft.AppendEntriesRequest) error {
	if len(a.Entries) > 0 && t.g.leavesToOthers() {
		return errYields
	}
	return t.load(to, a)
}

// load reads the entries of a request that are not in memory, and bounds it by bytes. The library counts only entries, and looks at the
// request afterwards to see what was sent. What is read from disk is for a follower that is behind: it is sent at the rate that is left beside
// live traffic, unless the group needs that follower.
func (t *transport) load(to raft.ServerID, a *raft.AppendEntriesRequest) error {
	bytes, read := int64(0), int64(0)
	for i, e := range a.Entries {
		if isUnloaded(e) {
			if bytes >= maxAppendBytes && i > 0 { // it would be cut: leave it on disk
				a.Entries = a.Entries[:i]
				break
			}
			if err := t.g.log.GetLog(e.Index, e); err != nil {
				return fmt.Errorf("load entry %d to send it: %w", e.Index, err)
			}
			read += int64(len(e.Data))
		}
		if bytes += int64(len(e.Data) + len(e.Extensions)); bytes > maxAppendBytes && i > 0 {
			a.Entries = a.Entries[:i]
			break
		}
	}
	if read == 0 {
		return nil
	}
	t.g.metrics.readToSend.AddInt64(read)
	if t.g.canWaitFor(to) {
		t.g.node.spare.wait(t.g.ctx, read)
	}
	return nil
}

// AppendEntriesPipeline implements raft.Transport.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	if p, err := t.dialEntries(to); err == nil {
		return t.newPipeline(p, id), nil
	}
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, to) // an earlier release refuses the kind of connection
	if err != nil {
		return nil, err
	}
	return t.newPipeline(t.newConfirmedPipeline(p, id), id), nil
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, to raft.ServerAddress, a *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	<-t.ready
	if t.g.Unfit() {
		return errSlowDisk
	}
	if t.g.doubtful() || t.g.lineage.lacks(a.LastLogTerm, a.LastLogIndex) {
		return errDoubtful
	}
	return t.answered(id, redial(func() error { return t.quick.RequestVote(id, to, a, resp) }))
}

// answered notes that a member has answered a candidate. On a machine that has too much to do the one that is elected would be no leader any more before its first heartbeat
// is answered, if nothing had been heard of the others.
func (t *transport) answered(id raft.ServerID, err error) error {
	if err == nil {
		t.g.peers.answers(id)
	}
	return err
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, a *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	<-t.ready
	if t.g.Unfit() {
		return errSlowDisk
	}
	if err := t.g.awaitCertainty(); err != nil {
		return err
	}
	if t.g.lineage.lacks(a.LastLogTerm, a.LastLogIndex) {
		return errDoubtful
	}
	if err := t.g.yields(a); err != nil {
		return err
	}
	end, err := t.beginPreVote(id)
	if err != nil {
		return err
	}
	defer end()
	for began := time.Now(); ; {
		err := t.answered(id, redial(func() error { return t.quick.RequestPreVote(id, to, a, resp) }))
		if err != nil || !t.replica.awaitNextPreVote(a, resp, began) {
			return err
		}
	}
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, a *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return redial(func() error { return t.quick.TimeoutNow(id, to, a, resp) })
}

// InstallSnapshot implements raft.Transport.
func (t *transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, a *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.mayLead(); err != nil {
		return err
	}
	if err := t.g.mayInstall(id, a); err != nil {
		return err
	}
	defer t.g.peers.installs(id, a.Term)
	return t.NetworkTransport.InstallSnapshot(id, to, a, resp, data)
}

// completeness is what a replica adds to its answer to a heartbeat, in the address of the answer's
// header, which the library does not read: a leader must know who lacks data.
const (
	markComplete   = "complete"
	markIncomplete = "incomplete"
)

// SetHeartbeatHandler implements raft.Transport.
func (t *transport) SetHeartbeatHandler(fn func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		select {
		case <-t.ready:
		default: // the library is still starting
			rpc.RespChan <- failedHeartbeat(errStopping)
			return
		}
		beat := rpc.Command.(*raft.AppendEntriesRequest)
		r := t.replica.handleHeartbeat(beat, fn)
		if r.Error != nil {
			rpc.RespChan <- r
			return
		}
		if a, ok := r.Response.(*raft.AppendEntriesResponse); ok {
			if a.Success {
				t.g.learnHeld(beat)
			}
			a.RPCHeader.Addr = []byte(t.g.mark())
			if t.g.rest.lasts(time.Now()) {
				a.RPCHeader.ID = []byte(markRests)
			}
		}
		rpc.RespChan <- r
		t.postpone(r)
		t.g.standIfAsked(rpc)
	})
}

// postpone has the replica wait anew for its leader, which it has just answered.
func (t *transport) postpone(answer raft.RPCResponse) {
	a, ok := answer.Response.(*raft.AppendEntriesResponse)
	if r := t.g.cur.Load(); ok && a.Success && answer.Error == nil && r != nil {
		r.postpone()
	}
}

func (g *Group) mark() string {
	if g.sm.Complete() {
		return markComplete
	}
	return markIncomplete
}

func unexpected(command any) error { return fmt.Errorf("unexpected request %T", command) }
