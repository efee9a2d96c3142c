//go:build boards

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"
)

// disk takes room on the disk of the tests, and gives it back. Nothing is written to it.
type disk struct {
	t       *testing.T
	f       *os.File
	reserve int64 // of a node on this disk
	room    int64 // what is free beyond it at first
	used    int64
	stop    chan struct{}
	done    sync.WaitGroup
}

func newDisk(t *testing.T) *disk {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "filler"))
	if err != nil {
		t.Fatal(err)
	}
	var s syscall.Statfs_t
	if err := syscall.Fstatfs(int(f.Fd()), &s); err != nil {
		t.Fatal(err)
	}
	free := int64(s.Bavail) * s.Bsize
	d := &disk{t: t, f: f, reserve: free - free/4, room: free / 4, stop: make(chan struct{})} // all is well again when an eighth more than the reserve is free
	t.Cleanup(func() { f.Close() })
	return d
}

// settings is a file for the node. Its tiered storage is unusable, because it is below that file.
func (d *disk) settings() string {
	d.t.Helper()
	name := filepath.Join(d.t.TempDir(), "core.yaml")
	text := fmt.Appendf(nil, "reserveBytes: %d\ntiering: {location: %q}\n", d.reserve, filepath.Join(name, "store"))
	if err := os.WriteFile(name, text, 0o600); err != nil {
		d.t.Fatal(err)
	}
	return name
}

func (d *disk) take(bytes int64) {
	if err := syscall.Fallocate(int(d.f.Fd()), 0, d.used, bytes); err != nil {
		d.t.Errorf("take %d bytes of the disk: %v", bytes, err)
	}
	d.used += bytes
}

// fill takes the room little by little, so that it would last for two minutes: eight hours, in the hurry of the alerts.
func (d *disk) fill() {
	const steps = 600
	d.done.Go(func() {
		tick := time.NewTicker(2 * time.Minute / steps)
		defer tick.Stop()
		for range steps {
			select {
			case <-tick.C:
				d.take(d.room / steps)
			case <-d.stop:
				return
			}
		}
	})
	d.t.Cleanup(d.hold)
}

func (d *disk) hold() {
	select {
	case <-d.stop:
	default:
		close(d.stop)
	}
	d.done.Wait()
}

// full takes what is left of the room, and a little of the reserve.
func (d *disk) full() {
	d.hold()
	d.take(d.room - d.used + d.room/10)
}

// empty gives all of it back.
func (d *disk) empty() {
	d.t.Helper()
	if err := d.f.Truncate(0); err != nil {
		d.t.Fatal(err)
	}
}
