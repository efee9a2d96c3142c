package http

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"sluice/edge/listener"
	"sluice/edge/rejected"
)

// Bounds of what a connection reads ahead, and of its patience.
const (
	// headBytesMax is for the request line and all headers; tokens of a few KB fit.
	// Limit: Size of an HTTP request's line and headers.
	headBytesMax = 8 << 10
	// readBytes is one read of a head. Small requests come whole with it.
	readBytes = 2 << 10
	// packetBytes fit into one packet of any network: the rest of so little comes soon, or never.
	packetBytes = 1200
	// packetPatience is how long it is waited for. It is below the 5 s after which common clients of small devices give up.
	packetPatience = 4 * time.Second
	// stallPatience is for larger requests, on links that break off for a while.
	stallPatience = 10 * time.Second
	// lingerTime and lingerBytes are given to a client that still sends while it is refused: closing at once would take the answer from it.
	lingerTime  = time.Second
	lingerBytes = 4 << 20
)

// acceptor puts a conn before each connection.
type acceptor struct {
	net.Listener
	server *Server
}

func (l acceptor) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: nc, server: l.server}, nil
}

// What a conn reads next.
const (
	atHead = iota
	inBody
	atChunk    // before a chunk's size
	inChunk    // its data
	afterChunk // its line end
	atTrailer
)

// conn reads requests as people and small devices write them by hand, and hands them on to fasthttp in their strict form: lines may end in a bare line
// feed. What can never become a request is answered at once with what is missing, where fasthttp would wait for more. It hands on one request at a time,
// so that nothing of the next one is read before the answer is out.
type conn struct {
	net.Conn
	server *Server
	buf    []byte // read, and not yet handed on
	ready  []byte // rewritten, to be handed on before all else
	state  byte
	length int64     // of the body, as announced; -1: chunked
	left   int64     // of the body or the chunk
	until  time.Time // the library's deadline
	set    time.Time // the one in force
	// refused: the answer is written, nothing more goes out. unread: a part of a body may still come.
	refused, unread atomic.Bool
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	for len(c.ready) == 0 {
		if c.refused.Load() {
			return 0, errRefused
		}
		if c.state == inBody && c.left == 0 {
			c.state = atHead
			c.unread.Store(false)
		}
		if (c.state == inBody || c.state == inChunk) && c.left > 0 {
			return c.readBody(p)
		}
		if err := c.step(); err != nil {
			return 0, err
		}
	}
	n := copy(p, c.ready)
	c.ready = c.ready[n:]
	return n, nil
}

// step reads a head, or a line of the chunked form, into ready.
func (c *conn) step() error {
	if c.state == atHead {
		return c.readHead()
	}
	if c.state == inChunk {
		c.state = afterChunk
	}
	if c.state == atChunk && len(c.buf) > 0 { // a body without sizes has no line end either, as a rule
		if _, ok := chunkSize(c.buf[:1]); !ok {
			return c.badChunk(c.buf[:min(len(c.buf), 20)])
		}
	}
	line, err := c.line()
	if err != nil {
		return err
	}
	c.ready = append(c.ready[:0], "\r\n"...)
	switch c.state {
	case atChunk:
		size, ok := chunkSize(line)
		if !ok {
			return c.badChunk(line)
		}
		c.left, c.state = size, inChunk
		if size == 0 {
			c.state = atTrailer
		}
		c.ready = fmt.Appendf(c.ready[:0], "%x\r\n", size)
	case afterChunk:
		if len(line) > 0 {
			return c.refuse(http.StatusBadRequest, "a chunk is longer than its declared size",
				"a chunk's size is the number of its data bytes, without the line ending")
		}
		c.state = atChunk
	case atTrailer:
		if len(line) > 0 { // trailers say nothing that is asked for here
			c.ready = c.ready[:0]
			return nil
		}
		c.state = atHead
		c.unread.Store(false)
	}
	return nil
}

func (c *conn) badChunk(line []byte) error {
	return c.refuse(http.StatusBadRequest, fmt.Sprintf("the chunked body has %.40q instead of a chunk size", line),
		"write each chunk as its size in hexadecimal digits, a line end, the data and a line end; or send Content-Length")
}

func chunkSize(line []byte) (int64, bool) {
	line, _, _ = bytes.Cut(line, []byte{';'})
	line = bytes.TrimRight(line, " \t")
	if len(line) == 0 || len(line) > 15 {
		return 0, false
	}
	var n int64
	for _, b := range line {
		digit := bytes.IndexByte([]byte("0123456789abcdef"), b|0x20)
		if digit < 0 {
			return 0, false
		}
		n = n<<4 | int64(digit)
	}
	return n, true
}

// line cuts the next line off, without its end.
func (c *conn) line() ([]byte, error) {
	for {
		if at := bytes.IndexByte(c.buf, '\n'); at >= 0 {
			line := bytes.TrimSuffix(c.buf[:at], []byte{'\r'})
			c.buf = c.buf[at+1:]
			return line, nil
		}
		if len(c.buf) > headBytesMax {
			return nil, c.refuse(http.StatusBadRequest, "a line of the chunked body is not terminated",
				"write each chunk as its size in hexadecimal digits, a line end, the data and a line end")
		}
		if err := c.fill(true); err != nil {
			return nil, c.cutOff(err, "the chunked body is not terminated",
				"end it with a chunk of size 0 and an empty line; or send Content-Length")
		}
	}
}

