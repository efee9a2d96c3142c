package sim

import (
	"slices"
	"strings"
	"time"

	"sluice/core/vfs"
)

var faultKinds = []faultKind{
	{"kill", 3, lasting, (*fault).kill},
	{"restart", 2, lasting, (*fault).restart},
	{"power-cut", 4, lasting, (*fault).powerCut},
	{"power-cut-in-write", 4, 0, (*fault).powerCutInWrite},
	{"power-cut-in-start", 2, 0, (*fault).powerCutInStart},
	{"blackout", 2, 0, (*fault).blackout},
	{"pause", 3, lasting, (*fault).pause},
	{"pause-all", 1, 0, (*fault).pauseAll},
	{"pause-goroutine", 4, 0, (*fault).pauseGoroutine},
	{"pause-deposed", 2, replicated, (*fault).pauseDeposed},

	{"slow-disk", 2, lasting, (*fault).slowDisk},
	{"stall-disk", 3, lasting, (*fault).stallDisk},
	{"stall-all-disks", 2, 0, (*fault).stallAllDisks},
	{"full-disk", 2, lasting, (*fault).fullDisk},
	{"failing-disk", 2, lasting, (*fault).failingDisk},
	{"corrupt-disk", 2, replicated, (*fault).corruptDisk},
	{"corrupt-snapshot", 1, replicated, (*fault).corruptAfterSnapshot},
	{"replace-disk", 1, replicated, (*fault).replaceDisk},
	{"lose-disk-in-copy", 1, replicated, (*fault).loseDiskInCopy},

	{"isolate", 3, lasting, (*fault).isolate},
	{"separate", 3, lasting, (*fault).separate},
	{"one-way", 2, lasting, (*fault).oneWay},
	{"cut-link", 2, lasting, (*fault).cutLink},
	{"cut-controller", 1, replicated, (*fault).cutController},
	{"split", 1, replicated, (*fault).split},
	{"cut-clients", 1, 0, (*fault).cutClients},
	{"slow-link", 1, lasting, (*fault).slowLink},
	{"narrow-link", 1, lasting, (*fault).narrowLink},
	{"reset", 2, 0, (*fault).reset},
	{"half-open", 1, 0, (*fault).halfOpen},
	{"delay-request", 4, 0, (*fault).delayRequests},
	{"delay-marker", 1, replicated, (*fault).delayMarker},

	{"isolate-then-kill", 1, replicated, thenKill((*fault).isolate)},
	{"half-open-then-kill", 1, replicated, thenKill((*fault).halfOpen)},
	{"move-then-kill", 2, replicated | lasting, (*fault).moveThenKill},
}

func (f *fault) kill() {
	defer f.target.holdDown()()
	f.target.kill()
	f.hold()
}

// thenKill kills another node soon after a fault, so that the majority needs the node that has just recovered.
func thenKill(first func(*fault)) func(*fault) {
	return func(f *fault) {
		first(f)
		if other := f.otherNode(f.target); f.sleep(f.between(0, 3*time.Second)) {
			f.target = other
			f.kill()
		}
	}
}

// moveThenKill moves a partition of the probe to the target and to a node that is down, which can create a shard. That
// node returns only after the target has been killed, so the shard needs the vote of a replica that has never run.
// If it lost its power, the directories of a new topic, which moves too, may no longer name their shard.
func (f *fault) moveThenKill() {
	if lasts := f.duration > minorityLimit; f.movingThenKill > 0 && !lasts {
		return
	}
	f.movingThenKill++
	defer func() { f.movingThenKill-- }()
	f.preparing++
	late := f.otherNode(f.target)
	var recent string
	stop := late.kill
	if f.target.id != 0 && f.chance(0.6) {
		recent, stop = f.createRecentTopic(), late.cutPower
		defer f.deleteRecentTopic(recent)
	}
	release := late.holdDown()
	stop()
	if f.target.id != 0 {
		f.moveProbe(f.target, late, recent)
	}
	defer f.target.holdDown()()
	f.target.kill()
	release()
	f.preparing--
	f.hold()
}

// otherNode returns a random node other than m. There must be one.
func (w *world) otherNode(m *machine) *machine {
	return pick(w, slices.DeleteFunc(slices.Clone(w.nodes), func(other *machine) bool { return other == m })...)
}

