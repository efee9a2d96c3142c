package api

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/goleak"

	"sluice/core/rest"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
}

type shown struct {
	Name string `json:"name"`
}

type order struct {
	N int `json:"n"`
}

// serve serves an API until the test ends, and returns its address.
func serve(t *testing.T) string {
	t.Helper()
	routes := []Route{
		Get("things/{name}", "Show", func(_ context.Context, c *Call) (shown, error) { return shown{c.Path("name")}, nil }),
		Get("things", "List", func(_ context.Context, c *Call) ([]string, error) {
			part, _ := Page(c, []string{"one", "Two", "three"}, func(s string) string { return s })
			return part, nil
		}, Paged...),
		Change("POST", "things", "Order", func(_ context.Context, _ *Call, b *order) (order, error) { return *b, nil }),
		Change("DELETE", "things/{name}", "Delete", func(context.Context, *Call, *struct{}) (shown, error) {
			return shown{}, errors.Join(errors.New("delete it"), kerr.NonEmptyGroup)
		}),
	}
	a := New(Options{Routes: routes})
	older := map[string]rest.Route{"/older": {Post: func(context.Context, []byte) (any, error) { return nil, nil }}}
	s, err := rest.Open(rest.Options{Listen: "127.0.0.1:0", Handlers: map[string]rest.Handler{Prefix: a}, Routes: older, Source: a.CheckSource})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		http.DefaultClient.CloseIdleConnections()
	})
	return "http://" + s.Addr().String()
}

// ask sends a request; headers are name, value, ….
func ask(t *testing.T, method, url, body string, headers ...string) (int, string) {
	t.Helper()
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
		if headers[i] == "Host" {
			req.Host = headers[i+1]
		}
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, strings.Join(strings.Fields(string(text)), " ")
}

func TestRequests(t *testing.T) {
	url := serve(t) + "/api/v1/things"
	for _, c := range []struct {
		method, path, body string
		code               int
		want               string
	}{
		{"GET", "/a%2Fb%20%3Cc%3E", "", 200, `{ "name": "a/b \u003cc\u003e" }`},
		{"GET", "", "", 200, `[ "one", "Two", "three" ]`},
		{"GET", "?search=T&skip=1", "", 200, `[ "three" ]`},
		{"GET", "?limit=1", "", 200, `[ "one" ]`},
		{"GET", "?limit=-1", "", 400, "use a number from 0 to 1000"},
		{"GET", "?nix=1", "", 400, "unknown parameter"},
		{"GET", "/a/b", "", 404, "openapi.json lists the routes"},
		{"PUT", "", "", 405, "method not allowed: use GET, POST"},
		{"POST", "", `{"n": 3}`, 200, `{ "n": 3 }`},
		{"POST", "", `{"m": 3}`, 400, "unknown field"},
		{"POST", "", `{"n": 3} {}`, 400, "more than one value"},
		{"DELETE", "/x", "", 409, `"code": "NON_EMPTY_GROUP"`},
	} {
		if code, text := ask(t, c.method, url+c.path, c.body, "Content-Type", "application/json"); code != c.code || !strings.Contains(text, c.want) {
			t.Errorf("%s %s: %d %s", c.method, c.path, code, text)
		}
	}
}

func TestSecondsMayBeADuration(t *testing.T) {
	p := Parameter{Name: "wait", Default: 0, Most: 30, Seconds: true}
	for text, want := range map[string]any{"5": 5, "5s": 5, "0.5m": 30, "1m": nil, "-5s": nil, "500ms": nil} {
		if got, err := p.parse(text); got != want || (err != nil) != (want == nil) {
			t.Errorf("%s: got %v, %v, want %v", text, got, err, want)
		}
	}
}

// TestForeignPages: what a page of another server can make a browser send changes nothing and shows nothing.
func TestForeignPages(t *testing.T) {
	open := serve(t)
	const kind, json = "Content-Type", "application/json"
	for _, c := range []struct {
		name, base, method string
		headers            []string
		code               int
	}{
		{"a form", open, "POST", []string{kind, "text/plain"}, 415},
		{"a page elsewhere", open, "POST", []string{kind, json, "Origin", "https://evil.example"}, 403},
		{"a page without an origin", open, "POST", []string{kind, json, "Origin", "null"}, 403},
		{"our page", open, "POST", []string{kind, json, "Origin", open}, 200},
		{"our page behind a proxy", open, "POST", []string{kind, json, "Origin", "https://city.example", "Sec-Fetch-Site", "same-origin"}, 200},
	} {
		if code, text := ask(t, c.method, c.base+"/api/v1/things", "", c.headers...); code != c.code {
			t.Errorf("%s: %d %s", c.name, code, text)
		}
	}
}

// TestForeignPagesAtOlderRoutes: scripts go on using any name of a node there, and browsers do not.
func TestForeignPagesAtOlderRoutes(t *testing.T) {
	open := serve(t)
	for _, c := range []struct {
		name, host, origin string
		code               int
	}{
		{"a script", "core.elsewhere.example:9644", "", 200}, {"our page", "core.city.example:9644", "http://core.city.example:9644", 200},
		{"a page elsewhere", "core.city.example:9644", "https://evil.example", 403},
	} {
		headers := []string{"Content-Type", "application/json", "Host", c.host}
		if c.origin != "" {
			headers = append(headers, "Origin", c.origin)
		}
		if code, text := ask(t, "POST", open+"/older", "{}", headers...); code != c.code {
			t.Errorf("%s: %d %s", c.name, code, text)
		}
	}
}

func TestDescription(t *testing.T) {
	code, text := ask(t, "GET", serve(t)+"/api/v1/openapi.json", "")
	var got struct {
		OpenAPI string
		Paths   map[string]map[string]struct {
			OperationID string
			RequestBody any
		}
	}
	if err := json.Unmarshal([]byte(text), &got); err != nil || code != 200 || got.OpenAPI != "3.1.0" {
		t.Fatalf("%d, %v: %s", code, err, text)
	}
	if things := got.Paths["/things"]; things["get"].OperationID != "getThings" || things["post"].RequestBody == nil || got.Paths["/things/{name}"]["delete"].RequestBody != nil {
		t.Errorf("described are %+v", got.Paths)
	}
}
