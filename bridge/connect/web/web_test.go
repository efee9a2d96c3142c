package web

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
)

func TestWrite(t *testing.T) {
	var bodies, tokens []string
	status := 200
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies, tokens = append(bodies, string(body)), append(tokens, r.Header.Get("Authorization"))
		w.WriteHeader(status)
	}))
	defer s.Close()
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("s3cret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	sink, err := New(Options{URL: s.URL + "/in?key=hidden", TokenFile: token})
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	var rows []connect.Row
	for i, value := range []string{`{"a":1}`, "text \"quoted\"", "\xff\x00", strings.Repeat("x", bodyBytesMax)} {
		r := &kgo.Record{Topic: "t", Offset: int64(i), Key: []byte("k"), Value: []byte(value), Timestamp: time.Unix(0, 0)}
		v, err := sink.Convert(r)
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, connect.Row{Record: r, Value: v})
	}
	if err := sink.Write(t.Context(), rows); err != nil {
		t.Fatal(err)
	}
	want := `[{"topic":"t","partition":0,"offset":0,"time":"1970-01-01T00:00:00Z","key":"k","value":{"a":1}},` +
		`{"topic":"t","partition":0,"offset":1,"time":"1970-01-01T00:00:00Z","key":"k","value":"text \"quoted\""},` +
		`{"topic":"t","partition":0,"offset":2,"time":"1970-01-01T00:00:00Z","key":"k","value":null,"value_base64":"/wA="}]`
	if len(bodies) != 2 || bodies[0] != want || !json.Valid([]byte(bodies[1])) || tokens[0] != "Bearer s3cret" {
		t.Errorf("%d requests, the first with %q:\n%s", len(bodies), tokens[0], bodies[0])
	}
	for code, final := range map[int]bool{400: true, 413: true, 401: false, 404: false, 500: false, 302: false} {
		status = code
		err := sink.Write(t.Context(), rows[:1])
		if _, refused := errors.AsType[connect.Refusal](err); err == nil || refused != final {
			t.Errorf("%d: %v", code, err)
		}
	}
	s.Close()
	if err := sink.Write(t.Context(), rows[:1]); err == nil || strings.Contains(err.Error(), "hidden") {
		t.Errorf("a service that is gone: %v", err)
	}
}

func TestErrorsOmitTheKeyInThePath(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "Cannot POST "+r.RequestURI, http.StatusNotFound)
	}))
	defer s.Close()
	sink, err := New(Options{URL: s.URL + "/ingest/hidden"})
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	err = sink.Write(t.Context(), []connect.Row{{Value: []byte("1")}})
	if err == nil || !strings.Contains(err.Error(), "Cannot POST /<redacted>") {
		t.Error(err)
	}
}

func TestURL(t *testing.T) {
	for _, url := range []string{"", "example.org/in", "ftp://example.org", "http://"} {
		if _, err := New(Options{URL: url}); err == nil {
			t.Errorf("%q is taken", url)
		}
	}
}

// The sink learns the body limit from a request with several records, and reports the delay that the service requests.
func TestLimits(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); len(body) > 1000 {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			return
		}
		w.Header().Set("Retry-After", "2")
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer s.Close()
	sink, err := New(Options{URL: s.URL})
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	rows := slices.Repeat([]connect.Row{{Value: make([]byte, 99)}}, 16)
	for _, c := range []struct {
		rows  []connect.Row
		share int
	}{{[]connect.Row{{Value: make([]byte, 1000)}}, 16}, {rows, 7}} {
		_, refused := errors.AsType[connect.Refusal](sink.Write(t.Context(), c.rows))
		if got := sink.Share(rows); !refused || got != c.share {
			t.Errorf("%d rows: refused %t, then %d fit; want %d", len(c.rows), refused, got, c.share)
		}
	}
	if got, _ := errors.AsType[connect.Throttled](sink.Write(t.Context(), rows[:7])); got.After != 2*time.Second {
		t.Errorf("got %+v", got)
	}
}
