package replica

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"sluice/core/meta"
)

// TestUnusedShardsGo deletes a topic: its shards go, with all that they have on the disks, also on a node that was away. Others are made for the next topic.
func TestUnusedShardsGo(t *testing.T) {
	beside(t)
	soon := func(o Options) Options { o.UnusedAfter = 200 * time.Millisecond; return brisk(o) }
	a := start(t, soon(options(1)))
	b := start(t, soon(options(2, a.Addr())))
	c := start(t, soon(options(3, a.Addr())))
	all := []*member{a, b, c}
	a.eventually("three voters", func() bool { return voters(a) == 3 })
	a.create(plain("kept"), meta.NewTopic{Name: "t", Partitions: 6, ReplicationFactor: 1})
	load(t, all, "kept", 5)
	c.stop()
	a.forget(a.Image().Topic("t"))
	c = start(t, soon(c.o))
	all[2] = c
	for _, m := range all {
		m.eventually("the replicas to go", func() bool {
			names, err := m.o.FS.List(filepath.Join(m.o.DataDir, "shards"))
			if err != nil {
				t.Fatal(err)
			}
			used := map[string]bool{"0": true}
			for _, s := range m.Image().Shards() {
				used[fmt.Sprint(s.ID)] = s.Partitions > 0
				if s.Partitions == 0 {
					return false
				}
			}
			for _, name := range names {
				if filepath.Ext(name) == "" && !used[name] {
					return false
				}
			}
			return len(m.Image().ReplicaRemovals(m.Server())) == 0
		})
	}
	a.create(meta.NewTopic{Name: "t", Partitions: 6, ReplicationFactor: 1})
	load(t, all, "t", 2)
	holds(t, all, "t", 2)
	holds(t, all, "kept", 5)
}

// A replica that is deleted while it is stopped must not keep its node unhealthy.
func TestDeletedReplicaIsNoLongerStopped(t *testing.T) {
	t.Parallel()
	o := options(1)
	o.UnusedAfter = 200 * time.Millisecond
	m := start(t, o)
	m.create(plain("t"))
	topic := m.Image().Topic("t")
	id := topic.Partitions[0].Shard
	m.Recoveries().Failed(id, syscall.EIO, false, time.Hour)
	m.forget(topic)
	m.eventually("the removal of the shard", func() bool {
		return m.Image().Shard(id) == nil && len(m.Image().ReplicaRemovals(m.Server())) == 0
	})
	if stopped := m.Recoveries().Status(); len(stopped) > 0 {
		t.Errorf("stopped replicas: %+v", stopped)
	}
}
