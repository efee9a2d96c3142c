package sim

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/core/vfs"
)

const (
	// messageBytes is how much of a long response counts as one step.
	messageBytes = 96 << 10
	// secondCutWithin is the number of steps after the first cut within which a second one strikes.
	secondCutWithin = 30
)

// source is where a step happens.
type source int

const (
	gatewayWrite source = iota // a change of the gateway's disk, other than by the buffer and the uplink
	message                    // the gateway connects, or sends or receives a message
	nodeWrite
)

// cutKind is a fault and the steps at which it strikes.
type cutKind struct {
	at     source
	strike func(t *trial, node *machine) (end func())
	// second is the share of trials in which the gateway also loses power while it recovers.
	second float64
}

var cutKinds = []named[cutKind]{
	{"power-cut-in-write", cutKind{gatewayWrite, (*trial).cutPower, 0.2}},
	{"cut-link", cutKind{message, (*trial).cutLink, 0.2}},
	{"power-cut", cutKind{message, (*trial).cutPower, 0.2}},
	{"core-power-cut", cutKind{message, (*trial).cutCore, 0.2}},
	{"core-power-cut-in-write", cutKind{nodeWrite, (*trial).cutCore, 0.2}},
	{"kill-in-write", cutKind{gatewayWrite, (*trial).kill, 1}}, // a power cut then loses what the next start has read
}

// position identifies a step. Counting within a phase keeps a retry in one phase from shifting all later steps.
type position struct{ phase, step int }

func (p position) after(o position) bool { return cmp.Or(p.phase-o.phase, p.step-o.step) > 0 }

// trial is one execution of a procedure.
type trial struct {
	s         *sweep
	h         *remote
	procedure procedure

	armed       bool
	at          position // of the latest step of the fault's source
	steps, late int      // of that source: all, and those after the previous trial's cut
	reached     []int    // the phases that have had a step of any source
	cuts        []string
	untilSecond int
	faults      sync.WaitGroup
}

func (s *sweep) newTrial() *trial {
	t := &trial{s: s, h: s.newRemote()}
	t.procedure, t.h.trial = s.procedure.value(t.h), t
	if s.chance(s.fault.value.second) {
		t.untilSecond = 1 + s.rand.IntN(secondCutWithin)
	}
	return t
}

// run reports whether it has cut a step. If none was left, it cuts after the last.
func (t *trial) run(ctx context.Context) (cutStep bool, err error) {
	t.s.logf("PHASE trial on %s", t.h.name)
	if t.s.requireHealthy(ctx); t.s.failed() {
		return false, nil
	}
	if err := t.procedure.prepare(ctx); err != nil {
		return false, fmt.Errorf("prepare: %w", err)
	}
	t.armed = true
	t.watchDisks()
	err = t.procedure.run(ctx)
	if t.armed = false; err != nil {
		return false, err
	}
	if cutStep = len(t.cuts) > 0; !cutStep {
		if err := t.checkCoverage(); err != nil {
			return false, err
		}
		t.cut(t.s.fault.value.strike, "the end", t.s.nodes[0])
	}
	t.faults.Wait()
	if err := t.procedure.verify(ctx, len(t.cuts)); err != nil {
		return false, err
	}
	return cutStep, t.h.retire(ctx)
}

// checkCoverage returns an error if the faults have missed the procedure, or a phase of it.
func (t *trial) checkCoverage() error {
	for i, name := range t.procedure.phases() {
		if !slices.Contains(t.reached, i) {
			return fmt.Errorf("the phase %q was never reached", name)
		}
	}
	if t.steps == 0 {
		return fmt.Errorf("%s has found no step to cut", t.s.fault.name)
	}
	t.s.logf("the procedure has %d steps for %s", t.steps, t.s.fault.name)
	return nil
}

func (t *trial) watchDisks() {
	t.h.disk.watch = func(op vfs.Op, file string) {
		if t.h.onWrite != nil {
			defer t.h.onWrite(op, file) // not if the power is cut
		}
		if name := strings.TrimPrefix(file, t.h.dir); !hasPrefix(name, []string{"/data/buffer", "/data/uplink"}) {
			t.step(gatewayWrite, fmt.Sprint(op, " ", path.Base(name)), nil)
		}
	}
	for _, m := range t.s.nodes {
		m.disk.watch = func(op vfs.Op, file string) {
			if len(t.reached) > 0 { // the procedure has begun
				t.step(nodeWrite, fmt.Sprint(op, " ", file), m)
			}
		}
	}
}

