package opcua

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uacp"
	"github.com/gopcua/opcua/uapolicy"
	"github.com/gopcua/opcua/uasc"
)

// goodbyeTimeout limits the last write on a channel, so that a dead link does not delay the gateway's stop.
const goodbyeTimeout = time.Second

var (
	errClosed  = errors.New("the connection was closed")
	errTimeout = errors.New("the server does not respond")
	// errDiscarded is for a response that exceeds the channel's limits. The channel remains usable.
	errDiscarded = fmt.Errorf("the response was discarded: %w", status(ua.StatusBadResponseTooLarge))
)

// status is a status code from the server, as an error.
type status ua.StatusCode

// name returns the name in the specification, such as BadNodeIdUnknown.
func (s status) name() string {
	code := ua.StatusCode(s) &^ 0xFFFF // the lower half has flags
	if d, ok := ua.StatusCodes[code]; ok && code != 0 {
		return strings.ReplaceAll(strings.TrimPrefix(d.Name, "Status"), "ID", "Id")
	}
	return fmt.Sprintf("%s0x%08X", [...]string{"Good", "Uncertain", "Bad", "Bad"}[code>>30], uint32(code))
}

func (s status) Error() string { return s.name() }

func isBad(code ua.StatusCode) bool { return code>>31 != 0 }

// rejected returns the status with which the server has responded to a request.
func rejected(err error) (code ua.StatusCode, ok bool) {
	s, ok := errors.AsType[status](err)
	return ua.StatusCode(s), ok
}

// channel is a secure channel. Requests may be sent concurrently.
type channel struct {
	*uasc.SecureChannel
	conn    *uacp.Conn
	timeout time.Duration
	token   *ua.NodeID // of the session
	alive   context.Context
	fail    context.CancelCauseFunc
	watcher sync.WaitGroup
}

