//go:build upgrade

package upgrade

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sluice/internal/testkit"
)

// patience bounds waits for things that take a second or two on a quiet machine: only a failure waits so long.
const patience = 2 * time.Minute

// parallelTests is the default of -parallel. The tests mostly wait for processes, so it exceeds the two CPUs of CI.
const parallelTests = "4"

func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", parallelTests); err != nil {
		panic(err)
	}
	m.Run()
}

// release is a directory with its programs.
type release struct{ name, dir string }

func (r release) program(name string) string { return filepath.Join(r.dir, name) }

func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// current is what is tested.
func current(t *testing.T) release {
	t.Helper()
	return built(t, release{"this release", filepath.Join(root(t), "bin")})
}

func built(t *testing.T, r release) release {
	t.Helper()
	if _, err := os.Stat(r.program("sluice-edge")); err != nil {
		t.Fatalf("%v: run `make upgrade`", err)
	}
	return r
}

// releaseNames returns the earlier releases, oldest first.
func releaseNames(t *testing.T) (names []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root(t), ".ci", "releases.txt"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		names = append(names, line[:7])
	}
	if len(names) == 0 {
		t.Fatal(".ci/releases.txt names no release")
	}
	return names
}

// eachRelease runs a test with each of the earlier releases, in parallel with all other tests.
func eachRelease(t *testing.T, test func(t *testing.T, old release)) {
	t.Helper()
	t.Parallel()
	for _, name := range releaseNames(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, built(t, release{name, filepath.Join(root(t), ".data", "releases", name)}))
		})
	}
}

// process is a program under test.
type process struct {
	t    *testing.T
	cmd  *exec.Cmd
	done chan struct{} // closed when it has ended
	err  error         // how it ended

	servingLine string

	mu  sync.Mutex
	out []string // the last lines that it wrote
}

const linesKept = 60

// oldStop is what an old release gets to stop: a gateway of the first one sometimes waits for a device that says nothing.
const oldStop = 5 * time.Second

// launch starts a program and waits for the line that says it serves. One of this release must also become ready.
func launch(t *testing.T, serving, dir, name string, args ...string) *process {
	t.Helper()
	p := &process{t: t, cmd: exec.Command(name, args...), done: make(chan struct{})}
	p.cmd.Dir = dir
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	p.cmd.Stdout, p.cmd.Stderr = w, w
	if err := errors.Join(p.cmd.Start(), w.Close()); err != nil {
		t.Fatal(err)
	}
	served, read := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(read)
		defer r.Close()
		for lines := bufio.NewScanner(r); lines.Scan(); {
			p.keep(lines.Text())
			if p.servingLine == "" && strings.HasPrefix(lines.Text(), serving) {
				p.servingLine = lines.Text() + "\n"
				close(served)
			}
		}
	}()
	go func() { p.err = p.cmd.Wait(); <-read; close(p.done) }()
	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			t.Logf("%s %s said at its end:\n%s", name, strings.Join(args, " "), p.said())
		}
	})
	select {
	case <-served:
	case <-p.done:
		t.Fatalf("%s %s ended before it served: %v\n%s", name, strings.Join(args, " "), p.err, p.said())
	case <-time.After(patience):
		t.Fatalf("%s does not serve after %v\n%s", name, patience, p.said())
	}
	if serving != "" && filepath.Dir(name) == current(t).dir {
		testkit.AwaitReady(t, p.servingLine)
	}
	return p
}

func (p *process) keep(line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.out = append(p.out, line); len(p.out) > linesKept {
		p.out = p.out[1:]
	}
}

func (p *process) said() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Join(p.out, "\n")
}

func (p *process) signal(s syscall.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		p.t.Fatal(err)
	}
}

// kill ends it without notice.
func (p *process) kill() {
	_ = p.cmd.Process.Kill() // it may have ended
	<-p.done
}

// stop asks it to stop. This release has to do so cleanly; what an old one does wrong cannot be mended any more.
func (p *process) stop() {
	p.t.Helper()
	p.signal(syscall.SIGTERM)
	if filepath.Dir(p.cmd.Path) != current(p.t).dir {
		select {
		case <-p.done:
		case <-time.After(oldStop):
			p.kill()
		}
		return
	}
	select {
	case <-p.done:
		if p.err != nil {
			p.t.Errorf("%s ended with %v\n%s", p.cmd.Path, p.err, p.said())
		}
	case <-time.After(patience):
		p.t.Fatalf("%s has not stopped after %v\n%s", p.cmd.Path, patience, p.said())
	}
}

var wait = testkit.Await

// command runs a program to its end.
func command(name string, args ...string) (string, error) {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("%s %s: %w\n%s", filepath.Base(name), strings.Join(args, " "), err, out)
	}
	return string(out), nil
}
