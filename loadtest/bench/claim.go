package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// Directories of Sluice's nodes below that of a run.
const (
	oursDir    = "sluice"
	againstDir = "against"
	runDir     = "run" // of the processes that serve one run only
)

// claim takes a directory for this run, and ends and removes what a killed run has left in it.
func claim(dir string) (release func(), err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("lock data directory: %w", err)
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		lock.Close()
		return nil, fmt.Errorf("%w: another run uses %s", ErrUnfit, dir)
	}
	left := kafkaIn(dir, "")
	left.stop()
	for _, name := range []string{oursDir, againstDir, runDir} { // their nodes have ended with the run
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			lock.Close()
			return nil, fmt.Errorf("remove old data: %w", err)
		}
	}
	return func() { lock.Close() }, nil
}
