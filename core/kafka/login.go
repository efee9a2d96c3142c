package kafka

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// loginTimeout is how long a client has for its login after TLS's handshake: SCRAM takes five round trips.
	loginTimeout = 30 * time.Second
	// loginRequestsMax bounds the requests until then. Clients need six at most.
	loginRequestsMax = 20
	// strangersShare is the part of all connections that may belong to clients that have not logged in yet, so that they do not keep the others out.
	strangersShare = 4
	// strangerGrace is how long such a connection is never closed for another one.
	strangerGrace = 5 * time.Second
	// refusedLinger is how long a client that was refused has for ending the connection: a slow link's round trip, and some more.
	refusedLinger = 2 * time.Second
)

// Errors that end connections of clients that have not logged in.
var (
	// errLoginFirst is returned for a request that is served only after the login.
	errLoginFirst = errors.New("received a request before SASL authentication: configure SASL in the client")
	// errLoginTimeout is returned when a login takes too long.
	errLoginTimeout = errors.New("SASL authentication timed out")
	// errLoginRefused is returned when a login has failed, after that was answered.
	errLoginRefused = errors.New("authentication failed")
	// errSessionOver is returned for a request after the time for which a login holds.
	errSessionOver = errors.New("SASL session expired: the client must re-authenticate")
	// errCrowded is returned when a connection without a login makes place for another one.
	errCrowded = errors.New("too many unauthenticated connections")
)

// login says how far a connection is with its login. It belongs to the connection's reader, which calls Serve too.
type login struct {
	pending  bool      // nothing but a login is served
	until    time.Time // while pending: when it has to be done. Afterwards: how long it holds; zero: as long as the connection
	requests int
	// tokens: the client has begun its login by version 0 of SaslHandshake, so its next frames are tokens of SASL without a header.
	tokens  bool
	refused error // ends the connection once it is answered
}

// LoggedIn notes who the client is, and until when that holds; zero: as long as the connection. It may be called within Serve only, as the next two.
func (c *Conn) LoggedIn(principal string, until time.Time) {
	c.Principal = principal
	c.login = login{until: until}
	c.server.known(c)
}

// ExpectTokens says that the client sends tokens of SASL without headers until its login is over. They are served as requests of SaslAuthenticate, version 0.
func (c *Conn) ExpectTokens() { c.login.tokens = true }

// Refuse ends the connection once the request that is being served is answered.
func (c *Conn) Refuse(reason string) { c.login.refused = fmt.Errorf("%w: %s", errLoginRefused, reason) }

// EndLogins ends the connections whose logins do not hold any more. What they have asked and not heard is not answered.
func (s *Server) EndLogins(holds func(*Conn) bool) (ended int) {
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.mu.conns))
	s.mu.Unlock()
	for _, c := range all {
		if !holds(c) {
			c.ended.Store(true)
			closeSocket(c.nc)
			ended++
		}
	}
	return ended
}

// closeSocket closes a connection without a last message of TLS, for which a client that does not read would be waited.
func closeSocket(nc net.Conn) {
	if tc, ok := nc.(*tls.Conn); ok {
		nc = tc.NetConn()
	}
	nc.Close()
}

// linger leaves it to a client that was refused to end the connection. Some (kafka-python) lose an answer that comes together with the end, and then try again and again.
func (c *Conn) linger() {
	if c.login.refused == nil || c.login.tokens { // the latter have no answer that says no: the end itself does
		return
	}
	c.nc.SetReadDeadline(time.Now().Add(refusedLinger))
	select {
	case <-c.stopped: // which has set a deadline, too
	default:
		_, _ = io.CopyN(io.Discard, c.nc, frameBytesMaxUnauthenticated)
	}
}

// beginLogin is called when the client may send its first request.
func (c *Conn) beginLogin() error {
	if tc, ok := c.nc.(*tls.Conn); ok && c.listener.Identify != nil {
		principal, err := c.listener.Identify(tc.ConnectionState())
		if err != nil {
			return fmt.Errorf("%w: %w", errLoginRefused, err)
		}
		c.Principal = principal
	}
	if c.listener.Known != nil {
		c.Principal = c.listener.Known(c.nc)
	}
	if len(c.listener.Mechanisms) == 0 {
		c.server.known(c)
		return nil
	}
	c.login = login{pending: true, until: time.Now().Add(loginTimeout)}
	return nil
}

