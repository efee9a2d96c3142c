package shard

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

// scriptedLeader sends handwritten requests to a replica that is in no configuration, and so never holds an election.
type scriptedLeader struct {
	t          *testing.T
	from, to   *member
	checkpoint *raft.SnapshotMeta // covers the entries "a" and "b"
}

func newScriptedLeader(t *testing.T) *scriptedLeader {
	c := newCluster(t, 1, nil)
	s := &scriptedLeader{t: t, from: c.leader(), to: c.add(2)}
	s.to.open()
	s.from.mustPut("a", "b")
	if err := s.from.group.Checkpoint(t.Context()); err != nil {
		t.Fatal(err)
	}
	points, err := s.from.group.points.List()
	if err != nil {
		t.Fatal(err)
	}
	s.checkpoint = points[0]
	return s
}

func (s *scriptedLeader) installCheckpoint(term uint64) {
	s.t.Helper()
	point, r, err := s.from.group.points.Open(s.checkpoint.ID)
	if err != nil {
		s.t.Fatal(err)
	}
	data, err := io.ReadAll(r)
	if err := errors.Join(err, r.Close()); err != nil {
		s.t.Fatal(err)
	}
	req := &raft.InstallSnapshotRequest{
		RPCHeader: s.from.rpcHeader(), SnapshotVersion: raft.SnapshotVersionMax, Term: term,
		LastLogIndex: point.Index, LastLogTerm: point.Term, Size: int64(len(data)),
		Configuration: raft.EncodeConfiguration(point.Configuration), ConfigurationIndex: point.ConfigurationIndex,
	}
	var resp raft.InstallSnapshotResponse
	s.to.c.until("the follower responds", func() bool { // a restart of Raft closes the connection
		to, trans := s.to.self, s.from.trans()
		return trans.InstallSnapshot(serverID(to), serverAddress(to), req, &resp, bytes.NewReader(data)) == nil
	})
	if !resp.Success {
		s.t.Fatalf("the checkpoint was rejected: %+v", resp)
	}
}

// append sends one entry per term in terms, after prev. Each entry's command is "term <n>".
func (s *scriptedLeader) append(term uint64, prev commit, commitIndex uint64, terms ...uint64) (bool, error) {
	a := &raft.AppendEntriesRequest{
		RPCHeader: s.from.rpcHeader(), Term: term,
		PrevLogEntry: prev.index, PrevLogTerm: prev.term, LeaderCommitIndex: commitIndex,
	}
	for i, t := range terms {
		a.Entries = append(a.Entries, &raft.Log{Index: prev.index + uint64(i+1), Term: t, Data: fmt.Append(nil, "term ", t)})
	}
	var resp raft.AppendEntriesResponse
	err := s.from.trans().NetworkTransport.AppendEntries(serverID(s.to.self), serverAddress(s.to.self), a, &resp)
	return resp.Success, err
}

func (s *scriptedLeader) awaitApplied(want ...string) {
	s.t.Helper()
	s.to.c.until(fmt.Sprint("the follower has applied ", want), func() bool { return slices.Equal(s.to.sm.all(), want) })
}

// The case of hashicorp/raft#697: the follower's uncommitted entries conflict with the checkpoint that it receives.
func TestGuard01aCheckpointReplacesConflictingLog(t *testing.T) {
	s := newScriptedLeader(t)
	at := commit{term: s.checkpoint.Term, index: s.checkpoint.Index}
	if ok, err := s.append(1, commit{}, 0, slices.Repeat([]uint64{1}, int(at.index)+3)...); !ok {
		t.Fatalf("the uncommitted entries were rejected: %v", err)
	}
	before := s.to.group.raft()
	s.installCheckpoint(10)
	s.to.c.until("Raft has restarted", func() bool { return s.to.group.raft() != before })
	s.to.c.until("a connection reaches the restarted replica", func() bool {
		ok, err := s.append(10, at, at.index+1, 10)
		if err == nil && !ok {
			t.Fatal("the entry after the checkpoint was rejected")
		}
		return ok
	})
	s.awaitApplied("a", "b", "term 10")
}

// A follower's log begins right after a checkpoint that it has installed. If it rejected requests that overlap the
// checkpoint, its leader would send the checkpoint again, and so on without end.
func TestGuard23RequestsOverlapTheCheckpoint(t *testing.T) {
	s := newScriptedLeader(t)
	at := commit{term: s.checkpoint.Term, index: s.checkpoint.Index}
	earlier := commit{term: at.term, index: at.index - 2}
	s.installCheckpoint(10)
	for _, c := range []struct {
		name   string
		term   uint64
		prev   commit
		commit uint64
		terms  []uint64
		want   bool
	}{
		{"the entry after the checkpoint", 10, at, 0, []uint64{10}, true},
		{"the same again, after a lost response", 10, at, 0, []uint64{10}, true},
		{"only entries within the checkpoint", 10, earlier, 0, []uint64{at.term}, true},
		{"a deposed leader", 9, at, 0, []uint64{9}, false},
		{"another term at the checkpoint's index", 11, commit{term: 9, index: at.index}, 0, []uint64{11}, false},
		{"a new leader replaces the uncommitted entry", 12, earlier, at.index + 1, []uint64{at.term, at.term, 12}, true},
	} {
		if ok, err := s.append(c.term, c.prev, c.commit, c.terms...); ok != c.want || err != nil {
			t.Fatalf("%s: success is %v, want %v: %v", c.name, ok, c.want, err)
		}
	}
	s.awaitApplied("a", "b", "term 12")
	if ok, err := s.append(13, earlier, 0, at.term, at.term-1); ok || err == nil {
		t.Errorf("an entry that conflicts with the checkpoint: success is %v: %v", ok, err)
	}
}

// The follower's log may be the only reachable copy of the records: a checkpoint only names their segment files.
func TestGuard25CheckpointKeepsMatchingLog(t *testing.T) {
	s := newScriptedLeader(t)
	at := commit{term: s.checkpoint.Term, index: s.checkpoint.Index}
	if ok, err := s.append(10, commit{}, 0, slices.Repeat([]uint64{at.term}, int(at.index))...); !ok {
		t.Fatalf("the entries were rejected: %v", err)
	}
	s.installCheckpoint(10)
	if index, _ := s.to.group.points.current(); index != 0 {
		t.Fatalf("the checkpoint at index %d has replaced a log that contains its last entry", index)
	}
	if ok, err := s.append(10, at, at.index+1, 10); !ok {
		t.Fatalf("the entry after the checkpoint was rejected: %v", err)
	}
	s.awaitApplied(append(slices.Repeat([]string{fmt.Sprint("term ", at.term)}, int(at.index)), "term 10")...)
}
