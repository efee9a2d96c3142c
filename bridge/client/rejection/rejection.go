// Package rejection recovers the error messages of Produce responses, which kgo discards. They name the cause, such as
// a full disk or a missing schema, so the responses are decoded a second time as they are read from the connection.
package rejection

import (
	"encoding/binary"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Watcher keeps the last error of each partition number, whatever its topic. The zero value is ready for use.
type Watcher struct {
	mu struct {
		sync.Mutex
		rejected map[int32]Rejection
	}
}

// Rejection is the error of a partition in a Produce response.
type Rejection struct {
	Code    error
	Message string // may be empty
}

// responseBytesMax limits the responses that are decoded twice. Those for one topic are far smaller.
const responseBytesMax = 1 << 20

// Last returns the error in the last response for a partition, if it had one.
func (a *Watcher) Last(partition int32) (Rejection, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r, ok := a.mu.rejected[partition]
	return r, ok
}

func (a *Watcher) take(resp *kmsg.ProduceResponse) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.rejected == nil {
		a.mu.rejected = make(map[int32]Rejection)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			delete(a.mu.rejected, p.Partition)
			if p.ErrorCode == 0 {
				continue
			}
			r := Rejection{Code: kerr.ErrorForCode(p.ErrorCode)}
			if p.ErrorMessage != nil {
				r.Message = *p.ErrorMessage
			}
			if len(p.ErrorRecords) > 0 && p.ErrorRecords[0].ErrorMessage != nil { // of the first invalid record
				r.Message = *p.ErrorRecords[0].ErrorMessage
			}
			a.mu.rejected[p.Partition] = r
		}
	}
}

// Watch returns a connection whose Produce responses the watcher sees.
func (a *Watcher) Watch(conn net.Conn) net.Conn { return &watchedConn{Conn: conn, watcher: a} }

// watchedConn observes a connection. The client writes whole requests from one goroutine, and reads from another.
type watchedConn struct {
	net.Conn
	watcher *Watcher
	head    []byte // size and correlation id of the current response
	body    []byte // the rest of it, if it is wanted
	left    int    // bytes of it that have not arrived
	version int16  // of the request; -1 if the response is not wanted

	mu struct {
		sync.Mutex
		versions map[int32]int16 // of the Produce requests in flight, by correlation id
	}
}

func (w *watchedConn) Write(b []byte) (int, error) {
	const headBytes = 12 // size, API key, version, correlation id
	if len(b) >= headBytes && int16(binary.BigEndian.Uint16(b[4:])) == kmsg.Produce.Int16() {
		w.mu.Lock()
		if w.mu.versions == nil {
			w.mu.versions = make(map[int32]int16)
		}
		w.mu.versions[int32(binary.BigEndian.Uint32(b[8:]))] = int16(binary.BigEndian.Uint16(b[6:]))
		w.mu.Unlock()
	}
	return w.Conn.Write(b)
}

func (w *watchedConn) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	for rest := b[:n]; len(rest) > 0; {
		rest = w.feed(rest)
	}
	return n, err
}

// feed takes the next bytes of a response, and returns those after it.
func (w *watchedConn) feed(b []byte) []byte {
	const headBytes = 8
	if len(w.head) < headBytes {
		n := min(headBytes-len(w.head), len(b))
		if w.head = append(w.head, b[:n]...); len(w.head) == headBytes {
			w.begin()
		}
		return b[n:]
	}
	n := min(w.left, len(b))
	if w.version >= 0 {
		w.body = append(w.body, b[:n]...)
	}
	if w.left -= n; w.left == 0 {
		w.end()
	}
	return b[n:]
}

func (w *watchedConn) begin() {
	w.left = int(int32(binary.BigEndian.Uint32(w.head))) - 4
	id := int32(binary.BigEndian.Uint32(w.head[4:]))
	w.mu.Lock()
	defer w.mu.Unlock()
	version, wanted := w.mu.versions[id]
	delete(w.mu.versions, id)
	if w.version = version; !wanted || w.left > responseBytesMax {
		w.version = -1
	}
	if w.left <= 0 {
		w.head = w.head[:0]
	}
}

func (w *watchedConn) end() {
	body := w.body
	w.head, w.body = w.head[:0], w.body[:0]
	if w.version < 0 {
		return
	}
	resp := kmsg.NewPtrProduceResponse()
	resp.SetVersion(w.version)
	if resp.IsFlexible() {
		if len(body) == 0 || body[0] != 0 { // no version has tags in the header
			return
		}
		body = body[1:]
	}
	if resp.ReadFrom(body) == nil {
		w.watcher.take(resp)
	}
}
