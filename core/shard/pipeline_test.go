package shard

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
	"sluice/core/vfs"
)

// follows is a follower at the other end of a pipeline: it takes only what continues its log.
type follows struct {
	raft.AppendPipeline
	t      *testing.T
	log    []uint64 // terms; the first entry has index 1
	commit uint64
	broken error
	told   int
}

func (f *follows) AppendEntries(a *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if f.broken != nil {
		return nil, f.broken
	}
	f.told++
	if a.PrevLogEntry != uint64(len(f.log)) || a.PrevLogEntry > 0 && a.PrevLogTerm != f.log[a.PrevLogEntry-1] {
		f.t.Fatalf("sent what comes after entry %d of term %d to a follower with %d entries", a.PrevLogEntry, a.PrevLogTerm, len(f.log))
	}
	if a.LeaderCommitIndex < f.commit {
		f.t.Fatalf("told that %d is committed after %d", a.LeaderCommitIndex, f.commit)
	}
	f.commit = a.LeaderCommitIndex
	for i, e := range a.Entries {
		if e.Index != a.PrevLogEntry+uint64(i)+1 || len(e.Data) != int(e.Index) {
			f.t.Fatalf("entry %d with %d bytes after entry %d", e.Index, len(e.Data), a.PrevLogEntry+uint64(i))
		}
		f.log = append(f.log, e.Term)
	}
	return nil, nil
}

func (f *follows) Close() error { return nil }

// leads is what the library does on the other side of the pipeline.
type leads struct {
	term uint64
	log  []*raft.Log // written
	next uint64
}

func (l *leads) writes(n int) (entries []*raft.Log) {
	for i := range n {
		index := uint64(len(l.log) + i + 1)
		entries = append(entries, &raft.Log{Index: index, Term: l.term, Data: make([]byte, index)})
	}
	return entries
}

func (l *leads) request(most int, commit uint64) *raft.AppendEntriesRequest {
	a := &raft.AppendEntriesRequest{Term: l.term, PrevLogEntry: l.next - 1, LeaderCommitIndex: commit}
	if l.next > 1 {
		a.PrevLogTerm = l.log[l.next-2].Term
	}
	a.Entries = l.log[l.next-1 : min(int(l.next)-1+most, len(l.log))]
	return a
}

// Whatever is sent early, and whichever of the two that send comes first, a follower gets each entry once and in order.
func TestPipelineSendsEarlyInOrder(t *testing.T) {
	c := newCluster(t, 1, nil)
	trans := c.leader().group.cur.Load().trans
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	for range 200 {
		under, l := &follows{t: t}, &leads{term: 2, next: 1}
		for range random.IntN(4) { // entries of an earlier term
			l.log = append(l.log, &raft.Log{Index: uint64(len(l.log) + 1), Term: 1, Data: make([]byte, len(l.log)+1)})
		}
		p := &pipeline{AppendPipeline: under, t: trans, to: "2-x"}
		commit := uint64(0)
		var late []writing // the goroutine that sends early has not run yet
		for range 60 {
			switch random.IntN(3) {
			case 0:
				entries := l.writes(1 + random.IntN(4))
				if late = append(late, writing{entries, commit}); random.IntN(4) > 0 {
					p.follow(late[0])
					late = late[1:]
				}
				l.log = append(l.log, entries...)
			case 1:
				a := l.request(1+random.IntN(6), commit)
				if _, err := p.AppendEntries(a, nil); err != nil {
					t.Fatal(err)
				}
				l.next += uint64(len(a.Entries))
			case 2:
				commit = min(uint64(len(under.log)), uint64(len(l.log)))
			}
		}
		for l.next <= uint64(len(l.log)) {
			a := l.request(128, commit)
			if _, err := p.AppendEntries(a, nil); err != nil {
				t.Fatal(err)
			}
			l.next += uint64(len(a.Entries))
		}
		if len(under.log) != len(l.log) {
			t.Fatalf("the follower has %d of %d entries", len(under.log), len(l.log))
		}
	}
}

