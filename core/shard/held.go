package shard

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
)

// Raft commits an entry when a majority has it in the log. That majority may include a replica that is still copying
// segments, and so cannot serve the entry's records. An entry is held when a majority of complete voters has it. See
// "Committed and held" in DESIGN.md.

// maxUnheldBytes of log may be committed and not held before producers wait. No replica may drop that part of its log.
const maxUnheldBytes = maxInFlightBytes

var errWouldHide = errors.New("this leader lacks segments, and its checkpoint would replace the follower's intact ones")

// held is what a replica knows about the entries that the other members have. Both indexes only increase.
type held struct {
	index      atomic.Uint64 // of the last entry that is held
	everywhere atomic.Uint64 // of the last committed entry that all members have

	waitsFor atomic.Pointer[[]meta.NodeID] // see WritesWaitFor
	warned   atomic.Uint64                 // the last term in which a withheld checkpoint was logged
}

func raise(v *atomic.Uint64, to uint64) {
	for old := v.Load(); old < to && !v.CompareAndSwap(old, to); {
		old = v.Load()
	}
}

// holding is what a follower has confirmed to the leader of one term.
type holding struct {
	term, match uint64
	mark        string    // markComplete, markIncomplete, or "" if not known
	since       time.Time // responses to older heartbeats may be from before it installed a checkpoint
}

// holdings are the followers' holding.
type holdings struct {
	mu   sync.Mutex
	byID map[raft.ServerID]holding
}

func (h *holdings) get(id raft.ServerID, term uint64) holding {
	h.mu.Lock()
	defer h.mu.Unlock()
	if f := h.byID[id]; f.term == term {
		return f
	}
	return holding{}
}

// update changes what is known of a follower, unless a later term has begun.
func (h *holdings) update(id raft.ServerID, term uint64, change func(holding) holding) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch f := h.byID[id]; {
	case f.term == term:
		h.byID[id] = change(f)
	case f.term < term:
		h.byID[id] = change(holding{term: term})
	}
}

func (h *holdings) forget(id raft.ServerID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.byID, id)
}

// confirms records the response to a request that was sent at a given time. It is called before the library sees the
// response, so a commit never precedes it.
func (p *peers) confirms(id raft.ServerID, a *raft.AppendEntriesRequest, at time.Time, r *raft.AppendEntriesResponse) {
	if !r.Success {
		return
	}
	p.holdings.update(id, a.Term, func(f holding) holding {
		switch {
		case !isHeartbeat(a):
			f.match = max(f.match, a.PrevLogEntry+uint64(len(a.Entries)))
		case at.Before(f.since):
		case string(r.Addr) == markComplete:
			f.mark = markComplete
		case string(r.Addr) == markIncomplete:
			f.mark = markIncomplete
		}
		return f
	})
	p.holds.Notify()
}

// installs records that a follower may have become incomplete through a checkpoint.
func (p *peers) installs(id raft.ServerID, term uint64) {
	p.holdings.update(id, term, func(f holding) holding {
		f.mark, f.since = "", time.Now()
		return f
	})
}

// heldIndex returns the index of the last entry that is known to be held. A leader computes it, and a follower has it
// from the heartbeats.
func (g *Group) heldIndex() uint64 {
	commit := g.CommitIndex()
	if min(g.held.index.Load(), g.held.everywhere.Load()) >= commit {
		return g.held.index.Load()
	}
	term, leads := g.leads()
	if !leads {
		return g.held.index.Load()
	}
	self, everywhere, voters := serverID(g.node.o.Self), commit, make([]uint64, 0, 8)
	for _, s := range g.raft().GetConfiguration().Configuration().Servers {
		f := holding{match: commit}
		if s.ID == self {
			f.mark = g.mark()
		} else {
			f = g.peers.holdings.get(s.ID, term)
		}
		everywhere = min(everywhere, f.match)
		switch {
		case s.Suffrage != raft.Voter:
		case f.mark == markComplete:
			voters = append(voters, min(f.match, commit))
		default:
			voters = append(voters, 0)
		}
	}
	raise(&g.held.everywhere, everywhere)
	if len(voters) <= 1 { // there is no other copy to wait for
		raise(&g.held.index, commit)
	} else {
		slices.Sort(voters)
		raise(&g.held.index, voters[(len(voters)-1)/2])
	}
	return g.held.index.Load()
}

