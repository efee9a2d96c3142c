//go:build e2e || boards

package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/core/porttest"
	"sluice/internal/testkit"
)

// patience bounds waits for things that take a second or two on a quiet machine: only a failure waits so long.
const patience = 2 * time.Minute

var (
	reservedMu sync.Mutex
	reserved   = map[int]int{} // by the number that the port stands for
)

// portNumber returns the port that stands for p in this process. The system assigns it, and it stays reserved.
func portNumber(p int) string {
	reservedMu.Lock()
	defer reservedMu.Unlock()
	if reserved[p] == 0 {
		assigned, err := porttest.ReserveForProcess()
		if err != nil {
			panic(fmt.Errorf("reserve a port: %w", err))
		}
		reserved[p] = assigned
	}
	return strconv.Itoa(reserved[p])
}

// port returns portNumber(p) as an address.
func port(p int) string { return "127.0.0.1:" + portNumber(p) }

var (
	brokers = []string{port(9092), port(9192), port(9292)}
	mqtt    = port(1883)
)

func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "bin", "sluice")); err != nil {
		t.Fatalf("%v: run `make build` first", err)
	}
	return dir
}

// process is a program of ours under test.
type process struct {
	t     *testing.T
	cmd   *exec.Cmd
	out   tail          // what it wrote until it began to serve
	later tail          // what it wrote after it began to serve
	done  chan struct{} // closed when it has ended
	err   error         // how it ended
}

// tail keeps the end of what is written to it.
type tail struct {
	mu   sync.Mutex
	text []byte
}

func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b...)
	t.text = t.text[max(0, len(t.text)-32<<10):]
	return len(b), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}

// launch starts a program, and waits for a line with the text serving. If that line has the HTTP address of a Sluice
// process, it also waits for its readiness.
func launch(t *testing.T, serving string, env []string, name string, args ...string) *process {
	t.Helper()
	p := launchUnready(t, serving, env, name, args...)
	testkit.AwaitReady(t, p.out.String())
	return p
}

// launchUnready is launch for a process that the test may keep from becoming ready.
func launchUnready(t *testing.T, serving string, env []string, name string, args ...string) *process {
	t.Helper()
	p := &process{t: t, cmd: exec.Command(name, args...), done: make(chan struct{})}
	p.cmd.Env = append(os.Environ(), env...)
	p.cmd.Dir = t.TempDir()
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM} // Ctrl-C ends the tests without their cleanups
	r, w := io.Pipe()
	p.cmd.Stdout, p.cmd.Stderr = w, w
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { p.err = p.cmd.Wait(); close(p.done); w.Close() }()
	served := make(chan struct{})
	go func() {
		for lines := bufio.NewScanner(r); lines.Scan(); {
			_, _ = fmt.Fprintln(&p.out, lines.Text())
			if strings.Contains(lines.Text(), serving) {
				close(served)
				_, _ = io.Copy(&p.later, r)
				return
			}
		}
	}()
	t.Cleanup(func() {
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) // it could still write what is removed next
		<-p.done
		if t.Failed() {
			t.Logf("the output of %s ends:\n%s%s", p.cmd, &p.out, &p.later)
		}
	})
	select {
	case <-served:
	case <-p.done:
		t.Fatalf("%s ended before it served: %v", name, p.err)
	case <-time.After(patience):
		t.Fatalf("%s does not serve after %v", name, patience)
	}
	return p
}

// stop asks the program to stop and checks that it does so cleanly.
func (p *process) stop(s syscall.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		p.t.Fatal(err)
	}
	select {
	case <-p.done:
		if p.err != nil {
			p.t.Errorf("%s ended with %v", p.cmd.Path, p.err)
		}
	case <-time.After(patience):
		p.t.Fatalf("%s has not stopped after %v", p.cmd.Path, patience)
	}
}

// cluster is three core nodes and a gateway, from deploy/cluster.sh.
type cluster struct {
	*process
	data string
}

