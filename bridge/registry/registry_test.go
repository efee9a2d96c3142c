package registry

import (
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bridge/client"
	"sluice/bridge/health"
	"sluice/core/payload"
	"sluice/core/payload/framed"
	"sluice/core/serde"
)

func answering(t *testing.T, status int, body string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, body, status)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func fetch(t *testing.T, c Config, s client.SASL) error {
	t.Helper()
	registry, err := c.Open(client.TLS{}, s, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, err = framed.New(registry).Schema(t.Context(), serde.ID{Number: 1})
	return err
}

const schemaBody = `{"schema": "\"int\""}`

// Only the registry's own verdict on a schema makes a record undecodable.
func TestAnswers(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
		want   error
	}{
		{200, schemaBody, nil},
		{404, `{"error_code": 40403}`, framed.ErrNotFound},
		{403, `{"error_code": 40301}`, framed.ErrDenied},
		{404, `{"error_code": 404}`, payload.ErrSchemaUnavailable},
		{404, "not found", payload.ErrSchemaUnavailable},
		{403, "the proxy says no", payload.ErrSchemaUnavailable},
		{401, `{"error_code": 40101}`, payload.ErrSchemaUnavailable},
		{503, `{"error_code": 50301}`, payload.ErrSchemaUnavailable},
		{200, "{}", payload.ErrSchemaUnavailable},
		{200, "<html>", payload.ErrSchemaUnavailable},
	} {
		err := fetch(t, Config{URLs: []string{answering(t, c.status, c.body)}}, client.SASL{})
		if !errors.Is(err, c.want) || health.Denied(err) != (c.status == 401) {
			t.Errorf("%d %s: %v", c.status, c.body, err)
		}
	}
	urls := []string{answering(t, 503, `{"error_code": 50301}`), answering(t, 200, schemaBody) + "/"}
	if err := fetch(t, Config{URLs: urls}, client.SASL{}); err != nil {
		t.Errorf("with a second server: %v", err)
	}
}

func TestCredentials(t *testing.T) {
	seen := make(chan string, 1)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen <- r.Header.Get("Authorization")
		_, _ = fmt.Fprint(w, schemaBody)
	}))
	defer server.Close()
	ca, password := filepath.Join(t.TempDir(), "ca.pem"), filepath.Join(t.TempDir(), "password")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := errors.Join(os.WriteFile(ca, certificate, 0o600), os.WriteFile(password, []byte("q\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	shared := Config{URLs: []string{server.URL}, CA: ca}
	own := Config{URLs: shared.URLs, CA: ca, User: "v", PasswordFile: password}
	scram := client.SASL{Mechanism: "SCRAM-SHA-256", User: "u", Password: "p"}
	for _, c := range []struct {
		config Config
		sasl   client.SASL
		want   string
	}{
		{shared, client.SASL{}, ""}, {shared, scram, "Basic dTpw"}, {own, scram, "Basic djpx"},
		{shared, client.SASL{Mechanism: "OAUTHBEARER", Token: "t"}, "Bearer t"},
	} {
		if err := fetch(t, c.config, c.sasl); err != nil {
			t.Fatal(err)
		}
		if got := <-seen; got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestValidate(t *testing.T) {
	for _, c := range []Config{
		{URLs: []string{"core-1:8081"}}, {URLs: []string{"http://u:secret@core-1"}}, {CA: "ca.pem"},
		{URLs: []string{"http://core-1"}, User: "u"},
	} {
		if c.Validate() == nil {
			t.Errorf("%+v is valid", c)
		}
	}
}

func TestADeniedSchemaIsLoggedOnce(t *testing.T) {
	c := Config{URLs: []string{answering(t, 403, `{"error_code": 40301, "message": "User:bridge is denied"}`)}}
	registry, err := c.Open(client.TLS{}, client.SASL{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	decoder := framed.Of(registry.Attach(nil, slog.New(slog.NewTextHandler(&log, nil))))
	for range 2 {
		if _, err := decoder.Schema(t.Context(), serde.ID{Number: 7}); !errors.Is(err, framed.ErrDenied) {
			t.Error(err)
		}
	}
	if got := log.String(); strings.Count(got, "schema=7") != 1 || !strings.Contains(got, "User:bridge is denied") {
		t.Error(got)
	}
}
