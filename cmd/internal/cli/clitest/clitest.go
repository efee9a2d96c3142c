// Package clitest runs one command group in a test, with temporary files and a stub of an HTTP API or of Kafka.
// It starts no node, and applies no connection profile.
package clitest

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"golang.org/x/text/encoding/unicode"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
)

// Run executes a command line, whose arguments contain no spaces, and checks its exit code. It returns all that a user
// would see: both streams, the error and its hint.
func Run(t testing.TB, c *cobra.Command, line string, wantCode int) string {
	t.Helper()
	var out strings.Builder
	c.PersistentFlags().StringP("output", "o", "text", "") // normally inherited from the root command
	conf.FlagsAsTyped(c)
	c.SilenceUsage = true
	c.SetFlagErrorFunc(cli.FlagError)
	c.SetIn(strings.NewReader(""))
	c.SetOut(&out)
	c.SetErr(&out)
	c.SetArgs(strings.Fields(line))
	err := c.ExecuteContext(t.Context())
	code := 0
	if err != nil {
		out.WriteString(cli.HintOf(err))
		code = 1
	}
	if cli.IsUsage(err) {
		code = 2
	}
	if code != wantCode {
		t.Errorf("%s: exit code %d, want %d:\n%s", line, code, wantCode, &out)
	}
	return out.String()
}

// Contains checks that an output has all of some texts.
func Contains(t testing.TB, out string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("%q is missing from:\n%s", text, out)
		}
	}
}

// Rows checks the rows of a table below its header, and their order. Each row must begin with the wanted cells, which
// are separated by single spaces.
func Rows(t testing.TB, table string, want ...string) {
	t.Helper()
	rows := strings.Split(strings.TrimSpace(table), "\n")[1:]
	beginsWith := func(row, cells string) bool {
		return strings.HasPrefix(strings.Join(strings.Fields(row), " ")+" ", cells+" ")
	}
	if !slices.EqualFunc(rows, want, beginsWith) {
		t.Errorf("want the rows %q, got:\n%s", want, table)
	}
}

// SameJSON checks that two JSON texts have the same value.
func SameJSON(t testing.TB, got, want string) {
	t.Helper()
	var values [2]any
	for i, text := range []string{want, got} {
		if err := json.Unmarshal([]byte(text), &values[i]); err != nil {
			t.Fatalf("%q: %v", text, err)
		}
	}
	if diff := cmp.Diff(values[0], values[1]); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

// File writes a file in a new temporary directory, and returns its path.
func File(t testing.TB, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Encodings returns a text as different editors and shells save it, by the name of the encoding.
func Encodings(t testing.TB, text string) map[string]string {
	t.Helper()
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(windows)
	if err != nil {
		t.Fatal(err)
	}
	return map[string]string{"LF": text, "CRLF": windows, "BOM": "\ufeff" + windows, "UTF-16": utf16}
}

// Server is a stub of a JSON API. It records the requests other than GET.
type Server struct {
	URL string

	mu     sync.Mutex
	writes []string
	bodies map[string]string
}

// Serve starts a server for the duration of a test. respond returns a status and a body.
func Serve(t testing.TB, respond func(r *http.Request, body string) (int, string)) *Server {
	s := &Server{bodies: map[string]string{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if r.Method != http.MethodGet {
			request := r.Method + " " + strings.TrimPrefix(r.URL.EscapedPath(), "/api/v1")
			s.writes = append(s.writes, request)
			s.bodies[request] = string(body)
		}
		status, response := respond(r, string(body))
		w.WriteHeader(status)
		_, _ = io.WriteString(w, response) // the command reports a lost response
	}))
	t.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// ExpectWrites checks the recorded requests and their order. Each is "METHOD PATH", without the prefix /api/v1.
func (s *Server) ExpectWrites(t testing.TB, want ...string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.writes, want) {
		t.Errorf("got the requests %q, want %q", s.writes, want)
	}
}

// Body returns the last body of a recorded request.
func (s *Server) Body(request string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bodies[request]
}