func startCluster(t *testing.T, data string) *cluster {
	t.Helper()
	c := &cluster{process: &process{t: t}, data: data}
	// The cleanups come first, because the start can fail with some of the processes running.
	logOnFailure(t, filepath.Join(data, "*.log"))
	t.Cleanup(func() {
		for _, name := range []string{"core-1", "core-2", "core-3", "edge"} {
			if pid := c.pid(name); pid > 0 && syscall.Kill(pid, syscall.SIGKILL) == nil {
				c.gone(name, pid)
			}
		}
	})
	var env []string
	for _, p := range []int{9092, 9192, 9292, 9093, 9193, 9293, 9644, 9744, 9844, 1883, 8083, 8080} {
		env = append(env, fmt.Sprintf("PORT_%d=%s", p, portNumber(p)))
	}
	c.process = launch(t, "sluice cluster:", env, filepath.Join(root(t), "deploy", "cluster.sh"), data)
	return c
}

// logOnFailure prints the end of each file that matches a pattern, if the test fails.
func logOnFailure(t *testing.T, pattern string) {
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		files, err := filepath.Glob(pattern)
		if err != nil {
			t.Log(err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Log(err)
				continue
			}
			lines := strings.Split(string(text), "\n")
			t.Logf("%s ends:\n%s", file, strings.Join(lines[max(0, len(lines)-30):], "\n"))
		}
	})
}

func (c *cluster) pid(name string) int {
	data, err := os.ReadFile(filepath.Join(c.data, name+".pid"))
	if err != nil || len(data) == 0 {
		return 0 // not started yet, or about to say so
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(data)))
	if err != nil {
		c.t.Fatalf("%s.pid holds %q", name, data)
	}
	return pid
}

// kill ends a process without warning and waits until it is gone.
func (c *cluster) kill(name string) {
	c.t.Helper()
	c.gone(name, c.shoot(name))
}

// shoot ends a process and does not wait.
func (c *cluster) shoot(name string) (pid int) {
	c.t.Helper()
	if pid = c.pid(name); pid <= 0 {
		c.t.Fatalf("kill %s: it has no process", name) // and 0 would be the test's own group
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		c.t.Fatalf("kill %s (%d): %v", name, pid, err)
	}
	return pid
}

// gone waits until a process has ended.
func (c *cluster) gone(name string, pid int) {
	c.t.Helper()
	wait(c.t, fmt.Sprintf("%s, process %d, is gone", name, pid), func() error {
		if running(pid) {
			return errors.New("it still runs")
		}
		return nil
	})
}

// running is false for a process that has ended and only waits to be reaped. Its first thread may have ended while others still hold its files,
// among them the lock on its data: then it runs.
func running(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	return err == nil && (len(threads) > 1 || !strings.Contains(string(stat), ") Z "))
}

// restart starts a killed process again with its script, from another directory.
func (c *cluster) restart(name string) {
	c.t.Helper()
	cmd := exec.Command(filepath.Join(c.data, name+".sh"))
	cmd.Dir = "/"
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	go cmd.Wait()
	wait(c.t, name+" writes its pid", func() error {
		if c.pid(name) != cmd.Process.Pid {
			return fmt.Errorf("pid file says %d, the process is %d", c.pid(name), cmd.Process.Pid)
		}
		return nil
	})
}

// ready waits until a process can serve.
func (c *cluster) ready(name string) {
	c.t.Helper()
	addr := port(8080)
	if n, ok := strings.CutPrefix(name, "core-"); ok {
		i, _ := strconv.Atoi(n)
		addr = port(9644 + 100*(i-1))
	}
	wait(c.t, name+" is ready", func() error { return testkit.CheckReady("http://" + addr) })
}

var wait = testkit.Await

// createTopic creates a topic with three replicas as a patient user would: on a busy machine a node may just be taken for dead.
func createTopic(t *testing.T, adm *kadm.Client, partitions int32, name string) {
	t.Helper()
	wait(t, "topic "+name+" is created", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		_, err := adm.CreateTopic(ctx, partitions, 3, nil, name)
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil // an earlier try was carried out, though its answer did not say so
		}
		return err
	})
}
