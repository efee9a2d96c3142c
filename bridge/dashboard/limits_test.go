package dashboard

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/valyala/fasthttp"
)

func withRoutes(routes map[string]Route) *Dashboard {
	return newDashboard(Options{Logger: slog.New(slog.DiscardHandler), Routes: routes})
}

func TestAPanicEndsOnlyItsRequest(t *testing.T) {
	d := withRoutes(map[string]Route{"GET /bug": func(context.Context, *Request) (any, error) { panic("BUG: test") }})
	for range runningMax + 1 { // each gives its slot back
		if code, body, _ := request(t, d, "GET /bug"); code != 500 || !strings.Contains(body, "internal error") {
			t.Fatalf("got %d %s", code, body)
		}
	}
}

func TestAFloodedRouteDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := withRoutes(map[string]Route{"GET /slow": func(context.Context, *Request) (any, error) { return nil, nil }})
		for range runningMax {
			d.table["GET /slow"].slots <- struct{}{}
		}
		if code, body, _ := request(t, d, "GET /api/v1/zones"); code != 200 {
			t.Errorf("another route: %d %s", code, body)
		}
		code, body, response := request(t, d, "GET /slow")
		if code != 429 || !strings.Contains(body, "limit of 8 requests") || response.Header.Peek("Retry-After") == nil {
			t.Errorf("got %d %s", code, body)
		}
	})
}

func TestUnreadResponsesAreLimited(t *testing.T) {
	large := func(context.Context, *Request) (any, error) { return strings.Repeat("a", largeBytes), nil }
	d := withRoutes(map[string]Route{"GET /large": large})
	d.unsent.Store(unsentBytesMax)
	var unread fasthttp.RequestCtx
	unread.Init(&fasthttp.Request{}, nil, nil)
	unread.Request.SetRequestURI("/large")
	d.handle(&unread)
	if code, body, _ := request(t, d, "GET /large"); code != 429 || !strings.Contains(body, "256 MiB") {
		t.Errorf("beyond the limit: %d %.100s", code, body)
	}
	unread.Response.Reset()
	if code, body, _ := request(t, d, "GET /large"); code != 200 || len(body) < largeBytes {
		t.Errorf("after the slow client has gone: %d %.100s", code, body)
	}
}