// The library learns of a connection that broke when something was sent early.
func TestPipelineTellsOfEarlyFailure(t *testing.T) {
	c := newCluster(t, 1, nil)
	under, l := &follows{t: t}, &leads{term: 2, next: 1}
	p := &pipeline{AppendPipeline: under, t: c.leader().group.cur.Load().trans, to: "2-x"}
	if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 2}, nil); err != nil {
		t.Fatal(err)
	}
	under.broken = errors.New("connection reset by peer")
	entries := l.writes(1)
	p.follow(writing{entries, 0})
	l.log = entries
	if _, err := p.AppendEntries(l.request(1, 0), nil); !errors.Is(err, under.broken) {
		t.Errorf("the library was told %v", err)
	}
}

// hang has the log of a member wait in its syncs until release is called, which may give them an error.
func (m *member) hang() (release func(error)) {
	hung, result := make(chan struct{}), error(nil)
	m.fault.SetHook(func(op vfs.Op, name string) error {
		if op != vfs.OpSync || !strings.HasSuffix(name, ".rlog") {
			return nil
		}
		<-hung
		return result
	})
	var once sync.Once
	return func(err error) { once.Do(func() { result = err; close(hung) }) }
}

// While the leader's disk is busy with an entry the followers' disks get it, too. It is not committed before the leader has it.
func TestFollowersSyncWhileTheLeaderDoes(t *testing.T) {
	simulated(t, func(t *testing.T) error { return followersSyncWhileTheLeaderDoes(t, nil) })
}

// What the followers have when the leader's disk fails is not confirmed by that leader. The next one decides.
func TestLeaderFailsWhileFollowersSync(t *testing.T) {
	simulated(t, func(t *testing.T) error { return followersSyncWhileTheLeaderDoes(t, errors.New("input/output error")) })
}

func followersSyncWhileTheLeaderDoes(t *testing.T, outcome error) error {
	c := newCluster(t, 3, func(_ meta.NodeID, o *Options) { o.Heartbeat = calm })
	defer c.close()
	old := c.leader()
	for range 3 { // the library has a pipeline to each follower by then
		old.mustPut("a=1")
		c.until("the followers have it", func() bool {
			return c.same(old, c.nodes[1])() && c.same(old, c.nodes[2])() && c.same(old, c.nodes[3])()
		})
	}
	before := old.group.raft().LastIndex()
	release := old.hang()
	defer release(nil)
	future := old.group.Propose([]byte("b=2"))
	has := func(m *member) bool { last, _ := m.group.log.LastIndex(); return last > before }
	late := time.Now().Add(calm / 2)
	for _, id := range c.others(old.id) {
		for !has(c.nodes[id]) {
			if time.Now().After(late) {
				return errors.New("the followers do not have what the leader writes")
			}
			time.Sleep(time.Millisecond)
		}
	}
	if has(old) || old.group.CommitIndex() > before {
		t.Errorf("committed up to %d, though the leader has only %d", old.group.CommitIndex(), before)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond) // time to do what is wrong
	defer cancel()
	if _, err := future.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("answered while the leader writes: %v", err)
	}
	release(outcome)
	if _, err := future.Wait(t.Context()); outcome == nil && err != nil {
		return err
	} else if outcome != nil && !errors.Is(err, ErrUnknown) {
		t.Errorf("the proposal of a leader whose disk failed: %v", err)
	}
	if outcome == nil {
		return nil
	}
	next := c.leader(c.others(old.id)...)
	next.mustPut("c=3")
	old.fault.SetHook(nil)
	old.node.Stop(testShard)
	old.open()
	c.until("all have the same", func() bool { return c.same(next, old)() })
	if _, ok := next.sm.get("b"); !ok {
		t.Error("an entry that both followers had is lost")
	}
	return nil
}
