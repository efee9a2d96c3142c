package mqtt

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
)

const (
	// tlsRecordBytes is the largest payload of a TLS record, and how much is encrypted ahead of a full socket.
	tlsRecordBytes = 16 << 10
	// unsentBytesMax is well above one record. Only a client that requests key updates and does not read reaches it.
	unsentBytesMax = 4 * tlsRecordBytes
)

var errUnsent = errors.New("too much unsent TLS data: the client is not reading from its connection")

// tlsListener is tls.NewListener for connections that can be polled.
type tlsListener struct {
	net.Listener
	config *tls.Config
}

// Accept implements net.Listener.
func (l tlsListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return tls.Server(&tlsTransport{Conn: nc}, l.config), nil
}

// tlsTransport is the connection below a tls.Conn. Once it is polled, its reads and writes never wait.
//
// A tls.Conn resumes a read after a temporary error, such as EAGAIN, but any failed write breaks it. So Write keeps
// what the socket does not take.
type tlsTransport struct {
	net.Conn
	sock *socket // nil until the connection is polled; set under conn.w while nothing reads or writes

	mu struct {
		sync.Mutex
		unsent []byte
	}
}

// NetConn lets package listener find its connection.
func (t *tlsTransport) NetConn() net.Conn { return t.Conn }

// Read implements net.Conn.
func (t *tlsTransport) Read(b []byte) (int, error) {
	if t.sock == nil {
		return t.Conn.Read(b)
	}
	return t.sock.readRaw(b)
}

// Write implements net.Conn. The connection's reader calls it too, for alerts and key updates.
func (t *tlsTransport) Write(b []byte) (n int, err error) {
	if t.sock == nil {
		return t.Conn.Write(b)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	rest := b
	if len(t.mu.unsent) == 0 {
		rest, err = t.sock.writeRaw(b)
	} else if len(t.mu.unsent) > unsentBytesMax {
		err = errUnsent
	}
	if err != nil {
		return len(b) - len(rest), err
	}
	t.mu.unsent = append(t.mu.unsent, rest...)
	return len(b), nil
}

// flush writes the unsent bytes without waiting, and reports whether none are left.
func (t *tlsTransport) flush() (done bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.unsent, err = t.sock.writeRaw(t.mu.unsent)
	return len(t.mu.unsent) == 0, err
}
