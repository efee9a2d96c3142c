package listener

import (
	"errors"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// stallChecks is how often per timeout a blocked write checks for progress. It fails at most one check late.
const stallChecks = 10

// ErrStalled is the error of a write that made no progress for its whole timeout.
var ErrStalled = errors.New("the client is not reading from its connection")

// Stall detects that a blocked write makes no progress. The writer calls Check once per CheckInterval.
type Stall struct {
	progress uint64
	checks   int // that saw this progress
}

// CheckInterval returns the time between two calls of [Stall.Check].
func CheckInterval(timeout time.Duration) time.Duration {
	return max(timeout/stallChecks, time.Millisecond)
}

// Check returns ErrStalled if progress, a count of bytes, has not changed for the timeout.
func (s *Stall) Check(progress uint64) error {
	if progress != s.progress {
		*s = Stall{progress: progress}
	}
	if s.checks++; s.checks > stallChecks {
		return ErrStalled
	}
	return nil
}

// BytesAcked returns how many bytes the peer of a TCP socket has acknowledged, or 0 if the kernel does not report it.
// Writes alone do not show slow progress: a full socket becomes writable only when a third of its buffer is free.
func BytesAcked(fd int) uint64 {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return info.Bytes_acked
}

// Write writes b to nc, and fails with ErrStalled if the client takes no bytes for the timeout. The deadline is renewed
// below TLS and WebSocket, which cannot resume a failed write. A connection without a Limiter gets a fixed deadline.
func Write(nc net.Conn, b []byte, timeout time.Duration) error {
	if c := connOf(nc); c != nil {
		timeout = CheckInterval(timeout)
		c.checkInterval.Store(int64(timeout))
		defer c.checkInterval.Store(0)
	}
	_ = nc.SetWriteDeadline(time.Now().Add(timeout)) // the write reports a closed connection
	_, err := nc.Write(b)
	return err
}

// writeRenewing writes p. During a call of the function Write, it renews the deadline until the client stalls.
func (c *Conn) writeRenewing(p []byte) (written int, err error) {
	var stall Stall
	for {
		n, err := c.Conn.Write(p[written:])
		written += n
		interval := time.Duration(c.checkInterval.Load())
		if err == nil || interval == 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
		if err := stall.Check(c.bytesAcked() + uint64(written)); err != nil {
			return written, err
		}
		_ = c.SetWriteDeadline(time.Now().Add(interval))
	}
}

func (c *Conn) bytesAcked() (n uint64) {
	if tcp := TCP(c); tcp != nil {
		if raw, err := tcp.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { n = BytesAcked(int(fd)) })
		}
	}
	return n
}

// BeforeRead has fn called before each read from the network, below TLS and WebSocket. Only nc's reader may call it,
// after Secured.
func BeforeRead(nc net.Conn, fn func()) {
	if c := connOf(nc); c != nil {
		c.beforeRead = nil
		if fn != nil {
			c.beforeRead = &fn
		}
	}
}
