// Package confluent serves the schema registry with Confluent's REST API.
//
// It only translates between HTTP and package registry. Every error, also for an unknown path, is a JSON object with
// error_code and message, because clients read them. Data contracts (metadata and rule sets) and schema contexts are
// rejected.
package confluent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/valyala/fasthttp"
	"golang.org/x/sync/semaphore"

	"sluice/core/rest"
	"sluice/core/schema"
	"sluice/core/schema/registry"
)

const (
	// bodyBytesMax holds the largest schema with the escapes of JSON, and its references.
	bodyBytesMax = 4 << 20
	// bodiesBytesMax limits the bodies of all running requests together.
	bodiesBytesMax = 64 << 20
	requestTimeout = 30 * time.Second
)

// API implements rest.ServiceHandler and rest.Component.
type API struct {
	registry  *registry.Registry
	principal func(rest.Caller) (string, error)
	routes    []route
	bodies    *semaphore.Weighted
	metrics   *metrics.Set
	seconds   *metrics.PrometheusHistogram
}

// New returns the API. principal returns a caller's principal, or an error whose method Status gives the HTTP status.
func New(r *registry.Registry, clusterID func() string, principal func(rest.Caller) (string, error)) *API {
	set := metrics.NewSet()
	return &API{
		registry: r, principal: principal, routes: routes(clusterID), bodies: semaphore.NewWeighted(bodiesBytesMax),
		metrics: set, seconds: set.NewPrometheusHistogram("sluice_schema_request_seconds"),
	}
}

// WritePrometheus implements rest.Component.
func (a *API) WritePrometheus(w io.Writer) { a.metrics.WritePrometheus(w) }

// Status implements rest.Component.
func (a *API) Status() any { return map[string]bool{"enabled": true} }

// Serve implements rest.Handler.
func (a *API) Serve(ctx *fasthttp.RequestCtx, who rest.Caller) {
	defer a.seconds.UpdateDuration(time.Now())
	out, err := a.serve(ctx, who)
	if err == nil {
		a.respond(ctx, http.StatusOK, out)
		return
	}
	if rejected, ok := errors.AsType[*schema.Error](err); ok {
		a.respond(ctx, rejected.Status(), rejected)
		return
	}
	var own interface{ Status() int }
	if errors.As(err, &own) {
		a.Fail(ctx, own.Status(), err.Error())
		return
	}
	a.Fail(ctx, http.StatusInternalServerError, err.Error())
}

// Fail implements rest.ServiceHandler.
func (a *API) Fail(ctx *fasthttp.RequestCtx, status int, message string) {
	code := status
	if status == http.StatusUnauthorized {
		code = 40101
	}
	a.respond(ctx, status, &schema.Error{Code: code, Message: message})
}

func (a *API) respond(ctx *fasthttp.RequestCtx, status int, out any) {
	a.metrics.GetOrCreateCounter(fmt.Sprintf(`sluice_schema_requests_total{status="%d"}`, status)).Inc()
	mediaType, _ := negotiate(string(ctx.Request.Header.Peek("Accept")))
	ctx.SetStatusCode(status)
	ctx.SetContentType(mediaType)
	ctx.Response.Header.Set("X-Content-Type-Options", "nosniff")
	if text, ok := out.(rawText); ok {
		ctx.SetBodyString(string(text))
		return
	}
	body, err := json.Marshal(out)
	if err != nil {
		panic("BUG: encode a response of the schema registry: " + err.Error())
	}
	ctx.SetBody(body)
}

// rawText is a response that is sent as it is.
type rawText string

func httpError(status int) error {
	return schema.Errorf(status, "HTTP %d %s", status, http.StatusText(status))
}

func (a *API) serve(ctx *fasthttp.RequestCtx, who rest.Caller) (any, error) {
	principal, err := a.principal(who)
	if err != nil {
		return nil, err
	}
	work, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	r := &request{
		ctx: work, registry: a.registry, who: registry.Caller{Principal: principal, Host: who.Host}, http: ctx,
	}
	handle, err := a.route(r)
	if err != nil {
		return nil, err
	}
	if _, ok := negotiate(string(ctx.Request.Header.Peek("Accept"))); !ok {
		return nil, httpError(http.StatusNotAcceptable)
	}
	if !ctx.IsGet() && !ctx.IsHead() && len(ctx.Request.Header.Peek("Origin")) > 0 {
		return nil, schema.Errorf(schema.Forbidden,
			"This API is read-only for browsers (requests with an Origin header). "+
				"To change the schema registry, use the Sluice web console or a non-browser client.")
	}
	if ctx.IsPost() || ctx.IsPut() {
		size := int64(ctx.Request.Header.ContentLength())
		if size < 0 || size > bodyBytesMax {
			size = bodyBytesMax
		}
		if a.bodies.Acquire(work, size) != nil {
			return nil, schema.Errorf(schema.Unavailable, "Too many large requests are running. Try again.")
		}
		defer a.bodies.Release(size)
	}
	return handle(r)
}

// route finds the handler of a request, and fills in the values in its path. It splits the path before it unescapes
// it, because a subject may contain a slash.
func (a *API) route(r *request) (handler, error) {
	method := string(r.http.Method())
	if method == http.MethodHead {
		method = http.MethodGet
	}
	segments := strings.Split(strings.Trim(string(r.http.URI().PathOriginal()), "/"), "/")
	status := http.StatusNotFound
	for _, route := range a.routes {
		pattern := strings.Split(route.path, "/")
		if !slices.EqualFunc(pattern, segments, func(want, have string) bool {
			return want == have || strings.HasPrefix(want, "{") && have != ""
		}) {
			continue
		}
		if status = http.StatusMethodNotAllowed; route.method != method {
			continue
		}
		r.path = map[string]string{}
		for i, name := range pattern {
			value, err := url.PathUnescape(segments[i])
			if err != nil {
				return nil, httpError(http.StatusBadRequest)
			}
			r.path[name] = value
		}
		return route.handle, nil
	}
	return nil, httpError(status)
}