// patience is how long the next request may take to begin.
func (c *Conn) patience() time.Duration {
	if !c.login.pending {
		return c.server.opts.IdleTimeout
	}
	return max(time.Until(c.login.until), time.Second) // an answer may still be under way
}

// outOfPatience names the reason of a connection that was idle.
func (c *Conn) outOfPatience(err error) error {
	if c.login.pending && errors.Is(err, errIdle) {
		return errLoginTimeout
	}
	return err
}

// checkLogin says whether a request may be served now. ApiVersions and those of the login always are, within bounds.
func (c *Conn) checkLogin(h fixedHeader) error {
	l := &c.login
	switch {
	case !l.pending && (l.until.IsZero() || greets(h.key) || time.Now().Before(l.until)):
		return nil
	case !l.pending:
		return fmt.Errorf("%w: %s", errSessionOver, kmsg.NameForKey(h.key))
	case !greets(h.key):
		return fmt.Errorf("%w: %s", errLoginFirst, kmsg.NameForKey(h.key))
	case time.Now().After(l.until):
		return errLoginTimeout
	}
	if l.requests++; l.requests > loginRequestsMax {
		return fmt.Errorf("%w: more than %d", errLoginFirst, loginRequestsMax)
	}
	return nil
}

// readToken reads a frame that is a token of SASL.
func (c *Conn) readToken(a *arrival, length int32) (frame, error) {
	f := frame{fixedHeader: fixedHeader{key: keySASLAuthenticate}, token: true}
	if length < 0 || length > frameBytesMaxUnauthenticated {
		return f, fmt.Errorf("%w: the SASL token's length (%d bytes) is negative or exceeds the limit for "+
			"unauthenticated clients", ErrFrameSize, length)
	}
	if err := c.checkLogin(f.fixedHeader); err != nil {
		return f, err
	}
	f.rest = make([]byte, length)
	a.begin(int(length), nil)
	if err := a.fill(f.rest); err != nil {
		return f, fmt.Errorf("read a SASL token of %d bytes: %w", length, err)
	}
	return f, nil
}

// tokenRequest is the request that a token stands for.
func tokenRequest(f *frame) *Request {
	body := kmsg.NewPtrSASLAuthenticateRequest()
	body.SASLAuthBytes = f.rest
	return &Request{Key: keySASLAuthenticate, Body: body, token: true}
}

// answer writes a response in the form that its request had.
func (w *frameWriter) answer(r *Request, resp Response, meter func(bytes int64) time.Duration) (int64, error) {
	if r.token {
		return w.tokenAnswer(resp)
	}
	return w.response(r.CorrelationID, resp, meter)
}

// tokenAnswer writes the answer to a token. A refusal has no form there: the connection just ends.
func (w *frameWriter) tokenAnswer(resp Response) (int64, error) {
	answer, ok := resp.(*kmsg.SASLAuthenticateResponse)
	if !ok || answer.ErrorCode != 0 {
		return 0, nil
	}
	w.deadline(int64(len(answer.SASLAuthBytes)))
	n, err := w.nc.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(answer.SASLAuthBytes))), answer.SASLAuthBytes...))
	return int64(n), err
}

// known notes that a connection is no stranger's any more.
func (s *Server) known(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetLocked(c)
}

func (s *Server) forgetLocked(c *Conn) {
	if c.stranger {
		c.stranger = false
		s.mu.strangers--
	}
}

// admitStrangerLocked makes place for a client that has not logged in yet: the one that has tried for longest goes.
func (s *Server) admitStrangerLocked(total int, now time.Time) error {
	if s.mu.strangers < max(total/strangersShare, 1) {
		return nil
	}
	var oldest *Conn
	for c := range s.mu.conns {
		if c.stranger && (oldest == nil || c.since.Before(oldest.since)) {
			oldest = c
		}
	}
	if oldest == nil || now.Sub(oldest.since) < strangerGrace {
		return fmt.Errorf("%w: %d", errCrowded, s.mu.strangers)
	}
	oldest.crowded.Store(true)
	s.forgetLocked(oldest)
	oldest.nc.Close()
	return nil
}
