package edge

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"sluice/core/vfs"
)

func (g *gateway) expectSessionFiles(want ...string) {
	g.t.Helper()
	names, err := filepath.Glob(filepath.Join(g.config.DataDir, "sessions.*"))
	if err != nil {
		g.t.Fatal(err)
	}
	for i, name := range names {
		names[i] = filepath.Base(name)
	}
	same(g.t, names, want...)
}

// startOnTrial starts a gateway of format 4 with a retained message and a session that has two queued messages.
func startOnTrial(t *testing.T, fs vfs.FS) (g *gateway, final *atomic.Bool) {
	final = &atomic.Bool{}
	o := Options{FS: fs, FormatAllows: func(version int) bool { return version <= 4 || final.Load() }}
	g = startGatewayWith(t, o, testConfig(t))
	g.leave(hello{id: "a"}, "t")
	d, _ := g.connect(4, hello{id: "sender", clean: true})
	d.publish(publish{topic: "kept", payload: "old", qos: 1, id: 9, retain: true})
	d.acked(puback, 9)
	g.sendNumbers("t", 1, 2)
	g.mustStop()
	g.expectSessionFiles("sessions.db")
	return startGatewayWith(t, o, g.config), final
}

func (g *gateway) expectMigrated() {
	g.t.Helper()
	g.expectSessions("a offline [t] 2 0; b offline [u] 0 0")
	d, _ := g.connect(4, hello{id: "a"})
	d.gets("t", "1")
	d.gets("t", "2")
	d.subscribe("kept", 1)
	d.gets("kept", "old")
	g.expectSessionFiles("sessions.state")
}

func TestSessionsMigrateWhenTheUpgradeIsFinal(t *testing.T) {
	t.Parallel()
	g, final := startOnTrial(t, vfs.OS)
	db := filepath.Join(g.config.DataDir, "sessions.db")
	old, err := os.ReadFile(db)
	if err != nil {
		t.Fatal(err)
	}
	final.Store(true)
	g.leave(hello{id: "b"}, "u")
	g.expectSessionFiles("sessions.state")
	g.mustStop()
	if err := os.WriteFile(db, old, 0o600); err != nil { // a power cut has undone its removal
		t.Fatal(err)
	}
	startGateway(t, vfs.OS, g.config).expectMigrated()
}

func TestSessionsStayInTheDatabaseIfTheMigrationHasNoRoom(t *testing.T) {
	t.Parallel()
	fault := vfs.NewFault(vfs.OS)
	fault.SetHook(func(op vfs.Op, path string) error {
		if op == vfs.OpWrite && strings.Contains(path, "sessions.state") {
			return syscall.ENOSPC
		}
		return nil
	})
	g, final := startOnTrial(t, fault)
	final.Store(true)
	g.leave(hello{id: "b"}, "u")
	g.expectSessionFiles("sessions.db")
	g.restart().expectMigrated()
}
