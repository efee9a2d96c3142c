package sim

import (
	"bytes"
	"slices"
	"time"

	"sluice/cmd/internal/sim/simnet"
)

// loseDiskInCopy lets one node fall behind and copy its segments slowly. A second node goes down meanwhile, so the
// scapegoat and the copying node are the majority. The copying node restarts, and the scapegoat loses its disk.
func (f *fault) loseDiskInCopy() {
	if f.losingDiskInCopy {
		return
	}
	f.losingDiskInCopy = true
	defer func() { f.losingDiskInCopy = false }()
	copying := f.otherNode(f.scapegoat)
	second := copying
	for second == copying {
		second = f.otherNode(f.scapegoat)
	}
	f.target, f.duration = copying, max(f.duration, 4*time.Second)
	defer f.blockCopies(copying)()
	f.kill()
	installs := func(path string, on *machine) bool { return on == copying && path == snapshotInstalled }
	if f.awaitPath(4*time.Second, installs) == nil {
		return
	}
	release := second.holdDown()
	second.kill()
	if !f.sleep(f.between(3*time.Second, 6*time.Second)) {
		release()
		return
	}
	f.duration = f.between(0, time.Second)
	f.running.Go((&fault{injector: f.injector, target: copying, duration: f.duration + time.Second}).restart)
	f.sleep(time.Second)
	f.running.Go((&fault{injector: f.injector, duration: f.duration}).replaceDisk)
	release()
	f.sleep(f.between(0, 3*time.Second))
}

// blockedCopiesMax is more than the connections that a node opens to copy segments during one fault.
const blockedCopiesMax = 500

// blockCopies delays a node's requests for segments beyond their timeout, until release is called.
func (f *fault) blockCopies(m *machine) (release func()) {
	d := &delay{by: 10 * time.Second, matches: func(w simnet.Write) bool {
		preface := w.From == m.host && w.Port == nodePort && bytes.HasPrefix(w.Data, []byte("SLPN"))
		return preface && bytes.Contains(w.Data, []byte("segments"))
	}}
	f.delays = append(f.delays, slices.Repeat([]*delay{d}, blockedCopiesMax)...)
	return func() { f.delays = slices.DeleteFunc(f.delays, func(other *delay) bool { return other == d }) }
}