// isHeld reports whether a committed entry is held.
func (g *Group) isHeld(index uint64) bool {
	return g.held.index.Load() >= index || g.heldIndex() >= index
}

// awaitFollowers waits while this replica leads, until ok returns true. It returns ErrClosed, the error of ctx, or the
// library's error for a lost leadership.
func (g *Group) awaitFollowers(ctx context.Context, ok func() bool) error {
	for !ok() {
		confirmed, changed := g.peers.holds.Wait(), g.Changed()
		if ok() {
			break
		}
		if _, leads := g.leads(); !leads {
			return raft.ErrLeadershipLost
		}
		select {
		case <-confirmed:
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-g.gone:
			return ErrClosed
		}
	}
	return nil
}

// awaitHeldLog slows producers down to the pace of the complete voters. Once writes wait for a copy, which may take
// hours, it lets the remaining callers pass: new ones check WritesWaitFor.
func (g *Group) awaitHeldLog(ctx context.Context) error {
	fits := func(held uint64) bool {
		commit := g.CommitIndex()
		return held >= commit || g.log.Span(held, commit) <= maxUnheldBytes
	}
	err := g.awaitFollowers(ctx, func() bool {
		return fits(g.held.index.Load()) || fits(g.heldIndex()) || g.WritesWaitFor() != nil
	})
	if err != nil {
		return fmt.Errorf("%w: wait for a majority of complete replicas: %w", ErrNotLeader, err)
	}
	return nil
}

// WritesWaitFor returns the nodes whose replicas are copying or repairing segments, if this replica leads and the other
// voters that respond are no majority. Producers' entries are not acknowledged meanwhile, and should not be proposed.
// Otherwise it returns nil. The caller must not modify the result.
func (g *Group) WritesWaitFor() []meta.NodeID {
	if nodes := g.held.waitsFor.Load(); nodes != nil {
		return *nodes
	}
	return nil
}

// voterCensus counts the voters as the leader of a term sees them.
type voterCensus struct {
	complete   int // that respond
	incomplete []meta.NodeID
	silent     []meta.NodeID
}

func (c voterCensus) voters() int { return c.complete + len(c.incomplete) + len(c.silent) }

// census counts all voters but one, which may be "".
func (g *Group) census(term uint64, except raft.ServerID) (c voterCensus) {
	self := serverID(g.node.o.Self)
	for _, s := range g.raft().GetConfiguration().Configuration().Servers {
		if s.Suffrage != raft.Voter || s.ID == except {
			continue
		}
		responds, _, _, _ := g.peers.get(s.ID)
		mark := g.peers.holdings.get(s.ID, term).mark
		if s.ID == self {
			responds, mark = true, g.mark()
		}
		if responds && mark == markComplete {
			c.complete++
			continue
		}
		if server, _ := parseServer(string(s.ID)); responds && mark == markIncomplete {
			c.incomplete = append(c.incomplete, server.Node)
		} else {
			c.silent = append(c.silent, server.Node)
		}
	}
	return c
}

// checkWrites updates WritesWaitFor and logs its changes. It belongs to the watcher.
func (g *Group) checkWrites() {
	var c voterCensus
	term, leads := g.leads()
	if leads {
		c = g.census(term, "")
	}
	if c.voters() <= 1 || c.complete > c.voters()/2 || len(c.incomplete) == 0 {
		if g.held.waitsFor.Swap(nil) != nil && leads {
			g.slog.Info("writes no longer wait for a replica that is copying or repairing segments")
		}
		return
	}
	nodes := c.incomplete
	if g.held.waitsFor.Swap(&nodes) == nil {
		g.slog.Warn("writes wait: a majority of replicas has all records only after one has copied or repaired segments",
			"copying", nodes, "unreachable", c.silent,
			"hint", "start the unreachable nodes, or raise follower.replication.throttled.rate and "+
				"leader.replication.throttled.rate")
	}
}

