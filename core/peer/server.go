package peer

import (
	"context"
	"fmt"
	"net"
	"time"

	"sluice/core/meta"
)

const (
	// serveIdle is how long a connection may say nothing; idle ones are used twice a second by the metadata leader and dialled anew by others.
	serveIdle = time.Minute
	// answerTimeoutMax bounds how long a request may ask this node to work on its answer.
	answerTimeoutMax = 30 * time.Second
)

// Server answers requests by name.
type Server struct{ handlers map[string]handler }

type handler func(ctx context.Context, from meta.NodeID, body []byte) (any, error)

// NewServer returns a server without handlers.
func NewServer() *Server { return &Server{handlers: make(map[string]handler)} }

// Handle registers the handler of a request. It is called before the server serves. A question of type Q is decoded for it; one that was sent without a
// body is the zero value. An error that wraps ErrNotLeader reaches the other node as such, any other as its text.
func Handle[Q, A any](s *Server, name string, answer func(ctx context.Context, from meta.NodeID, q *Q) (A, error)) {
	if _, ok := s.handlers[name]; ok {
		panic(fmt.Sprintf("BUG: request %q is registered twice", name))
	}
	s.handlers[name] = func(ctx context.Context, from meta.NodeID, body []byte) (any, error) {
		q := new(Q)
		if len(body) > 0 {
			if err := Decode(body, q); err != nil {
				return nil, fmt.Errorf("decode request %q: %w", name, err)
			}
		}
		return answer(ctx, from, q)
	}
}

// Serve answers the requests of one connection until it ends. The caller closes it.
func (s *Server) Serve(ctx context.Context, from meta.NodeID, raw net.Conn) {
	c := newConn(raw)
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	for ctx.Err() == nil {
		_ = c.SetDeadline(time.Now().Add(serveIdle))
		var req request
		if err := readFrame(c.r, &req); err != nil {
			return
		}
		resp := s.answer(ctx, from, &req)
		_ = c.SetWriteDeadline(time.Now().Add(callTimeout))
		if err := writeFrame(c, resp); err != nil {
			return
		}
	}
}

func (s *Server) answer(ctx context.Context, from meta.NodeID, req *request) *response {
	if req.Version > version {
		return &response{Status: statusFailed, Message: "unsupported request from a newer release"}
	}
	handle, ok := s.handlers[req.name()]
	if !ok {
		return &response{Status: statusFailed, Message: fmt.Sprintf("unknown request %q (%d)", req.name(), req.Number)}
	}
	timeout := callTimeout
	if ms := req.TimeoutMs; ms > 0 && ms < answerTimeoutMax.Milliseconds() {
		timeout = time.Duration(ms) * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out, err := handle(ctx, from, req.Body)
	if err != nil {
		return failure(err)
	}
	return &response{Body: Encode(out)}
}
