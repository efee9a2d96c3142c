package shard

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/vfs"
)

// A term that cannot be stored ends the library's main goroutine, which leaves a queued leadership check unanswered.
func TestGuard09ReplicaStopsDespiteUnansweredLeadershipCheck(t *testing.T) {
	simulated(t, func(t *testing.T) error {
		c := newCluster(t, 3, nil)
		defer c.close()
		leader := c.leader()
		leader.mustPut("a=1")
		m := c.node(c.others(leader.id)[0])
		c.until("the follower has caught up", c.same(leader, m))
		r := m.group.cur.Load()

		syncing, asked, answer := make(chan struct{}, 1), make(chan struct{}), make(chan error, 1)
		m.fault.SetHook(func(op vfs.Op, _ string) error {
			if op != vfs.OpSync {
				return nil
			}
			signal(syncing)
			<-asked
			return errors.New("input/output error")
		})
		r.elect() // stores a new term
		<-syncing
		go func() { answer <- r.verify(func() { close(asked) }) }()
		select {
		case err := <-answer:
			if !errors.Is(err, raft.ErrRaftShutdown) {
				return fmt.Errorf("the check returned %w, want ErrRaftShutdown", err)
			}
		case <-time.After(patience):
			panic("the leadership check never ended") // closing the cluster would hang
		}

		m.fault.SetHook(nil)
		m.node.Stop(testShard)
		m.open()
		leader = c.leader()
		leader.mustPut("b=2")
		c.until("the replica follows again", c.same(leader, m))
		return nil
	})
}
