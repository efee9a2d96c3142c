package api

import (
	"context"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"
)

// Route is one operation. [Get] and [Change] make it.
type Route struct {
	Method string
	Path   string // below Prefix, with {names} of values in it
	// Summary is a phrase that says what the operation does.
	Summary    string
	Parameters []Parameter

	body, answer reflect.Type // body is nil for an operation that takes none
	run          func(ctx context.Context, c *Call) (any, error)
}

// Parameter is one of the query of a URL.
type Parameter struct {
	Name, Text string
	Default    any // a string, an int or a bool, which is also its type
	Most       int // of a number; it is at least 0
	Words      []string
	Seconds    bool // the number may also be written as a duration, such as 5s
}

// Get is a route that shows something.
func Get[A any](path, summary string, do func(context.Context, *Call) (A, error), parameters ...Parameter) Route {
	return Route{
		Method: http.MethodGet, Path: path, Summary: summary, Parameters: parameters, answer: reflect.TypeFor[A](),
		run: func(ctx context.Context, c *Call) (any, error) { return do(ctx, c) },
	}
}

// Change is a route that changes something, with a body in JSON; struct{} for none.
func Change[B, A any](method, path, summary string, do func(context.Context, *Call, *B) (A, error)) Route {
	r := Route{Method: method, Path: path, Summary: summary, answer: reflect.TypeFor[A](), body: reflect.TypeFor[B]()}
	if r.body.Kind() == reflect.Struct && r.body.NumField() == 0 {
		r.body = nil
	}
	r.run = func(ctx context.Context, c *Call) (any, error) {
		body := new(B)
		if err := decode(c.body, body); err != nil {
			return nil, err
		}
		return do(ctx, c, body)
	}
	return r
}

// Paged are the parameters of routes that use [Page]. Appending to them makes a new list.
var Paged = slices.Clip([]Parameter{
	{Name: "search", Text: "match names that contain this text, ignoring case", Default: ""},
	{Name: "skip", Text: "number of entries to skip", Default: 0, Most: 1 << 30},
	{Name: "limit", Text: "maximum number of entries", Default: 100, Most: 1000},
})

// parse checks the query of a URL against the route's parameters.
func (r *Route) parse(query *fasthttp.Args) (map[string]any, error) {
	values := make(map[string]any, len(r.Parameters))
	for _, p := range r.Parameters {
		values[p.Name] = p.Default
	}
	var failed error
	for key, value := range query.All() {
		name := string(key)
		i := slices.IndexFunc(r.Parameters, func(p Parameter) bool { return p.Name == name })
		if i < 0 {
			failed = Refuse(http.StatusBadRequest, "unknown parameter %q", name).Hinted("see " + Prefix + documentPath)
			continue
		}
		v, err := r.Parameters[i].parse(string(value))
		if err != nil {
			failed = err
		}
		values[name] = v
	}
	return values, failed
}

func (p *Parameter) parse(text string) (any, error) {
	switch p.Default.(type) {
	case int:
		n, err := strconv.Atoi(text)
		if d, bad := time.ParseDuration(text); p.Seconds && bad == nil && d%time.Second == 0 {
			n, err = int(d/time.Second), nil
		}
		if err != nil || n < 0 || n > p.Most {
			return nil, Refuse(http.StatusBadRequest, "invalid %s %q: use a number from 0 to %d", p.Name, text, p.Most)
		}
		return n, nil
	case bool:
		b, err := strconv.ParseBool(text)
		if err != nil {
			return nil, Refuse(http.StatusBadRequest, "invalid %s %q: use true or false", p.Name, text)
		}
		return b, nil
	}
	if len(p.Words) > 0 && !slices.Contains(p.Words, text) {
		return nil, Refuse(http.StatusBadRequest, "invalid %s %q: use one of %q", p.Name, text, p.Words)
	}
	return text, nil
}
