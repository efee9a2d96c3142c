package shard

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
	"sluice/core/raftlog"
	"sluice/core/vfs"
)

// TestReplicaBesideOlderCopies: two of three nodes come back with older copies of their disks, and go on. The third had applied more: it must not take its records
// for theirs, whether the terms differ or not.
func TestReplicaBesideOlderCopies(t *testing.T) {
	for _, c := range []struct {
		name          string
		stays         bool // node 3 goes on while the others are started
		elections     int  // between the copy and the stop
		lost, written int  // records that only node 3 knows, and those that the others take before it is back
		changes       bool // they have yet another leader by then, whose first request begins behind all that node 3 has
	}{
		{"an older term, fewer records", true, 0, 20, 3, false},
		{"an older term, more records", true, 0, 3, 20, false},
		{"the same term, fewer records", false, 1, 20, 3, false},
		{"the same term, more records", false, 1, 3, 20, false},
		{"the same term, more records, a later leader", false, 1, 3, 20, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			all := newCluster(t, 3, nil)
			put := func(m *member, what string, n int) {
				for i := range n {
					m.mustPut(fmt.Sprint(what, i))
				}
			}
			put(all.leader(), "both", 10)
			copies := map[meta.NodeID]*vfs.Mem{}
			for id := meta.NodeID(1); id <= 2; id++ {
				copies[id] = all.nodes[id].disk.CrashClone(nil)
			}
			for range c.elections {
				old := all.leader()
				next := all.nodes[old.id%3+1]
				next.lead()
			}
			put(all.leader(), "lost", c.lost)
			third := all.nodes[3]
			all.until("the third replica has all", func() bool { return len(third.sm.all()) == 10+c.lost })
			all.partition(3, true)
			for _, m := range all.nodes {
				if m != third || !c.stays {
					m.crash()
					m.group = nil
				}
			}
			for id, disk := range copies {
				m := all.nodes[id]
				m.disk, m.fault = disk, vfs.NewFault(disk)
				m.restart()
			}
			leader := all.leader(1, 2)
			put(leader, "new", c.written)
			if c.changes {
				all.nodes[3-leader.id].lead()
			}
			if !c.stays {
				third.start()
				third.open()
			}
			all.partition(3, false)
			contradicted := 0
			all.until("all have the same", func() bool {
				for _, m := range all.nodes {
					if err := m.group.Err(); errors.Is(err, ErrContradicts) {
						contradicted++
						m.node.Stop(testShard)
						m.open()
					} else if err != nil {
						t.Fatal(err)
					}
				}
				for _, m := range all.nodes {
					if _, _, ok := m.group.Leader(); !ok || !slices.Equal(m.sm.all(), third.sm.all()) || len(m.sm.all()) < 10 {
						return false
					}
				}
				return contradicted > 0 || !c.stays
			})
			all.leader().mustPut("after")
			all.until("the marks are gone", func() bool {
				for _, m := range all.nodes {
					if mark, err := m.node.mark(testShard); err != nil || mark != markHad {
						return false
					}
				}
				return true
			})
		})
	}
}

// One replica has an entry of a high term in place of a committed entry, as hashicorp/raft#695 could cause in earlier
// releases. It wins an election with it. The two others must keep the committed entry, and the one must be repaired.
func TestMajorityKeepsCommittedEntriesAgainstOneReplica(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.leader()
	leader.mustPut("common")
	odd := follower(c, leader)
	third := c.nodes[6-leader.id-odd.id]
	c.until("all have the first entry", c.same(leader, odd, third))
	odd.crash()
	odd.group = nil
	leader.mustPut("acknowledged")
	c.until("the majority has applied the second entry", c.same(leader, third))
	odd.appendOffline(leader.group.term()+100, "forged")

	for id := range c.nodes {
		c.partition(id, true)
	}
	c.link(odd.id, leader.id) // the majority cannot elect a leader of its own yet
	c.link(odd.id, third.id)
	odd.restart()
	c.until("the odd replica is elected", func() bool { _, leads := odd.group.leads(); return leads })
	c.link(leader.id, third.id)

	want := []string{"common", "acknowledged"}
	c.until("the odd replica is repaired", func() bool {
		for _, m := range []*member{leader, third} {
			if err := m.group.Err(); err != nil || !slices.Equal(m.sm.all(), want) {
				t.Fatalf("node %d has %q, want %q: %v", m.id, m.sm.all(), want, err)
			}
		}
		return slices.Equal(odd.sm.all(), want)
	})
	c.leader().mustPut("after")
}

// A replica can stall while it compares a request, win an election meanwhile, and then find its own newer entry.
func TestLeaderDeposedDuringTheComparisonIsNotDisputed(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.leader()
	leader.mustPut("newer")
	late := &raft.AppendEntriesRequest{Term: leader.group.term() - 1}
	err := leader.group.beginDispute(late, commit{}, ErrContradicts)
	if err != nil {
		t.Errorf("the request of a deposed leader gives %v", err)
	}
}

// appendOffline appends a command to the log of a stopped replica.
func (m *member) appendOffline(term uint64, command string) {
	log, err := raftlog.Open(m.disk, path.Join(m.node.dir(testShard), logDir), logOptions)
	if err != nil {
		m.c.t.Fatal(err)
	}
	entry := &raft.Log{Index: log.Info().Last + 1, Term: term, Data: []byte(command), AppendedAt: time.Now()}
	if err := errors.Join(log.SetUint64([]byte("CurrentTerm"), term), log.StoreLog(entry), log.Close()); err != nil {
		m.c.t.Fatal(err)
	}
}