// openChannel dials the configured address, not the one that the server advertises.
func (s *Server) openChannel(ctx context.Context, security uasc.Config) (*channel, error) {
	dialing, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	address, _ := s.address() // validated
	tcp, err := (&net.Dialer{}).DialContext(dialing, "tcp", address)
	if err != nil {
		return nil, err
	}
	c, failures := &channel{timeout: s.Timeout}, make(chan error, 1)
	security.Lifetime, security.RequestTimeout = uint32(s.ChannelLifetime.Milliseconds()), s.Timeout
	if c.conn, err = uacp.NewConn(tcp.(*net.TCPConn), nil); err == nil {
		err = c.conn.Handshake(dialing, s.URL)
	}
	if err == nil {
		c.SecureChannel, err = uasc.NewSecureChannel(s.URL, c.conn, &security, failures)
	}
	if err != nil {
		_ = tcp.Close()
		return nil, fmt.Errorf("no OPC UA handshake with %s: %w", address, explain(err))
	}
	c.alive, c.fail = context.WithCancelCause(context.Background())
	c.watcher.Go(func() { c.watch(failures) })
	policy, certificate := security.SecurityPolicyURI, security.RemoteCertificate
	if err = c.cause(c.Open(ctx)); err == nil && !sameSecurity(&security, policy, certificate) {
		err = errors.New("the server changed its security policy or certificate during the handshake")
	}
	if code, ok := errors.AsType[ua.StatusCode](err); ok {
		err = status(code)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// sameSecurity is needed because the library adopts the policy and the certificate of the server's response.
func sameSecurity(now *uasc.Config, policy string, certificate []byte) bool {
	return now.SecurityPolicyURI == policy &&
		slices.Equal(uapolicy.Thumbprint(now.RemoteCertificate), uapolicy.Thumbprint(certificate))
}

// watch ends the channel when it is unusable. The library also reports errors here that concern only one request.
func (c *channel) watch(failures <-chan error) {
	for {
		select {
		case err := <-failures:
			if _, fatal := errors.AsType[*uacp.Error](err); fatal || errors.Is(err, io.EOF) ||
				errors.Is(err, ua.StatusBadSecurityChecksFailed) {
				c.fail(explain(err))
			}
		case <-c.alive.Done():
			_ = c.conn.CloseRead() // the library's reader stops only at the end of the stream
			return
		}
	}
}

func (c *channel) close() {
	late := time.AfterFunc(goodbyeTimeout, func() { // a full socket or a pending renewal blocks Close
		c.fail(errClosed)
		_ = c.conn.CloseWrite()
	})
	defer late.Stop()
	_ = c.Close() // it always returns an error
	c.fail(errClosed)
	c.watcher.Wait()
	_ = c.conn.Close()
}

// cause prefers the reason that the server gave for closing the channel.
func (c *channel) cause(err error) error {
	if errors.Is(err, io.EOF) {
		select {
		case <-c.alive.Done():
			return context.Cause(c.alive)
		case <-time.After(goodbyeTimeout):
		}
	}
	return explain(err)
}

// closedError is the reason that the server gave for closing a connection. It is no response to a request.
type closedError struct{ code ua.StatusCode }

func (e closedError) Error() string {
	return "the server closed the connection with " + status(e.code).name()
}

// explain replaces the library's errors, and network errors whose text has a port that changes with each connection.
func explain(err error) error {
	_, network := errors.AsType[*net.OpError](err)
	switch closed, ok := errors.AsType[*uacp.Error](err); {
	case ok:
		return closedError{ua.StatusCode(closed.ErrorCode)}
	case errors.Is(err, ua.StatusBadTimeout), errors.Is(err, context.DeadlineExceeded):
		return errTimeout
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), network:
		return errClosed
	case err != nil && strings.Contains(err.Error(), "too many chunk"), // the library has no values for these errors
		err != nil && strings.Contains(err.Error(), "opcua: message too large"):
		return errDiscarded
	}
	return err
}

// messageBytes returns the size of a message that the server has announced, less headers, signatures and padding.
func (c *channel) messageBytes() int64 {
	chunks := int64(c.conn.MaxChunkCount()) * int64(c.conn.SendBufSize())
	return min(int64(c.conn.MaxMessageSize()), chunks) * 9 / 10
}

// tooLarge checks the requests that list nodes.
func (c *channel) tooLarge(request ua.Request) bool {
	var nodes any
	switch r := request.(type) {
	case *ua.ReadRequest:
		nodes = r.NodesToRead
	case *ua.CreateMonitoredItemsRequest:
		nodes = r.ItemsToCreate
	case *ua.BrowseRequest:
		nodes = r.NodesToBrowse
	default:
		return false
	}
	encoded, _ := ua.Encode(nodes) // sending it reports the error
	return int64(len(encoded)) > c.messageBytes()
}

// call sends a request and returns its response. The error is a status only if the server has responded with one, or
// has announced that it would.
func call[R ua.Response](ctx context.Context, c *channel, request ua.Request) (R, error) {
	return callWithin[R](ctx, c, request, c.timeout)
}

func callWithin[R ua.Response](ctx context.Context, c *channel, request ua.Request, d time.Duration) (r R, err error) {
	if err := ctx.Err(); err != nil { // the library would use up a sequence number, which breaks the channel
		return r, err
	}
	if c.tooLarge(request) { // the server would close the connection
		return r, status(ua.StatusBadRequestTooLarge)
	}
	var response ua.Response
	err = c.SendRequestWithTimeout(ctx, request, c.token, d, func(got ua.Response) error {
		response = got
		return nil
	})
	if response == nil {
		return r, c.cause(cmp.Or(err, errClosed))
	}
	if code := response.Header().ServiceResult; isBad(code) {
		return r, status(code)
	}
	r, ok := response.(R)
	if !ok {
		return r, fmt.Errorf("the server responded with %T instead of %T", response, r)
	}
	return r, nil
}

// endpoint discovers how to connect with the configured security. Discovery is not authenticated, so nothing in it can
// lower that security, and the certificate is verified before anything else is sent.
func (s *Server) endpoint(ctx context.Context) (*ua.EndpointDescription, error) {
	c, err := s.openChannel(ctx, uasc.Config{
		SecurityPolicyURI: ua.SecurityPolicyURINone, SecurityMode: ua.MessageSecurityModeNone,
	})
	if err != nil {
		return nil, err
	}
	defer c.close()
	r, err := call[*ua.GetEndpointsResponse](ctx, c, &ua.GetEndpointsRequest{EndpointURL: s.URL})
	if err != nil {
		return nil, fmt.Errorf("list the server's endpoints: %w", err)
	}
	e, err := s.choose(r.Endpoints)
	if err == nil && s.verifies() {
		err = s.verify(e.ServerCertificate)
	}
	return e, err
}

func (s *Server) choose(endpoints []*ua.EndpointDescription) (*ua.EndpointDescription, error) {
	acceptable := policies
	if s.Security == securityNone {
		acceptable = []string{"None"}
	} else if s.Policy != "" {
		acceptable = []string{s.Policy}
	}
	var offered []string
	for _, e := range endpoints {
		mode := map[ua.MessageSecurityMode]string{
			ua.MessageSecurityModeNone: securityNone, ua.MessageSecurityModeSign: securitySign,
			ua.MessageSecurityModeSignAndEncrypt: securityEncrypt,
		}[e.SecurityMode]
		offered = append(offered, mode+" with "+strings.TrimPrefix(e.SecurityPolicyURI, ua.SecurityPolicyURIPrefix))
	}
	for _, policy := range acceptable {
		for i, e := range endpoints {
			if offered[i] == s.Security+" with "+policy && !strings.Contains(e.TransportProfileURI, "/https-") {
				return e, nil
			}
		}
	}
	slices.Sort(offered)
	return nil, fmt.Errorf("the server does not offer security %s with %s, only %q: "+
		"enable it on the server, or set security and policy", s.Security, strings.Join(acceptable, " or "),
		slices.Compact(offered))
}
