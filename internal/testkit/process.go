package testkit

import (
	"bytes"
	"fmt"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"
)

const (
	// outputMax is how much of the end of a process's output is kept.
	outputMax = 32 << 10
	// pipeTimeout is how long a child of an ended process may keep its output open.
	pipeTimeout = time.Second
)

// Process is a program that a test has launched.
type Process struct {
	t      testing.TB
	cmd    *exec.Cmd
	output output
	done   chan struct{} // closed when it has ended
	err    error         // how it ended
}

// Launch starts a command, and waits until its standard output or error contains the text ready. At the end of the
// test, it kills the process with its children, and logs the output if the test has failed.
func Launch(t testing.TB, cmd *exec.Cmd, ready string) *Process {
	t.Helper()
	p := &Process{t: t, cmd: cmd, done: make(chan struct{})}
	p.output.ready, p.output.isReady = []byte(ready), make(chan struct{})
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &p.output, &p.output, pipeTimeout
	cmd.SysProcAttr = ownGroup()
	if err := cmd.Start(); err != nil {
		t.Fatalf("start %s: %v", cmd, err)
	}
	go func() {
		p.err = cmd.Wait()
		close(p.done)
	}()
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // they may have ended
		<-p.done
		if t.Failed() {
			t.Logf("the output of %s ends:\n%s", cmd, p.Output())
		}
	})
	select {
	case <-p.output.isReady:
	case <-p.done:
		if !p.output.wasReady {
			t.Fatalf("%s ended before it printed %q: %v", cmd, ready, p.err)
		}
	case <-time.After(Timeout):
		t.Fatalf("waited %v for %s to print %q", Timeout, cmd, ready)
	}
	return p
}

// Stop sends SIGTERM, and fails the test unless the process then exits with code 0.
func (p *Process) Stop() {
	p.t.Helper()
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		p.t.Fatalf("stop %s: %v", p.cmd, err)
	}
	Receive(p.t, fmt.Sprint(p.cmd, " to stop"), p.done)
	if p.err != nil {
		p.t.Fatalf("%s ended with %v", p.cmd, p.err)
	}
}

// Output returns the end of what the process has printed so far.
func (p *Process) Output() string {
	p.output.mu.Lock()
	defer p.output.mu.Unlock()
	return string(p.output.text)
}

// Run runs a command to its end, and returns its standard output and error. It fails the test if the command fails.
func Run(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// output keeps the end of what a process prints, and watches for a text.
type output struct {
	ready   []byte
	isReady chan struct{}

	mu       sync.Mutex
	text     []byte
	wasReady bool
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.text = append(o.text, b...)
	if !o.wasReady && bytes.Contains(o.text, o.ready) {
		o.wasReady = true
		close(o.isReady)
	}
	o.text = o.text[max(0, len(o.text)-outputMax):]
	return len(b), nil
}
