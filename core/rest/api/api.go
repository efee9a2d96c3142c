// Package api serves operations on a cluster as JSON, from a table of routes that is also described as OpenAPI.
//
// What an operation does to topics, groups and the like it does as a Kafka client that acts for the caller ([Call.Client]), so that rights, quotas and the audit log hold as
// for every other client. Lists come in pages, and every answer has a bound. Changes need a header that a foreign web page cannot send.
package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"sluice/core/rest"
)

// Prefix is where the API is served.
const Prefix = "/api/v1/"

const (
	// callsMax bounds the calls under way: each has connections of its own, and may hold some MiB of messages.
	callsMax = 32
	// callTimeout bounds a call, with its turn among the others, so that the server can still write the answer.
	callTimeout = 45 * time.Second
	// documentPath is where the description is served.
	documentPath = "openapi.json"
)

// Options of an API.
type Options struct {
	Routes []Route
	// Dial connects a caller to a node of the cluster by an address that the cluster gives. Seed is the first one.
	Dial func(ctx context.Context, who rest.Caller, addr string) (net.Conn, error)
	Seed string
	// Deprecated: Open and Names are ignored. The server checks the Host header; see [rest.Options].
	Open    func() bool
	Names   func() []string
	Version string
	// Hint says what to do about an error that does not say so itself; "": nothing is known.
	Hint func(error) string
}

// An API is a handler of package rest.
type API struct {
	o        Options
	turns    chan struct{} // one for each call under way
	document func() []byte
}

// New returns an API.
func New(o Options) *API {
	document := sync.OnceValue(func() []byte { return describe(o.Routes, o.Version) })
	return &API{o: o, turns: make(chan struct{}, callsMax), document: document}
}

// Serve implements rest.Handler.
func (a *API) Serve(ctx *fasthttp.RequestCtx, who rest.Caller) {
	ctx.Response.Header.Set("Cache-Control", "no-store")
	ctx.Response.Header.Set("X-Content-Type-Options", "nosniff")
	out, err := a.answer(ctx, who)
	var text []byte
	if err == nil {
		text, err = encode(out)
	}
	if err != nil {
		a.fail(ctx, err)
		return
	}
	ctx.SetContentType("application/json")
	ctx.SetBody(text)
}

func (a *API) answer(ctx *fasthttp.RequestCtx, who rest.Caller) (any, error) {
	if err := a.CheckSource(ctx); err != nil {
		return nil, err
	}
	path, ok := strings.CutPrefix(string(ctx.URI().PathOriginal()), Prefix)
	if !ok {
		return nil, errNoRoute
	}
	method := string(ctx.Method())
	if method == http.MethodHead {
		method = http.MethodGet
	}
	if path == documentPath && method == http.MethodGet {
		return json.RawMessage(a.document()), nil
	}
	route, values, err := a.find(method, path)
	if err != nil {
		return nil, err
	}
	work, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	select {
	case a.turns <- struct{}{}:
		defer func() { <-a.turns }()
	case <-work.Done():
		return nil, Refuse(http.StatusServiceUnavailable, "too many concurrent requests (limit %d); try again", callsMax)
	}
	c := &Call{Who: who, api: a, path: values, body: ctx.PostBody()}
	defer c.close()
	if c.query, err = route.parse(ctx.QueryArgs()); err != nil {
		return nil, err
	}
	return route.run(work, c)
}

var errNoRoute = Refuse(http.StatusNotFound, "no such route").
	Hinted(Prefix + documentPath + " lists the routes")

// find returns the route of a path, with the values in it.
func (a *API) find(method, path string) (*Route, map[string]string, error) {
	var others []string
	for i := range a.o.Routes {
		r := &a.o.Routes[i]
		values, ok := r.match(path)
		switch {
		case !ok:
		case r.Method == method:
			return r, values, nil
		default:
			others = append(others, r.Method)
		}
	}
	if len(others) == 0 {
		return nil, nil, errNoRoute
	}
	return nil, nil, Refuse(http.StatusMethodNotAllowed, "method not allowed: use %s", strings.Join(others, ", "))
}

// encode writes <, > and & as escapes, so that the text is harmless wherever it lands.
func encode(v any) ([]byte, error) {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetIndent("", "  ")
	if err := e.Encode(v); err != nil {
		return nil, fmt.Errorf("encode the response: %w", err)
	}
	return text.Bytes(), nil
}

// match returns the values that a path has where the route's has {names}.
func (r *Route) match(path string) (map[string]string, bool) {
	want, have := strings.Split(r.Path, "/"), strings.Split(path, "/")
	if len(want) != len(have) {
		return nil, false
	}
	values := make(map[string]string)
	for i, part := range want {
		name, ok := strings.CutPrefix(part, "{")
		if !ok {
			if part != have[i] {
				return nil, false
			}
			continue
		}
		value, err := url.PathUnescape(have[i])
		if err != nil || value == "" {
			return nil, false
		}
		values[strings.TrimSuffix(name, "}")] = value
	}
	return values, true
}

// decode reads the body of a change strictly. Without one the zero value is meant.
func decode(body []byte, into any) error {
	if len(bytes.TrimSpace(body)) == 0 {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err := d.Decode(into)
	if err == nil && d.More() {
		err = errors.New("the JSON contains more than one value")
	}
	if err != nil {
		return BodyError(err)
	}
	return nil
}
