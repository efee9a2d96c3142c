package mqtt

import (
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"sluice/edge/listener"
)

// socket is a TCP connection without the runtime's poller.
type socket struct {
	fd    int
	conn  *conn
	loop  *loop
	tls   *tlsTransport // nil without TLS
	hung  atomic.Bool   // the device sends no more, or the connection is broken
	waits atomic.Bool   // somebody does, for room
	room  chan struct{} // nudged when there may be room again

	// Owned by the reader, and reset for each event.
	drained bool // the kernel has no more bytes
	taken   int  // bytes read
}

// read reads MQTT bytes. It returns unix.EAGAIN when there are none.
func (s *socket) read(b []byte) (int, error) {
	if s.tls != nil {
		return s.conn.nc.Read(b)
	}
	return s.readRaw(b)
}

// readRaw is read below TLS. After a short read it needs no system call to return unix.EAGAIN, because further bytes
// cause another event.
func (s *socket) readRaw(b []byte) (int, error) {
	for !s.drained {
		n, err := receive(s.fd, b)
		switch {
		case n > 0:
			s.drained = n < len(b) && !s.hung.Load() // after a hangup, no further event reports the end
			if s.taken += n; s.taken > readBytesMax {
				s.conn.mayWait() // a busy device does not keep the others waiting
			}
			return n, nil
		case err == nil:
			return 0, io.EOF
		case !errors.Is(err, unix.EINTR):
			return 0, err
		}
	}
	return 0, unix.EAGAIN
}

// write writes MQTT bytes without waiting, and returns those that it did not take. With TLS, done can be false
// although it took all of them: the last record is incomplete until a later call reports done.
func (s *socket) write(b []byte) (rest []byte, done bool, err error) {
	if s.tls == nil {
		rest, err = s.writeRaw(b)
		return rest, len(rest) == 0, err
	}
	for {
		if done, err = s.tls.flush(); !done || len(b) == 0 {
			return b, done, err
		}
		n, err := s.conn.nc.Write(b[:min(len(b), tlsRecordBytes)])
		if err != nil {
			return b, false, err
		}
		b = b[n:]
	}
}

// writeRaw is write below TLS.
func (s *socket) writeRaw(b []byte) (rest []byte, err error) {
	for len(b) > 0 {
		n, err := send(s.fd, b)
		switch {
		case err == nil:
			b = b[n:]
		case errors.Is(err, unix.EAGAIN):
			return b, nil
		case !errors.Is(err, unix.EINTR):
			return b, os.NewSyscallError("send", err)
		}
	}
	return nil, nil
}

// hasUnsent reports whether encrypted bytes wait for room in the socket. s may be nil.
func (s *socket) hasUnsent() bool {
	if s == nil || s.tls == nil {
		return false
	}
	s.tls.mu.Lock()
	defer s.tls.mu.Unlock()
	return len(s.tls.mu.unsent) > 0
}

// writeAll waits until all is written, the client has taken no bytes for the timeout, or the connection closes.
func (s *socket) writeAll(b []byte, timeout time.Duration, closed <-chan struct{}) error {
	s.waits.Store(true)
	defer s.waits.Store(false)
	b, done, err := s.write(b)
	if err != nil || done {
		return err
	}
	var stall listener.Stall
	size, interval := len(b), listener.CheckInterval(timeout)
	check := time.NewTimer(interval)
	defer check.Stop()
	for {
		select {
		case <-s.room:
		case <-check.C:
			if err := stall.Check(listener.BytesAcked(s.fd) + uint64(size-len(b))); err != nil {
				return err
			}
			check.Reset(interval)
			continue
		case <-closed:
			return net.ErrClosed
		}
		if b, done, err = s.write(b); err != nil || done {
			return err
		}
	}
}

// writable is called with each event of the connection.
func (s *socket) writable() {
	if s.waits.Load() {
		select {
		case s.room <- struct{}{}:
		default:
		}
	}
}