// readHead waits for a request and reads its head.
func (c *conn) readHead() error {
	scanned := 0
	for {
		c.buf = bytes.TrimLeft(c.buf, "\r\n") // RFC 9112, 2.2
		h, done, bad := parseHead(c.buf, &scanned)
		switch {
		case bad != nil:
			return c.refuse(bad.code, bad.text, bad.hint)
		case done:
			return c.begin(h)
		case len(c.buf) > headBytesMax:
			return c.refuse(http.StatusRequestHeaderFieldsTooLarge, "the headers are too large", "send fewer or shorter headers")
		}
		began := len(c.buf) > 0
		err := c.fill(began)
		if err != nil && began {
			return c.cutOff(err, "the request is incomplete: the empty line after the headers is missing",
				"end each line with \\r\\n, and the headers with an empty line")
		}
		if err != nil {
			c.noHandshake(err)
			return err
		}
	}
}

// noHandshake tells of TLS that did not come about, as with a certificate that has expired.
func (c *conn) noHandshake(err error) {
	hungUp := errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ECONNRESET)
	if t, ok := c.Conn.(*tls.Conn); ok && !t.ConnectionState().HandshakeComplete && !hungUp {
		c.server.refusals.Add(rejected.Device{Kind: "connection", Address: c.RemoteAddr().String(), Reason: err.Error()})
	}
}

// begin hands a head on, unless what has come with it shows that the announced length is wrong.
func (c *conn) begin(h *head) error {
	rest := c.buf[h.size:]
	if h.length >= 0 && int64(len(rest)) > h.length {
		if more := bytes.TrimLeft(rest[h.length:], "\r\n"); !beginsRequest(more) {
			return c.refuse(http.StatusBadRequest, fmt.Sprintf("Content-Length is %d, but at least %d bytes follow",
				h.length, h.length+int64(len(more))), "Content-Length is the number of bytes in the body")
		}
	}
	c.ready, c.buf = h.text, rest
	c.length, c.left, c.state = h.length, h.length, inBody
	if h.length < 0 {
		c.left, c.state = 0, atChunk
	}
	c.unread.Store(h.length != 0)
	c.readUntil(c.until)
	return nil
}

func (c *conn) readBody(p []byte) (int, error) {
	if len(p) > int(min(c.left, 1<<20)) {
		p = p[:min(c.left, 1<<20)]
	}
	n := copy(p, c.buf)
	c.buf = c.buf[n:]
	if n == 0 {
		c.buf = nil
		var err error
		c.wait(c.length >= 0 && c.length <= packetBytes)
		if n, err = c.Conn.Read(p); n == 0 && err != nil {
			if c.length < 0 {
				return 0, c.cutOff(err, "a chunk is truncated", "a chunk's size is the number of its data bytes")
			}
			return 0, c.cutOff(err, fmt.Sprintf("the body is truncated: Content-Length is %d, "+
				"but %d bytes were received", c.length, c.length-c.left),
				"Content-Length is the number of bytes in the body")
		}
	}
	c.left -= int64(n)
	return n, nil
}

// fill reads more into buf. A request that has begun is not waited for as long as one that may come.
func (c *conn) fill(begun bool) error {
	if begun {
		c.wait(len(c.buf) <= packetBytes)
	}
	if cap(c.buf)-len(c.buf) < readBytes/2 {
		c.buf = append(make([]byte, 0, len(c.buf)+readBytes), c.buf...)
	}
	n, err := c.Conn.Read(c.buf[len(c.buf):cap(c.buf)])
	c.buf = c.buf[:len(c.buf)+n]
	if n > 0 {
		listener.Secured(c.Conn)
		return nil
	}
	if err == nil {
		err = io.ErrNoProgress
	}
	return err
}

// wait bounds the next read of a request that has begun.
func (c *conn) wait(small bool) {
	until := time.Now().Add(stallPatience)
	if small {
		until = time.Now().Add(packetPatience)
	}
	if !c.until.IsZero() && c.until.Before(until) {
		until = c.until
	}
	c.readUntil(until)
}

func (c *conn) readUntil(t time.Time) {
	if t != c.set {
		c.set = t
		c.Conn.SetReadDeadline(t)
	}
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.until, c.set = t, t
	return c.Conn.SetReadDeadline(t)
}

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// cutOff answers a request whose rest does not come. A client that is gone altogether gets none.
func (c *conn) cutOff(err error, text, hint string) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return c.refuse(http.StatusRequestTimeout, text, hint)
	case errors.Is(err, io.EOF):
		return c.refuse(http.StatusBadRequest, text, hint)
	}
	return err
}

// errRefused is returned after the answer. It must not be io.EOF, which ends a body well.
var errRefused = errors.New("the request was rejected")

// refuse answers in fasthttp's place and ends the request there.
func (c *conn) refuse(code int, text, hint string) error {
	if c.refused.Swap(true) {
		return errRefused
	}
	c.server.metrics.refused.Inc()
	c.server.refusals.Add(rejected.Device{Kind: "request", Address: c.RemoteAddr().String(), Reason: text})
	body := encode(map[string]string{"error": text, "hint": hint})
	c.Conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	fmt.Fprintf(c.Conn, "HTTP/1.1 %d %s\r\nServer: sluice\r\nContent-Type: application/json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s",
		code, http.StatusText(code), len(body), body)
	return errRefused
}

// Write implements net.Conn. What fasthttp says to a request that is answered already goes nowhere.
func (c *conn) Write(p []byte) (int, error) {
	if c.refused.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// Close lets a client that still sends take its answer first.
func (c *conn) Close() error {
	if t, ok := c.Conn.(interface{ CloseWrite() error }); ok && (c.refused.Load() || c.unread.Load()) && t.CloseWrite() == nil {
		c.Conn.SetReadDeadline(time.Now().Add(lingerTime))
		io.CopyN(io.Discard, c.Conn, lingerBytes)
	}
	return c.Conn.Close()
}
