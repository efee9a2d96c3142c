// Package rest is a node's HTTP server for operators: GET /metrics in Prometheus' text form,
// /healthz for whoever decides whether the node gets traffic, and /status, which shows the
// state of every component as JSON. Further paths ([Options.Routes]) show or change what the
// program that owns the node lets operators change, and each [Handler] serves all paths below a prefix.
//
// A [Guard] says who may see and do what. Without TLS passwords come in the clear, so such a listener
// belongs on localhost or an operators' network. Changes are POSTs of JSON, which a web page elsewhere
// cannot make a browser send. Answers are bounded by what the components write.
package rest

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/pprofhandler"

	"sluice/core/revocation"
)

// Limits of the server: it serves a few scrapers and people.
const (
	// Limit: Connections to a node's HTTP port.
	connectionsMax  = 256
	headBytesMax    = 16 << 10
	requestBytesMax = 512 << 10 // the largest command in Base64; all connections together hold 128 MiB
	readTimeout     = 10 * time.Second
	writeTimeout    = 60 * time.Second // contains the time that a route takes
	idleTimeout     = 2 * time.Minute
	shutdownTimeout = 2 * time.Second // for answers under way
)

// profilesPath is where profiles are served. One takes at most writeTimeout.
const profilesPath = "/debug/pprof/"

// Component is a part of the node that shows itself.
type Component interface {
	WritePrometheus(w io.Writer)
	Status() any // fit for JSON
}

// Route is a path of its own. Get shows something as JSON; Post takes a JSON body and answers with
// JSON, or with {} for nil. Either may be nil. An error that implements Status() int chooses the HTTP
// status, which is 500 otherwise.
type Route struct {
	Get  func(ctx context.Context) (any, error)
	Post func(ctx context.Context, body []byte) (any, error)
}

// Handler serves all paths below a prefix. The Guard has found out who asks; what he may do is for the handler to ask.
type Handler interface {
	Serve(ctx *fasthttp.RequestCtx, who Caller)
}

// Options of a Server.
type Options struct {
	Listen string      // host:port
	TLS    *tls.Config // nil: plain HTTP
	// OpenListener replaces the operating system's TCP listener if it is not nil.
	OpenListener func(addr string) (net.Listener, error)
	// Revocations ends the connections of clients whose certificates are taken back. Nil: none are.
	Revocations *revocation.Guard
	Components  map[string]Component // by the name under which /status shows them
	Routes      map[string]Route     // by path
	Handlers    map[string]Handler   // by prefix, which ends with a slash
	Home        string               // where / leads; "": nowhere
	Health      func() error         // why the node cannot serve; nil when it can
	Version     string
	// Exposition gives the text of /metrics its final form. Nil leaves it as the components write it.
	Exposition func(written []byte) []byte
	// Profiles are served at /debug/pprof/, as package net/http/pprof does, for go tool pprof. They show what the node does and cost it
	// something while one is taken, so they are off unless asked for.
	Profiles bool
	Guard    *Guard // nil: everybody may see and do everything
	// Hosts returns the public names that the Host header of an unauthenticated request may have. Nil allows any name.
	Hosts func() []string
	// Source says why a page must not have a browser make a change by one of Routes. Programs, which send no Origin, are not asked about. Nil: every page may.
	Source func(ctx *fasthttp.RequestCtx) error
	Logger *slog.Logger // nil discards
}

// Server listens from Open on and answers while Run runs.
type Server struct {
	options  Options
	listener net.Listener
	set      *metrics.Set
	requests map[string]*metrics.Counter
	begun    time.Time
}

// Open listens.
func Open(o Options) (*Server, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Exposition == nil {
		o.Exposition = func(written []byte) []byte { return written }
	}
	l, err := listen(o)
	if err != nil {
		return nil, fmt.Errorf("listen for HTTP: %w", err)
	}
	s := &Server{options: o, listener: l, set: metrics.NewSet(), requests: make(map[string]*metrics.Counter), begun: time.Now()}
	for _, path := range slices.Concat([]string{"/metrics", "/healthz", "/livez", "/status", "other"},
		slices.Sorted(maps.Keys(o.Routes)), slices.Sorted(maps.Keys(o.Handlers))) {
		s.requests[path] = s.set.NewCounter(fmt.Sprintf("sluice_rest_requests_total{path=%q}", path))
	}
	return s, nil
}

func listen(o Options) (net.Listener, error) {
	if o.OpenListener == nil {
		o.OpenListener = func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }
	}
	l, err := o.OpenListener(o.Listen)
	if err == nil && o.TLS != nil {
		l = secureListener{l, o.TLS, o.Revocations}
	}
	return l, err
}

// Addr is where the server listens.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// Run answers until ctx ends, and closes the listener.
func (s *Server) Run(ctx context.Context) error {
	return serveUntil(ctx, newHTTPServer(s.serve), s.listener, s.options.Logger)
}

func newHTTPServer(handler fasthttp.RequestHandler) *fasthttp.Server {
	return &fasthttp.Server{
		Handler: handler, Name: "sluice", Concurrency: connectionsMax, MaxRequestBodySize: requestBytesMax,
		ReadBufferSize: headBytesMax, ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
		CloseOnShutdown: true, Logger: quiet{}, ErrorHandler: rejectMalformed,
	}
}

