package sim

import (
	"bytes"
	"path"
	"slices"
	"strings"
	"time"

	"sluice/core/vfs"
)

func (f *fault) slowDisk() {
	d, by := f.target.disk, f.scaled(10*time.Millisecond, time.Second)
	d.slow += by
	f.hold()
	d.slow -= by
}

func (f *fault) stallDisk() {
	f.target.disk.stalled++
	f.hold()
	f.target.disk.stalled--
}

// stallAllDisks imitates shared storage. A leader that steps down is then likely to lead again.
func (f *fault) stallAllDisks() {
	nodes := slices.Clone(f.nodes)
	for _, m := range nodes {
		m.disk.stalled++
	}
	f.sleep(f.between(300*time.Millisecond, 1200*time.Millisecond))
	for _, m := range nodes {
		m.disk.stalled--
	}
}

func (f *fault) fullDisk() {
	f.target.disk.addFull(1)
	f.hold()
	f.target.disk.addFull(-1)
}

// failingDisk fails some syncs, and some writes after their first bytes.
func (f *fault) failingDisk() {
	d := f.target.disk
	d.failing++
	d.troubled = true
	f.hold()
	d.failing--
	if f.target.id == 0 { // after a disk error, an uplink waits for an operator to restart the gateway
		f.target.kill()
		f.target.start()
	}
}

// replaceDisk brings the scapegoat back with an empty disk, as `sluice core --replace` does.
func (f *fault) replaceDisk() {
	if !f.replicated.has(f.target) {
		f.target = f.scapegoat
	}
	m := f.target
	f.logf("%s gets an empty disk", m.name)
	defer m.holdDown()()
	m.cutPower()
	m.disk.use(vfs.NewMem())
	m.damaged, m.replacing = true, true
	f.hold()
}

// corruptDisk flips a bit in a file of the scapegoat, or truncates or removes the file.
func (f *fault) corruptDisk() {
	m := f.scapegoat
	f.target = m
	suffix := pick(f.world, ".log", ".log", ".log", ".rlog", "index", "checkpoint")
	running := suffix == ".log" && f.chance(0.5)
	if !running {
		defer m.holdDown()()
		m.kill()
	}
	if files := corruptible(m.disk, suffix); len(files) > 0 {
		f.corrupt(pick(f.world, files...), running)
	}
}

// corruptAfterSnapshot lets the scapegoat fall behind, and corrupts segments just after it has installed a snapshot. It
// then restarts from a checkpoint that another node has taken.
func (f *fault) corruptAfterSnapshot() {
	m := f.scapegoat
	f.target, f.duration = m, max(f.duration, 2*time.Second)
	f.kill()
	installs := func(path string, on *machine) bool { return on == m && path == snapshotInstalled }
	if f.awaitPath(2*time.Second, installs) == nil {
		return
	}
	defer m.holdDown()()
	m.kill()
	files := shuffled(f.world, corruptible(m.disk, ".log"))
	for _, name := range files[:min(len(files), 8)] {
		f.corrupt(name, false)
	}
}

// corrupt damages a file of the target.
func (f *fault) corrupt(name string, running bool) {
	m, raftLog := f.target, strings.HasSuffix(name, ".rlog")
	data := must(vfs.ReadFile(m.disk.mem, name))
	size := len(data)
	if raftLog { // damage to the last write looks like a power cut: see core/raftlog/FORMAT.md
		size = min(len(bytes.TrimRight(data, "\x00"))/2, 1024)
	}
	if size == 0 {
		return
	}
	m.damaged = true
	file, at := must(m.disk.mem.Open(name)), f.rand.IntN(size)
	switch how := f.rand.IntN(5); {
	case how == 0 && !running && !raftLog:
		f.logf("%s: remove %s", m.name, name)
		check(m.disk.mem.Remove(name))
	case how == 1 && !raftLog:
		f.logf("%s: truncate %s from %d to %d bytes", m.name, name, size, at)
		check(file.Truncate(int64(at)))
	default:
		f.logf("%s: flip a bit of byte %d of %s", m.name, at, name)
		must(file.WriteAt([]byte{data[at] ^ 1<<f.rand.IntN(8)}, int64(at)))
	}
	check(file.Sync())
}

// corruptible returns the files with a suffix, without the active segments of partitions.
func corruptible(d *disk, suffix string) (list []string) {
	files := slices.DeleteFunc(d.files(dataDir), func(name string) bool { return !strings.HasSuffix(name, suffix) })
	for i, name := range files {
		if suffix != ".log" || i+1 < len(files) && path.Dir(files[i+1]) == path.Dir(name) {
			list = append(list, name)
		}
	}
	return list
}
