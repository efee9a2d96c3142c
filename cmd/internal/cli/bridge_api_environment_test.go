package cli_test

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
)

func TestBridgeFromTheEnvironment(t *testing.T) {
	serve := func(name string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = fmt.Fprintf(w, "%q", name+" "+r.Header.Get("Authorization"))
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SLUICE_BRIDGE", serve("usual"))
	t.Setenv("SLUICE_BRIDGE_TOKEN_FILE", token)
	for want, args := range map[string][]string{"usual Bearer secret": {}, "other ": {"--bridge", serve("other")}} {
		var bridge cli.Bridge
		var got string
		c := &cobra.Command{RunE: func(c *cobra.Command, _ []string) error { return bridge.Get(c, "x", nil, &got) }}
		bridge.AddFlags(c)
		c.SetArgs(args)
		if err := c.Execute(); err != nil || got != want {
			t.Errorf("%v: got %q (%v), want %q", args, got, err, want)
		}
	}
}

func TestBridgeFromTheProfile(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `"pilot"`)
	}))
	t.Cleanup(s.Close)
	dir := t.TempDir()
	profile := fmt.Sprintf("current: a\nprofiles: {a: {bootstrap: ['127.0.0.1:1'], bridge: %q, tls: {ca: ca.pem}}}",
		s.URL)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	if err := errors.Join(os.WriteFile(dir+"/profiles.yaml", []byte(profile), 0o600),
		os.WriteFile(dir+"/ca.pem", ca, 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SLUICE_PROFILES", dir+"/profiles.yaml")
	var bridge cli.Bridge
	var got string
	c := &cobra.Command{RunE: func(c *cobra.Command, _ []string) error { return bridge.Get(c, "x", nil, &got) }}
	bridge.AddFlags(c)
	c.SetArgs([]string{})
	if err := c.Execute(); err != nil || got != "pilot" {
		t.Errorf("got %q, %v", got, err)
	}
}
