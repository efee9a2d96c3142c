package cli_test

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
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

func TestBridgeLoginFromTheProfile(t *testing.T) {
	serve := func(name string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			login := r.Header.Get("Authorization")
			if user, password, isBasic := r.BasicAuth(); isBasic {
				login = user + ":" + password
			}
			_, _ = fmt.Fprintf(w, "%q", name+" "+login)
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	dir, other := t.TempDir(), serve("other")
	profiles := fmt.Sprintf(`{current: a, profiles: {
		a: {bridge: %q, bridgeLogin: {user: ana, passwordFile: one}},
		b: {bridge: %q, bridgeLogin: {tokenFile: two}},
		c: {bootstrap: ["127.0.0.1:1"]}}}`, serve("a"), serve("b"))
	for name, text := range map[string]string{"profiles.yaml": profiles, "one": "1", "two": "2"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("SLUICE_PROFILES", dir+"/profiles.yaml")
	for _, test := range []struct{ args, environment, want string }{
		{"", "", "a ana:1"},
		{"--user ana", "", "a ana:1"},
		{"--token-file " + dir + "/one", "", "a Bearer 1"},
		{"--profile b", "", "b Bearer 2"},
		{"--profile b", other, "b Bearer 2"},
		{"--profile b --user bo --password-file " + dir + "/one", "", "b bo:1"},
		{"--profile b --bridge " + other, "", "other Bearer 2"},
		{"--bridge " + other, "", "other "},
		{"", other, "other "},
		{"--profile c", "", "the profile has no bridge address: add one to it, or specify --bridge"},
		{"--profile d", "", `profile "d" does not exist`},
		{"--user bo", "", "cannot prompt for the password of bo without a terminal: provide it in a file"},
	} {
		t.Setenv("SLUICE_BRIDGE", test.environment)
		var bridge cli.Bridge
		var got string
		c := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
		c.RunE = func(c *cobra.Command, _ []string) error {
			return errors.Join(cli.ApplyProfile(c), bridge.Get(c, "x", nil, &got))
		}
		bridge.AddFlags(c)
		c.SetIn(strings.NewReader(""))
		c.SetArgs(append([]string{}, strings.Fields(test.args)...))
		if err := c.Execute(); err != nil {
			got = err.Error()
		}
		if got != test.want {
			t.Errorf("%q with SLUICE_BRIDGE=%s: got %q, want %q", test.args, test.environment, got, test.want)
		}
	}
}
