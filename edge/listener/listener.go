// Package listener opens TCP listeners as people mean them: on each address that a name has, so that localhost is found whether a client takes it for 127.0.0.1
// or for ::1; and also when a box's network comes up after its programs: an address that no interface has yet is waited for.
package listener

import (
	"errors"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"
)

// tryEvery is how often the address is tried.
const tryEvery = time.Second

// Open listens on addr. When no interface has the address yet, it says so, and the listener's Accept waits for it. Any other failure is returned.
func Open(addr string, logger *slog.Logger) (net.Listener, error) {
	l, err := Listen(addr)
	if !NetworkIsLate(err) {
		return l, err
	}
	logger.Warn("waiting for the listen address to be assigned to a network interface", "address", addr, "error", err)
	w := &waiting{addr: addr, logger: logger, closed: make(chan struct{}), open: make(chan struct{})}
	return w, nil
}

// Func replaces the operating system's listeners.
type Func func(addr string) (net.Listener, error)

// Open calls f, or the function [Open] if f is nil.
func (f Func) Open(addr string, logger *slog.Logger) (net.Listener, error) {
	if f == nil {
		return Open(addr, logger)
	}
	return f(addr)
}

// NetworkIsLate says whether a listener failed only because the box's network is not up yet: no interface has its address, or no server of names can be asked.
func NetworkIsLate(err error) bool {
	var name *net.DNSError
	return errors.Is(err, syscall.EADDRNOTAVAIL) || errors.As(err, &name) && name.IsTemporary
}

// waiting is a listener whose address may still come.
type waiting struct {
	addr   string
	logger *slog.Logger
	closed chan struct{}
	open   chan struct{} // closed when there is a listener

	mu struct {
		sync.Mutex
		done     bool
		listener net.Listener
	}
}

// Accept implements net.Listener. One goroutine calls it.
func (w *waiting) Accept() (net.Conn, error) {
	for !w.listen() {
		select {
		case <-time.After(tryEvery):
		case <-w.closed:
			return nil, net.ErrClosed
		}
	}
	return w.mu.listener.Accept() // it does not change any more
}

// listen tries once, and says whether the waiting is over.
func (w *waiting) listen() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.listener != nil || w.mu.done {
		return w.mu.listener != nil
	}
	l, err := Listen(w.addr)
	if err != nil { // also when another program has taken it meanwhile: that one may go
		return false
	}
	w.mu.listener = l
	close(w.open)
	w.logger.Info("the listen address is now available", "address", w.addr)
	return true
}

// Close implements net.Listener.
func (w *waiting) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.done {
		return net.ErrClosed
	}
	w.mu.done = true
	close(w.closed)
	if w.mu.listener != nil {
		return w.mu.listener.Close()
	}
	return nil
}

// address is one as it was configured.
type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

// Addr implements net.Listener.
func (w *waiting) Addr() net.Addr {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.listener != nil {
		return w.mu.listener.Addr()
	}
	return address(w.addr)
}

// Waits says whether l still waits for its address.
func Waits(l net.Listener) bool {
	w, ok := l.(*waiting)
	if !ok {
		return false
	}
	select {
	case <-w.open:
		return false
	default:
		return true
	}
}