func serveUntil(ctx context.Context, server *fasthttp.Server, listener net.Listener, logger *slog.Logger) error {
	done := make(chan error, 1)
	go func() { done <- server.Serve(listener) }()
	select {
	case err := <-done:
		return fmt.Errorf("serve HTTP: %w", err)
	case <-ctx.Done():
	}
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if err := server.ShutdownWithContext(end); err != nil {
		logger.Warn("closed HTTP connections at shutdown before their responses were complete", "error", err)
	}
	_ = listener.Close() // Shutdown does not close it if Serve has not begun
	<-done
	return nil
}

// quiet drops what fasthttp logs: clients that break off are not news.
type quiet struct{}

func (quiet) Printf(string, ...any) {}

func (s *Server) serve(ctx *fasthttp.RequestCtx) {
	path := string(ctx.Path())
	if !s.checkHost(ctx, path) {
		s.requests["other"].Inc()
		return
	}
	if path == "/" && s.options.Home != "" {
		ctx.Response.Header.Set("Location", "."+s.options.Home) // relative, because a proxy may add a sub-path
		ctx.SetStatusCode(fasthttp.StatusFound)
		return
	}
	if prefix, h := s.handler(path); h != nil {
		s.requests[prefix].Inc()
		if who, ok := s.options.Guard.identifies(ctx); ok {
			h.Serve(ctx, who)
		}
		return
	}
	if c := s.requests[path]; c != nil {
		c.Inc()
	} else {
		s.requests["other"].Inc()
	}
	if !s.options.Guard.admits(ctx, path) {
		return
	}
	if route, ok := s.options.Routes[path]; ok {
		s.route(ctx, route)
		return
	}
	if !ctx.IsGet() && !ctx.IsHead() {
		ctx.Response.Header.Set("Allow", "GET, HEAD")
		fail(ctx, fasthttp.StatusMethodNotAllowed, "method not allowed: use GET", "")
		return
	}
	if s.options.Profiles && strings.HasPrefix(path, profilesPath) {
		pprofhandler.PprofHandler(ctx)
		return
	}
	switch path {
	case "/metrics":
		s.metrics(ctx)
	case "/healthz":
		s.health(ctx)
	case "/livez": // for liveness probes: a restart does not fix what fails /healthz
		ctx.SetContentType("text/plain; charset=utf-8")
		ctx.SetBodyString("ok\n")
	case "/status":
		s.status(ctx)
	default:
		fail(ctx, fasthttp.StatusNotFound, "path not found", "try /metrics, /healthz or /status")
	}
}

// handler returns who serves a path with others below one prefix, if anybody does.
func (s *Server) handler(path string) (prefix string, h Handler) {
	for prefix, h := range s.options.Handlers {
		if strings.HasPrefix(path, prefix) {
			return prefix, h
		}
	}
	return "", nil
}

func (s *Server) metrics(ctx *fasthttp.RequestCtx) {
	var written bytes.Buffer
	for _, name := range s.names() {
		s.options.Components[name].WritePrometheus(&written)
	}
	s.set.WritePrometheus(&written)
	metrics.WriteProcessMetrics(&written)
	ctx.SetContentType("text/plain; version=0.0.4; charset=utf-8")
	ctx.SetBody(s.options.Exposition(written.Bytes()))
}

func (s *Server) health(ctx *fasthttp.RequestCtx) {
	if s.options.Health != nil {
		if err := s.options.Health(); err != nil {
			fail(ctx, fasthttp.StatusServiceUnavailable, err.Error(), "see /status")
			return
		}
	}
	ctx.SetContentType("text/plain; charset=utf-8")
	ctx.SetBodyString("ok\n")
}

// status writes {"<component>": {...}, "process": {...}}; ?component=a,b chooses.
func (s *Server) status(ctx *fasthttp.RequestCtx) {
	out := make(map[string]any)
	wanted := string(ctx.QueryArgs().Peek("component"))
	for _, name := range s.names() {
		if wanted == "" || slices.Contains(strings.Split(wanted, ","), name) {
			out[name] = s.options.Components[name].Status()
		}
	}
	out["process"] = map[string]any{"version": s.options.Version, "uptimeSeconds": int64(time.Since(s.begun).Seconds())}
	writeJSON(ctx, "status", out)
}

func (s *Server) names() []string { return slices.Sorted(maps.Keys(s.options.Components)) }

func fail(ctx *fasthttp.RequestCtx, code int, message, hint string) {
	ctx.SetStatusCode(code)
	ctx.SetContentType("application/json")
	ctx.SetBody(failure(message, hint))
}

// failure is the body of an answer that says no.
func failure(message, hint string) []byte {
	body := map[string]string{"error": message}
	if hint != "" {
		body["hint"] = hint
	}
	text, err := json.Marshal(body)
	if err != nil {
		panic("BUG: encode an error response as JSON: " + err.Error())
	}
	return append(text, '\n')
}
