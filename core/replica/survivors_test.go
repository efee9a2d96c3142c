package replica

import (
	"errors"
	"testing"
	"time"

	"sluice/core/controller"
	"sluice/core/meta"
)

// TestAClusterGoesOnFromOneDisk loses two disks of three.
func TestAClusterGoesOnFromOneDisk(t *testing.T) {
	beside(t)
	all := briskTrio(t)
	all[0].create(meta.NewTopic{Name: "t", Partitions: 3, ReplicationFactor: 3})
	load(t, all, "t", 5)
	holds(t, all, "t", 5)
	left := all[0].o
	look := func(begin bool, lost ...meta.NodeID) int {
		t.Helper()
		_, found, err := controller.Survivors(left.FS, left.DataDir, lost, begin)
		if err != nil {
			t.Fatal(err)
		}
		return len(found)
	}
	if _, _, err := controller.Survivors(left.FS, left.DataDir, []meta.NodeID{2, 3}, true); !errors.Is(err, controller.ErrInUse) {
		t.Errorf("while the node runs: %v", err)
	}
	shards := 1 + len(all[0].Image().Shards())
	for _, m := range all {
		m.crash()
	}
	if n := look(true, 2); n != 0 {
		t.Errorf("%d shards of %d begin anew without one of their three members", n, shards)
	}
	if n := look(false, 2, 3); n != shards {
		t.Errorf("%d shards are found, want %d", n, shards)
	}
	if n := look(true, 2, 3); n != shards {
		t.Errorf("%d shards begin, want %d", n, shards)
	}
	all[0] = start(t, left)
	holds(t, all[:1], "t", 5)
	oldDirectoriesEnd := func() {
		t.Helper()
		for _, m := range []*member{launch(t, all[1].o), launch(t, all[2].o)} {
			select {
			case <-m.done:
			case <-time.After(patience):
				t.Fatalf("node %d goes on with its old directory", m.Self())
			}
			if !errors.Is(m.err, controller.ErrGivenUp) {
				t.Fatalf("node %d: %v", m.Self(), m.err)
			}
		}
	}
	oldDirectoriesEnd()
	all[0].stop()
	oldDirectoriesEnd() // also when nobody tells them
	all[0] = all[0].restart()
	for i := range 2 {
		o := brisk(options(meta.NodeID(i+2), all[0].Addr()))
		all[i+1] = start(t, replacing(o))
	}
	load(t, all, "t", 2)
	holds(t, all, "t", 7)
}