// restart stops the program as SIGTERM does.
func (f *fault) restart() {
	defer f.target.holdDown()()
	f.target.terminate()
	f.hold()
}

func (f *fault) powerCut() {
	defer f.target.holdDown()()
	f.target.cutPower()
	f.hold()
}

// powerCutInWrite cuts the power just before a change of the disk, preferably one of a rare sequence.
func (f *fault) powerCutInWrite() {
	d, reached := f.target.disk, make(chan struct{})
	skip, rare := f.rand.IntN(8), f.chance(0.7)
	d.watch = func(op vfs.Op, path string) {
		common := (op == vfs.OpWrite || op == vfs.OpSync) && strings.HasSuffix(path, "log")
		if rare && common {
			return
		}
		if skip--; skip < 0 {
			f.logf("%s loses power before %v %s", f.target.name, op, path)
			d.watch = nil
			close(reached)
			time.Sleep(time.Nanosecond)
		}
	}
	f.until(reached, 3*time.Second)
	d.watch = nil
	f.powerCut()
}

// powerCutInStart interrupts the recovery from a crash.
func (f *fault) powerCutInStart() {
	pick(f.world, f.kill, f.powerCut)()
	if f.majorityHealed.Err() == nil {
		f.powerCutInWrite()
	}
}

func (f *fault) blackout() {
	for _, m := range slices.Clone(f.nodes) {
		release := m.holdDown()
		m.cutPower()
		f.running.Go(func() {
			f.sleep(f.between(0, f.duration))
			release()
		})
	}
}

// pause stops the process as SIGSTOP does. The kernel still accepts connections and data.
func (f *fault) pause() {
	p := f.target.process
	if p == nil {
		return
	}
	p.pausedUntil = time.Now().Add(f.duration)
	f.hold()
	p.pausedUntil = time.Time{}
}

func (f *fault) pauseAll() {
	duration := min(f.duration, 2*time.Second)
	for _, m := range f.nodes {
		if m.process != nil {
			m.process.pausedUntil = time.Now().Add(duration)
		}
	}
	time.Sleep(duration)
}

// pausePlaces are parts of function names. The empty one matches every goroutine.
var pausePlaces = []string{
	"", "raft.(*Raft).leaderLoop", "raft.(*Raft).runFollower", "raft.(*Raft).runCandidate", "raft.(*Raft).runFSM",
	"raft.(*Raft).replicate", "raft.(*Raft).heartbeat", "raft.(*Raft).runSnapshots", "core/shard.", "core/raftlog.",
	"core/partition.", "core/commitlog.", "core/replica.", "core/controller.", "core/coordinator.", "core/broker.",
	"core/peer.", "arker", "core/kafka.",
}

var gatewayPausePlaces = []string{"", "edge/mqtt.", "edge/buffer.", "edge/ingest.", "bridge/uplink."}

// catch stops the next goroutine of the target that is inside a function, until release is called.
func (f *fault) catch(function string) (release func(), caught bool) {
	p, t := f.target.process, &trap{function: function, caught: make(chan struct{})}
	if p == nil {
		return func() {}, false
	}
	p.trap = t
	if caught = f.until(t.caught, time.Second); caught {
		f.logf("paused a goroutine of %s in %q", f.target.name, function)
		f.count("goroutine paused")
	}
	if p.trap == t {
		p.trap = nil
	}
	return func() { t.released = true }, caught
}

func (f *fault) pauseGoroutine() {
	release, caught := f.catch(pick(f.world, f.target.pausePlaces...))
	defer release()
	if caught {
		f.sleep(f.duration)
	}
}

// pauseDeposed keeps a goroutine of a leader paused while the leader is cut off, replaced, and connected again.
func (f *fault) pauseDeposed() {
	release, caught := f.catch(pick(f.world, "raft.(*Raft).leaderLoop", "raft.(*Raft).leaderLoop", "core/coordinator.",
		"core/broker."))
	defer release()
	if !caught {
		return
	}
	heal := f.cut(hostsOf(f.target), hostsOf(f.nodes...), true)
	f.sleep(f.between(time.Second, 2500*time.Millisecond))
	heal()
	f.sleep(f.between(0, 1500*time.Millisecond))
}
