//go:build packaged

package packaged

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/internal/testkit"
)

// patience bounds waits for things that take seconds: only a failure waits so long.
const patience = time.Minute

// machine is a Debian system with systemd on an in-memory disk, copied from the output of .ci/packaged/debian.sh.
// All machines share one network namespace.
type machine struct {
	t   *testing.T
	pid string // of systemd
}

// newMachine is a machine that finds the packages of this release in /packages, and those of earlier ones in /earlier.
func newMachine(t *testing.T) *machine {
	t.Helper()
	repository, err := filepath.Abs("../../..")
	must(t, err)
	group, err := os.MkdirTemp(groups, "sluice-packaged-")
	must(t, err)
	systemd := exec.Command("testdata/boot.sh", filepath.Join(repository, ".data/debian"), t.TempDir(), group,
		filepath.Join(repository, "dist/packages")+"=packages", filepath.Join(repository, ".data/packages")+"=earlier")
	systemd.Stdout, systemd.Stderr = os.Stdout, os.Stderr
	systemd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS}
	must(t, systemd.Start())
	m := &machine{t, fmt.Sprint(systemd.Process.Pid)}
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := m.try("journalctl --no-pager --no-hostname -n 200 -u 'sluice*'")
			t.Logf("the machine's log:\n%s", log)
		}
		_ = systemd.Process.Kill()
		_ = systemd.Wait() // all of its processes have ended, too
		if err := removeGroup(group); err != nil {
			t.Logf("a control group stays: %v", err)
		}
	})
	wait(t, "the machine has started", func() error {
		if out, err := m.try("systemctl is-system-running --wait"); out != "running" && out != "degraded" { // some part of a real machine may be missed
			return fmt.Errorf("it is %s, %v", out, err)
		}
		return nil
	})
	return m
}

// removeGroup removes a control group and those below it, the lowest first.
func removeGroup(group string) error {
	var dirs []string
	err := filepath.WalkDir(group, func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			dirs = append(dirs, name)
		}
		return err
	})
	for _, dir := range slices.Backward(dirs) {
		err = errors.Join(err, os.Remove(dir))
	}
	return err
}

// sh runs a command line as root, in the directory with the packages, and returns what it prints.
func (m *machine) sh(line string) string {
	m.t.Helper()
	out, err := m.try(line)
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return out
}

func (m *machine) try(line string) (string, error) {
	c := exec.Command("nsenter", "--target", m.pid, "--all", "/bin/sh", "-c", "cd /packages && "+line)
	c.Env = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LC_ALL=C",
		"DEBIAN_FRONTEND=noninteractive"}
	out, err := c.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// write replaces a file.
func (m *machine) write(name, text string) {
	m.t.Helper()
	c := exec.Command("nsenter", "--target", m.pid, "--all", "/usr/bin/tee", name)
	c.Stdin = strings.NewReader(text)
	if out, err := c.CombinedOutput(); err != nil {
		m.t.Fatalf("write %s: %v: %s", name, err, out)
	}
}

// has says whether all these files are there.
func (m *machine) has(names ...string) bool {
	_, err := m.try("ls -d " + strings.Join(names, " "))
	return err == nil
}

// prints waits until a command prints just that.
func (m *machine) prints(command, want string) {
	m.t.Helper()
	wait(m.t, command, func() error {
		out, err := m.try(command)
		if err != nil || out != want {
			err = fmt.Errorf("printed %q, want %q (%v)", out, want, err)
		}
		return err
	})
}

// ready waits until the processes of this release at some HTTP addresses can serve.
func ready(t *testing.T, addresses ...string) {
	t.Helper()
	for _, address := range addresses {
		wait(t, address+" is ready", func() error { return testkit.CheckReady("http://" + address) })
	}
}

// healthy is ready for earlier releases, which may lack /readyz.
func healthy(t *testing.T, addresses ...string) {
	t.Helper()
	for _, address := range addresses {
		wait(t, address+" serves", func() error {
			answer, err := http.Get("http://" + address + "/healthz")
			if err != nil {
				return err
			}
			defer answer.Body.Close()
			if answer.StatusCode != http.StatusOK {
				return fmt.Errorf("answered %s", answer.Status)
			}
			return nil
		})
	}
}

var wait = testkit.Await

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
