//go:build packaged

package packaged

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// groups is where the tests see the control groups of version 2. What else is mounted there on some systems is hidden for the tests alone.
const groups = "/sys/fs/cgroup"

// TestMain runs the tests as the first process of namespaces of their own. When it ends, however it does, the kernel ends all other processes in them and takes their
// mounts away. The addresses and ports are its own as well.
func TestMain(m *testing.M) {
	if os.Getpid() == 1 {
		if err := prepare(); err != nil {
			fmt.Fprintln(os.Stderr, "packaged:", err)
			os.Exit(1)
		}
		os.Exit(m.Run())
	}
	runtime.LockOSThread() // Pdeathsig is about the thread that started the process
	c := exec.Command("/proc/self/exe", os.Args[1:]...)
	c.Stdout, c.Stderr = os.Stdout, os.Stderr
	c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	err := c.Run()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.Exited() {
		os.Exit(exit.ExitCode())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "packaged: the tests need root, for namespaces:", err)
		os.Exit(1)
	}
}

// prepare mounts what shows processes and control groups, and sets the addresses of docs/start/install.md up.
func prepare() error {
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("keep mounts to the namespace: %w", err)
	}
	if err := syscall.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	if err := syscall.Mount("cgroup2", groups, "cgroup2", 0, ""); err != nil && !errors.Is(err, syscall.EBUSY) { // it is there already
		return fmt.Errorf("mount control groups: %w", err)
	}
	left, _ := filepath.Glob(groups + "/sluice-packaged-*")
	for _, group := range left { // by tests that were killed: groups are all that outlives them
		if events, _ := os.ReadFile(group + "/cgroup.events"); strings.Contains(string(events), "populated 0") {
			_ = removeGroup(group)
		}
	}
	for _, command := range [][]string{
		{"link", "set", "lo", "up"},
		{"address", "add", "10.0.0.1/24", "dev", "lo"},
		{"address", "add", "10.0.0.2/24", "dev", "lo"},
		{"address", "add", "10.0.0.3/24", "dev", "lo"},
	} {
		if out, err := exec.Command("ip", command...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %v: %w: %s", command, err, out)
		}
	}
	return nil
}
