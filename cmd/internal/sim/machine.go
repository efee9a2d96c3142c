package sim

import (
	"context"
	"log/slog"
	"time"

	"sluice/cmd/internal/sim/simnet"
	"sluice/core/vfs"
)

// restartDelay is how long the service manager waits before it restarts a program that has exited.
const restartDelay = time.Second

// machine is a computer that runs one program: a node or the gateway.
type machine struct {
	w    *world
	name string
	id   int // of the node; 0 for the gateway
	host *simnet.Host
	disk *disk
	// program returns when ctx ends or it fails. ended, which may be nil, is called after each of its runs.
	program func(ctx context.Context, fs vfs.FS, logger *slog.Logger) error
	ended   func()

	process *process // nil while the program does not run
	stop    context.CancelFunc
	started time.Time
	ready   bool // the program has finished starting
	held    int  // faults that keep the program from starting

	leaving   bool // the node is being removed from the cluster
	replacing bool // the node has an empty disk and takes over its id
	damaged   bool // the simulator has corrupted or replaced the disk

	latency        time.Duration // added to all traffic
	bytesPerSecond int           // of each outgoing connection; 0 is unlimited
}

func (w *world) newMachine(name, ip string) *machine {
	m := &machine{w: w, name: name, host: w.net.Host(ip), disk: w.newDisk()}
	w.machines[m.host] = m
	return m
}

// start starts the program, unless it runs or is held down.
func (m *machine) start() {
	if m.process != nil || m.held > 0 {
		return
	}
	m.w.logf("start %s", m.name)
	m.host.SetPower(true)
	ctx, stop := context.WithCancel(context.Background())
	p := m.w.newProcess()
	m.process, m.stop, m.started = p, stop, time.Now()
	m.disk.troubled = m.disk.full+m.disk.failing > 0
	go func() {
		enter(&p.goroutines)
		err := m.program(ctx, unlocked{m.disk.fs}, m.w.logger(m))
		enter(nil)
		m.kill()
		m.w.logf("%s exited: %v", m.name, err)
		if ctx.Err() == nil && !m.leaving && !m.disk.troubled {
			m.w.failf("exit", "%s exited although its disk works: %v", m.name, err)
		}
		time.Sleep(restartDelay)
		m.start()
	}()
}

// kill ends the program at once. The kernel closes its sockets and keeps the page cache.
func (m *machine) kill() {
	if m.process == nil {
		return
	}
	m.process.Dead = true
	m.process, m.ready = nil, false
	m.host.CloseAll()
	if m.ended != nil {
		m.ended()
	}
}

// cutPower ends the program without a word to its peers, and loses writes that were not synced.
func (m *machine) cutPower() {
	m.host.SetPower(false)
	m.kill()
	m.disk.losePower()
}

// holdDown keeps the program from starting until release is called, which starts it.
func (m *machine) holdDown() (release func()) {
	m.held++
	return func() {
		m.held--
		m.start()
	}
}
