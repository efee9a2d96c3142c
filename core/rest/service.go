package rest

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"

	"github.com/valyala/fasthttp"

	"sluice/core/origin"
)

// serviceConnectionsMax is high because every producer and consumer may keep a connection. One costs about 30 KiB.
const serviceConnectionsMax = 4096

// ServiceHandler is an API with its own paths and its own format of errors. Request bodies are streamed, so that none
// is held in memory before its sender has authenticated.
type ServiceHandler interface {
	Handler
	// Fail writes an error response.
	Fail(ctx *fasthttp.RequestCtx, status int, message string)
}

// Service serves one API on a listener of its own, with the TLS and authentication of a Server.
type Service struct {
	options  Options
	listener net.Listener
	handler  ServiceHandler
}

// OpenService listens. Of the options, it uses those for the listener, and Guard, Hosts and Logger.
func OpenService(o Options, h ServiceHandler) (*Service, error) {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	l, err := listen(o)
	if err != nil {
		return nil, err
	}
	return &Service{o, l, h}, nil
}

// Addr returns the address on which the service listens.
func (s *Service) Addr() net.Addr { return s.listener.Addr() }

// Close releases the listener of a service that will not run.
func (s *Service) Close() error { return s.listener.Close() }

// Run serves requests until ctx is done, and closes the listener.
func (s *Service) Run(ctx context.Context) error {
	server := newHTTPServer(s.serve)
	server.Concurrency, server.StreamRequestBody, server.DisablePreParseMultipartForm = serviceConnectionsMax, true, true
	server.ErrorHandler = s.rejectMalformed
	return serveUntil(ctx, server, s.listener, s.options.Logger)
}

// rejectMalformed responds to a request that cannot be read. A client's pool can open a connection and not use it, and
// accepts only the status 408 there as the end of the connection.
func (s *Service) rejectMalformed(ctx *fasthttp.RequestCtx, err error) {
	status := fasthttp.StatusBadRequest
	if network, ok := errors.AsType[net.Error](err); ok && network.Timeout() {
		status = fasthttp.StatusRequestTimeout
	}
	s.handler.Fail(ctx, status, "The HTTP request is invalid or incomplete.")
}

func (s *Service) serve(ctx *fasthttp.RequestCtx) {
	guard, host := s.options.Guard, string(ctx.Host())
	if s.options.Hosts != nil && (guard == nil || !guard.Needed()) && !origin.IsOwnHost(host, s.options.Hosts) {
		s.handler.Fail(ctx, fasthttp.StatusMisdirectedRequest, "The Host header is not a name of this node: use its "+
			"IP address or an advertised name, or add the name to httpHosts in the node's configuration.")
		return
	}
	who := Caller{Host: ctx.RemoteIP().String()}
	if guard != nil {
		var err error
		if who.Principal, err = guard.logIn(ctx, who.Host); err != nil {
			s.handler.Fail(ctx, fasthttp.StatusUnauthorized, "Unauthorized: "+err.Error())
			ctx.Response.Header.Set("WWW-Authenticate", `Basic realm="sluice", charset="UTF-8"`)
			return
		}
	}
	s.handler.Serve(ctx, who)
}