// markHeld begins what a leader adds to its heartbeats, in the same field as markStand. FORMAT.md has the bytes.
const markHeld = "held"

// advertiseHeld returns a heartbeat with the indexes of held.
func (g *Group) advertiseHeld(a *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	mark := append(make([]byte, 0, len(markHeld)+16), markHeld...)
	mark = binary.BigEndian.AppendUint64(mark, g.heldIndex())
	mark = binary.BigEndian.AppendUint64(mark, g.held.everywhere.Load())
	marked := *a // the library reuses its own
	//lint:ignore SA1019 see markHeld
	marked.Leader = mark
	return &marked
}

// learnHeld takes the indexes of held from a heartbeat that this replica has accepted.
func (g *Group) learnHeld(a *raft.AppendEntriesRequest) {
	//lint:ignore SA1019 see markHeld
	mark := a.Leader
	if indexes, ok := bytes.CutPrefix(mark, []byte(markHeld)); ok && len(indexes) >= 16 {
		raise(&g.held.index, binary.BigEndian.Uint64(indexes))
		raise(&g.held.everywhere, binary.BigEndian.Uint64(indexes[8:]))
	} else if string(mark) != markStand { // an earlier release leads, and the log must not grow without end
		raise(&g.held.index, g.CommitIndex())
	}
}

// heldOverlap entries that are held stay in the log too. A leader needs a follower's last entry to send what follows,
// and the one before it for the comparison in lineage.go.
const heldOverlap = 2

// droppable returns the last entry that the log may drop.
func (g *Group) droppable() uint64 {
	held := g.heldIndex()
	return held - min(held, heldOverlap)
}

// needsItsCheckpoint reports whether this replica must not replace its checkpoint. Should it be elected while it is
// incomplete, it has to send entries to a complete follower whose log may end at the held index. If its own log does
// not reach back that far, the library can only continue from the index of the checkpoint.
func (g *Group) needsItsCheckpoint() bool {
	index, _ := g.points.current()
	return index > 0 && g.log.Info().First > g.droppable()+1 && !g.sm.Complete() && g.voters() > 1
}

// mayInstall returns errWouldHide if a follower may have the only reachable copy of segments that this leader lacks.
// With the leader's checkpoint it would wait for longer versions of them, and serve none meanwhile.
func (g *Group) mayInstall(id raft.ServerID, a *raft.InstallSnapshotRequest) error {
	if g.servable() || g.peers.holdings.get(id, a.Term).mark == markIncomplete {
		return nil
	}
	if _, _, _, last := g.peers.get(id); last >= a.LastLogIndex { // it discards the checkpoint (guards 1 and 25)
		return nil
	}
	others := g.census(a.Term, id)
	if others.complete > 0 || len(others.silent) == 0 { // another replica supplies the segments, or none ever will
		return nil
	}
	if g.held.warned.Swap(a.Term) != a.Term {
		g.slog.Warn("shard is unavailable: its leader lacks segments, and a follower is too far behind to supply them",
			"follower", string(id), "unreachable", others.silent,
			"hint", "start the unreachable nodes; if they are lost, run sluice cluster rescue on the follower")
	}
	return errWouldHide
}

// confirmedPipeline passes the responses of the library's pipeline to confirms.
type confirmedPipeline struct {
	raft.AppendPipeline
	out    chan raft.AppendFuture
	closed chan struct{}
	once   sync.Once
}

func (t *transport) newConfirmedPipeline(under raft.AppendPipeline, id raft.ServerID) *confirmedPipeline {
	p := &confirmedPipeline{AppendPipeline: under, out: make(chan raft.AppendFuture), closed: make(chan struct{})}
	t.g.wg.Go(func() {
		for {
			select {
			case f := <-under.Consumer():
				t.g.peers.confirms(id, f.Request(), f.Start(), f.Response())
				select {
				case p.out <- f:
				case <-p.closed:
					return
				}
			case <-p.closed:
				return
			}
		}
	})
	return p
}

// Consumer implements raft.AppendPipeline.
func (p *confirmedPipeline) Consumer() <-chan raft.AppendFuture { return p.out }

// Close implements raft.AppendPipeline.
func (p *confirmedPipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	return p.AppendPipeline.Close()
}
