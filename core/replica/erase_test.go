package replica

import (
	"bytes"
	"fmt"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/internal/memnet"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/record"
	"sluice/core/vfs"
)

// filesWith returns the files below a directory that contain a value. Files may be removed meanwhile.
func filesWith(fsys vfs.FS, dir, value string) (found []string) {
	names, _ := fsys.List(dir)
	for _, name := range names {
		name = path.Join(dir, name)
		if stat, err := fsys.Stat(name); err == nil && stat.IsDir() {
			found = append(found, filesWith(fsys, name, value)...)
		} else if data, _ := vfs.ReadFile(fsys, name); bytes.Contains(data, []byte(value)) {
			found = append(found, name)
		}
	}
	return found
}

func (m *member) put(key partition.Key, value string) {
	m.t.Helper()
	b := record.NewBuilder(record.BuilderOptions{ProducerID: -1})
	timestamp := m.end(key) * time.Minute.Milliseconds() // with max.compaction.lag.ms, each record begins a segment
	b.Add(timestamp, []byte("person"), []byte(value), nil)
	if err := m.append(key, partition.EncodeAppend([]partition.Append{{Key: key, Batches: b.Build(nil)}})); err != nil {
		m.t.Fatal(err)
	}
}

const erasedValue = "private value"

// awaitErasure fails unless the value leaves the disks within a limit.
func awaitErasure(t *testing.T, limit time.Duration, nodes ...*member) {
	t.Helper()
	deadline := time.Now().Add(limit)
	for _, m := range nodes {
		for filesWith(m.o.FS, "/data", erasedValue) != nil {
			if time.Now().After(deadline) {
				t.Fatalf("after %v, node %d still has the value in %v",
					limit, m.Self(), filesWith(m.o.FS, "/data", erasedValue))
			}
			<-time.After(5 * time.Second) // simulated
		}
	}
}

func TestRemovedRecordsLeaveTheDisks(t *testing.T) {
	deleteTopic := func(m *member, _ partition.Key) { m.forget(m.Image().Topic("t")) }
	for name, c := range map[string]struct {
		configs map[string]string
		remove  func(*member, partition.Key)
		restart bool
	}{
		"deletion":               {remove: deleteTopic},
		"deletion and a restart": {remove: deleteTopic, restart: true},
		"retention": {
			configs: map[string]string{"retention.ms": "10000"}, remove: func(*member, partition.Key) {},
		},
		"compaction": {
			configs: map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "3000"},
			remove:  func(m *member, key partition.Key) { m.put(key, "newer"); m.put(key, "newest") },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, network := options(1), new(memnet.Network)
				o.OpenListener, o.Dial = network.Listen, network.Dial
				o.Now = func() time.Time { return time.Now().AddDate(30, 0, 0) } // retention distrusts the year 2000
				m := start(t, o)
				m.create(meta.NewTopic{Name: "t", Partitions: 1, ReplicationFactor: 1, Configs: c.configs})
				served(t, []*member{m}, "t")
				key := partition.Key{Topic: m.Image().Topic("t").ID}
				m.put(key, erasedValue)
				if found := filesWith(o.FS, "/data", erasedValue); len(found) != 2 {
					t.Fatalf("the value is in %v, want a segment and the raft log", found)
				}
				c.remove(m, key)
				if c.restart {
					m.stop()
					m = m.restart()
				}
				awaitErasure(t, 2*time.Minute, m)
			})
		})
	}
}

// Followers erase their logs too. All keep them for a member that restarts, which then needs no checkpoint.
func TestErasureWaitsForAMemberThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := simulatedTrio(t)
		id := createOn(t, all, 1, 2, 3)
		key := partition.Key{Topic: all[0].Image().Topic("t").ID}
		all[0].eventually("the preferred leader", func() bool { return all[0].servingTerm(id) > 0 })
		all[0].put(key, erasedValue)
		holds(t, all, "t", 1)
		all[2].stop()
		all[0].forget(all[0].Image().Topic("t"))
		for _, m := range all[:2] {
			m.eventually("a new log file", func() bool {
				return len(listSuffix(t, m.o.FS, path.Join("/data/shards", fmt.Sprint(id), "log"), ".rlog")) > 1
			})
			m.eventually("the removal of the segment", func() bool {
				return len(filesWith(m.o.FS, "/data", erasedValue)) <= 1
			})
			if filesWith(m.o.FS, "/data/shards", erasedValue) == nil {
				t.Errorf("node %d has erased entries that a member still needs", m.Self())
			}
		}
		all[2] = all[2].restart()
		awaitErasure(t, 30*time.Second, all...)
		healthy(t, all)
	})
}
