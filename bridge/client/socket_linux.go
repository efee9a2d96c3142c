package client

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// limitReceive sets the receive buffer before the connection opens, because the window cannot shrink later.
func limitReceive(_, _ string, c syscall.RawConn) error {
	// A failure only costs bandwidth.
	return c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, receiveBuffer)
	})
}

// tune configures keepalive probes, which stay off until a response is pending.
func tune(c *net.TCPConn, firstProbe time.Duration) {
	_ = c.SetKeepAliveConfig(net.KeepAliveConfig{
		Enable: false, Idle: firstProbe, Interval: probeEvery, Count: int(deadAfter / probeEvery),
	})
}

// setUserTimeout makes the kernel close a connection whose data stays unacknowledged for the given time.
func setUserTimeout(c *net.TCPConn, silence time.Duration) {
	raw, err := c.SyscallConn()
	if err != nil {
		return
	}
	// Without this option a dead connection is noticed at a request's deadline.
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(silence.Milliseconds()))
	})
}

// unconfirmed returns the number of written bytes that the peer has not acknowledged.
func unconfirmed(c *net.TCPConn) (n int) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { n, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	return n
}