// step is called just before a step takes effect, and reports whether a fault has struck. It does not return if the
// fault has ended the caller's process.
func (t *trial) step(from source, what string, node *machine) (struck bool) {
	if !t.armed {
		return false
	}
	s, phase := t.s, t.procedure.phase() // which may pause the goroutine
	if phase > t.at.phase {
		t.at = position{phase: phase}
	}
	if !slices.Contains(t.reached, t.at.phase) {
		t.reached = append(t.reached, t.at.phase)
	}
	switch {
	case !t.armed:
	case len(t.cuts) == 0 && from == s.fault.value.at:
		if t.steps, t.at.step = t.steps+1, t.at.step+1; t.at.after(s.lastCut) {
			t.late++
		}
		if struck = t.late == s.gap; struck {
			s.lastCut, s.gap = t.at, s.every
			phase := t.procedure.phases()[t.at.phase]
			s.result.Faults[s.fault.name]++
			s.count(s.procedure.name + ": cuts in " + phase)
			t.cut(s.fault.value.strike, fmt.Sprintf("%s, step %d: %s", phase, t.at.step, what), node)
		}
	case len(t.cuts) > 0 && from != nodeWrite:
		if t.untilSecond--; t.untilSecond == 0 {
			s.result.Faults["second power cut"]++
			t.cut((*trial).cutPower, "the recovery: "+what, nil)
		}
	}
	return struck
}

// cut returns once a fault has begun, and ends it after a while.
func (t *trial) cut(strike func(*trial, *machine) func(), where string, node *machine) {
	t.s.logf("cut at %s", where)
	t.cuts = append(t.cuts, where)
	begun := make(chan struct{})
	t.faults.Go(func() {
		enter(nil)
		end := strike(t, node)
		close(begun)
		time.Sleep(t.s.scaled(100*time.Millisecond, 4*time.Second))
		end()
	})
	<-begun
}

func (t *trial) cutPower(*machine) (end func()) {
	t.s.logf("%s loses power", t.h.name)
	t.h.host.SetPower(false)
	start := t.kill(nil)
	t.h.cutPower()
	return func() {
		if t.h.outage > 0 && t.s.chance(0.5) {
			t.s.skip(t.h.outage)
		}
		t.h.host.SetPower(true)
		start()
	}
}

func (t *trial) kill(*machine) (end func()) {
	h := t.h
	release := h.holdDown()
	if h.down = true; h.command != nil {
		h.command.Dead = true
	}
	h.kill()
	h.host.CloseAll()
	return func() {
		h.mirror()
		h.down = false
		release()
	}
}

// cutLink ends the gateway's connections. Sometimes neither end is notified, as when a router restarts.
func (t *trial) cutLink(*machine) (end func()) {
	silently := t.s.chance(0.25)
	t.s.logf("%s loses its link; half-open connections: %v", t.h.name, silently)
	t.h.host.Break(1, silently)
	return t.s.cut(hostsOf(t.h.machine), hostsOf(t.s.nodes...), true)
}

// cutCore cuts the power of the node that takes the step, or of all nodes.
func (t *trial) cutCore(node *machine) (end func()) {
	nodes := pick(t.s.world, []*machine{node}, t.s.nodes)
	for _, m := range nodes {
		t.s.logf("%s loses power", m.name)
		m.cutPower()
	}
	return func() {
		for _, m := range nodes {
			m.start()
		}
	}
}

// steppedConn is a connection to a node whose messages are steps. They are encrypted, so a message is taken to begin
// where the direction changes.
type steppedConn struct {
	net.Conn
	t    *trial
	node *machine

	sending bool
	read    int  // bytes since the last step
	lost    bool // a fault has struck before the response arrived
}

func (c *steppedConn) Write(p []byte) (int, error) {
	if !c.sending {
		c.sending = true
		c.t.step(message, fmt.Sprintf("send %d bytes", len(p)), c.node)
	}
	return c.Conn.Write(p)
}

func (c *steppedConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if c.read += n; n > 0 && !c.lost && (c.sending || c.read > messageBytes) {
			c.sending, c.read = false, 0
			c.lost = c.t.step(message, fmt.Sprintf("receive %d bytes", n), c.node)
		}
		if !c.lost || err != nil {
			return n, err
		}
	}
}
