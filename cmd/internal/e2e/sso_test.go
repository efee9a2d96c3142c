//go:build e2e && sso

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
)

const providerVersion = "9.16.1"

// TestSingleSignOn logs in with the npm package oidc-provider. Its host name differs from the dashboard's, so the
// browser applies its rules for cookies between sites.
func TestSingleSignOn(t *testing.T) {
	packages := installFromNPM(t, "oidc-provider", providerVersion)
	startDev(t, t.TempDir(), "--devices", "0")
	issuer := "http://" + strings.Replace(port(9192), "127.0.0.1", "localhost", 1)
	direct, proxied := "http://"+port(9744)+"/", "http://"+port(9292)+"/city/sluice/"
	accounts := writeTemporary(t, "accounts", `{"ana": ["admins"], "carl": ["north"], "eve": []}`)
	launch(t, "is listening", nil, "node", filepath.Join(root(t), "cmd/internal/e2e/testdata/identity-provider.mjs"),
		packages, issuer, accounts, direct, proxied)
	startNginx(t)
	start := func(t *testing.T, url string) *process {
		return startLoginBridge(t, fmt.Sprintf(
			`{administrators: ["group:admins"], oidc: {issuer: %q, url: %q, clientId: sluice, clientSecretFile: %q}}`,
			issuer, url, writeTemporary(t, "secret", "example secret&=\n")))
	}
	for name, url := range map[string]string{"direct": direct, "nginx": proxied} {
		t.Run(name, func(t *testing.T) {
			defer start(t, url).stop(syscall.SIGTERM)
			r := enter(&site{t: t, ctx: lastingBrowser(t, "en", 10*patience)})
			defer r.checkLog()
			r.do(chromedp.Navigate(url + "#/access/people"))
			r.signOn("ana")
			r.press("Grant a role") // on the page at which the login began
			r.fill("Kind of login", "Single sign-on group")
			r.fill("Name", "north")
			r.press("Edit as text") // the picker offers only places that have devices
			r.fill("Devices", "place=north")
			r.submit("Save")
			r.signOut()
			r.signOn("carl")
			r.arrives("carl@example.org")
			r.until("document.querySelector('#state:not([data-state=connecting], [data-state=lost])') !== null")
			if got := evaluate[string](r, "fetch('api/v1/session').then((r) => r.text())"); !strings.Contains(got,
				`"rights":{"view":"some"},"scope":["place=north"]`) {
				t.Errorf("the session is %s", got)
			}
			r.signOut()
			r.signOn("eve")
			r.arrives("You have no role")
		})
	}
	t.Run("lifetime", func(t *testing.T) {
		bridge, r := start(t, proxied), enter(&site{t: t, ctx: lastingBrowser(t, "en", 10*patience)})
		r.do(chromedp.Navigate(proxied))
		r.signOn("carl")
		r.arrives("carl@example.org")
		evaluate[bool](r, "(localStorage.sso = 1, window.earlier = true)") // as if the login were long ago
		bridge.stop(syscall.SIGTERM)
		defer start(t, proxied).stop(syscall.SIGTERM)
		r.eventually("!window.earlier && document.body.innerText.includes('carl@example.org')")
		if err := os.WriteFile(accounts, []byte("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
		r.eventually("!document.body.innerText.includes('carl@example.org')")
	})
	t.Run("console", func(t *testing.T) {
		r := enter(&site{t: t, ctx: browser(t, "en")})
		r.do(chromedp.Navigate("http://" + port(9292) + "/city/core/"))
		r.until("location.pathname === '/city/core/console/' && document.querySelector('#main td a') !== null")
	})
}

// startNginx has the manual's configuration for the dashboard, and one for the console.
func startNginx(t *testing.T) {
	dir, temporary := t.TempDir(), ""
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		temporary += fmt.Sprintf("%s_temp_path %s;", kind, filepath.Join(dir, kind))
	}
	config := fmt.Sprintf(`daemon off; master_process off; pid %s/pid; error_log stderr notice; events {}
		http { access_log off; %s server { listen %s;
			location /city/sluice/ { proxy_pass http://%s/; proxy_set_header Host $http_host; }
			location /city/core/ { proxy_pass http://%s/; proxy_redirect off; } } }`,
		dir, temporary, port(9292), port(9744), port(9644))
	launch(t, "nginx/", nil, "/usr/sbin/nginx", "-e", "stderr", "-c", writeTemporary(t, "nginx.conf", config))
}

func (r *room) signOn(account string) {
	r.t.Helper()
	r.press("Log in with single sign-on")
	r.arrives("Sign in")
	r.fill("Account", account)
	r.press("Sign in")
	r.eventually("document.querySelector('main') !== null")
}

func (r *room) signOut() {
	r.t.Helper()
	r.press("Log out")
	r.arrives("Sign out")
	r.press("Sign out")
	r.arrives("Log in with single sign-on")
}
