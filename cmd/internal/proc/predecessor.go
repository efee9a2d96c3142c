package proc

import (
	"context"
	"errors"
	"log/slog"
	"syscall"
	"time"

	"sluice/core/vfs"
	"sluice/core/wait"
	"sluice/edge/listener"
)

const (
	// predecessorTimeout is how long a process waits for one that is about to be gone. With many open files on a busy machine the kernel needs some tenths of a
	// second; a process that really serves there is reported soon enough.
	predecessorTimeout = 3 * time.Second
	// predecessorPoll is how often it looks.
	predecessorPoll = 20 * time.Millisecond
	// networkPoll is how often a process tries whether the network is up.
	networkPoll = time.Second
)

// AfterNetwork is AfterPredecessor for a process that cannot begin without its addresses: a box may start it before its network is up. It waits for them as long
// as it takes.
func AfterNetwork(ctx context.Context, logger *slog.Logger, open func() error) error {
	err := AfterPredecessor(ctx, logger, open)
	if listener.NetworkIsLate(err) {
		logger.Warn("the listen address is not assigned to a network interface yet: waiting for it", "error", err)
	}
	for listener.NetworkIsLate(err) {
		if !wait.Sleep(ctx, networkPoll) {
			return err
		}
		if err = AfterPredecessor(ctx, logger, open); err == nil {
			logger.Info("the listen address is now available")
		}
	}
	return err
}

// AfterPredecessor calls open, and for some seconds again while an address or a directory that it wants is held by another process. One that was killed looks gone
// to whoever started it (its command line in /proc is empty, or it is a zombie) before the kernel has closed its sockets and given up its
// locks; the next one is started just then. open leaves nothing behind when it fails. The last error is returned, as is every other one at once.
func AfterPredecessor(ctx context.Context, logger *slog.Logger, open func() error) error {
	deadline := time.Now().Add(predecessorTimeout)
	err := open()
	if heldByOther(err) {
		logger.Info("a port or data directory is in use; waiting until it is free",
			"error", err, "at_most", predecessorTimeout)
	}
	for heldByOther(err) && time.Now().Before(deadline) {
		if !wait.Sleep(ctx, predecessorPoll) {
			return err
		}
		err = open()
	}
	return err
}

func heldByOther(err error) bool {
	return errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, vfs.ErrLocked)
}
