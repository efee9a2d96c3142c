package main

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"sluice/cmd/internal/doctor"
	"sluice/core/broker"
	"sluice/core/tlsfile"
)

// TestGuardedPort: once there is a user, the HTTP port is for users, but for what machines look at.
func TestGuardedPort(t *testing.T) {
	core := startCore(t, t.TempDir())
	at := core.address("http")
	t.Setenv("SLUICE_HTTP", strings.TrimPrefix(at, "http://"))
	ok(t, "", "cluster", "status")
	secret := write(t, "secret")
	ok(t, "", "user", "add", "alice", "--password-file", secret)
	for path, want := range map[string]int{"/status": 401, "/cluster": 401, "/nothing": 401, "/metrics": 200, "/healthz": 200, "/readyz": 200} {
		resp, err := http.Get("http://" + strings.TrimPrefix(at, "http://") + path)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if path == "/readyz" && resp.StatusCode == http.StatusServiceUnavailable {
			continue // it is open, and reports a node that is not ready at this moment
		}
		if resp.StatusCode != want {
			t.Errorf("%s is answered %d, not %d", path, resp.StatusCode, want)
		}
	}
	if r := sluice(t, "", "cluster", "status"); r.code != 1 ||
		!strings.Contains(r.err, "requires valid credentials") || !strings.Contains(r.err, "hint: use --sasl-user") {
		t.Errorf("without a login: %d %q", r.code, r.err)
	}
	if r := sluice(t, "", "cluster", "status", "--sasl-user", "alice", "--sasl-password-file",
		write(t, "wrong")); r.code != 1 || !strings.Contains(r.err, "requires valid credentials") {
		t.Errorf("with a wrong password: %d %q", r.code, r.err)
	}
	t.Setenv("SLUICE_SASL_USER", "alice")
	t.Setenv("SLUICE_SASL_PASSWORD_FILE", secret)
	ok(t, "", "cluster", "status")
	ok(t, "", "healthz")

	// alice may look and not touch, as soon as somebody else has that right.
	plain := []string{"--sasl-user", "", "--sasl-password-file", ""}
	ok(t, "", append([]string{"acl", "add", "bob", "--allow", "alter", "--cluster", "--close"}, plain...)...)
	ok(t, "", append([]string{"acl", "add", "alice", "--allow", "describe", "--cluster"}, plain...)...)
	ok(t, "", "cluster", "status")
	if r := sluice(t, "", "cluster", "balance"); r.code != 1 ||
		!strings.Contains(r.err, "User:alice does not have alter permission on the cluster") {
		t.Errorf("changing the cluster without the right: %d %q", r.code, r.err)
	}
}

// TestSecurePort: a cluster that knows certificates alone has a login at its HTTP port, too.
func TestSecurePort(t *testing.T) { simulated(t, testSecurePort) }

func testSecurePort(t *testing.T) {
	dir := certificates(t)
	file := write(t, fmt.Sprintf("tls:\n  http: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[1]s/ca.pem}\n"+
		"login: {principalRules: \"RULE:^CN=([^,]+).*$/$1/, DEFAULT\"}\nacl: {superUsers: [\"User:node\"]}\n", dir))
	core := startCore(t, t.TempDir(), "-c", file)
	if !strings.Contains(core.line, "http https://") {
		t.Errorf("it says %q", core.line)
	}
	t.Setenv("SLUICE_HTTP", core.address("http"))
	ok(t, "", "healthz") // for whoever watches a container, without a certificate
	own := []string{"--tls-ca", dir + "/ca.pem", "--tls-cert", dir + "/node.pem", "--tls-key", dir + "/node.key"}
	ok(t, "", append([]string{"cluster", "status"}, own...)...)
	ok(t, "", append([]string{"cluster", "balance"}, own...)...)
	for want, flags := range map[string][]string{
		"the node's HTTP port requires HTTPS": nil, "requires valid credentials": own[:2],
		"failed to verify certificate": {"--tls"},
	} {
		if r := sluice(t, "", append([]string{"cluster", "status"}, flags...)...); r.code != 1 || !strings.Contains(r.err, want) || !strings.Contains(r.err, "hint: ") {
			t.Errorf("with %v: %d %q", flags, r.code, r.err)
		}
	}
	args := []string{"doctor", "-c", file, "--http", core.address("http"), "--kafka", core.address("kafka")}
	if r := sluice(t, "", append(args, own...)...); !strings.Contains(r.out, "1 of 1 are up") {
		t.Errorf("the doctor says %s%s", r.out, r.err)
	}
	plain := startCore(t, t.TempDir())
	if r := sluice(t, "", append([]string{"cluster", "status", "--http", plain.address("http")},
		own...)...); r.code != 1 || !strings.Contains(r.err, "does not use TLS") {
		t.Errorf("TLS to a plain port: %d %q", r.code, r.err)
	}
}

// TestOpenNodeSaysSo: a node that serves everybody on the network goes on working, and says it in its log, in /status and to the console.
func TestOpenNodeSaysSo(t *testing.T) {
	core := startCore(t, t.TempDir(), "--listeners", "CITY://0.0.0.0:0")
	ok(t, "", "topic", "create", "a")
	const want = "listener CITY at 0.0.0.0:0 accepts unauthenticated clients"
	for _, path := range []string{"/status", "/api/v1/me"} {
		resp, err := http.Get("http://" + core.address("http") + path)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s says %s, %v", path, text, err)
		}
	}
	core.stop()
	if !strings.Contains(core.errs.String(), want) {
		t.Errorf("the log has %s", core.errs)
	}
}

// Where every Kafka listener requires authentication, the HTTP port does too, although the cluster has no users.
func TestHTTPPortFollowsTheListeners(t *testing.T) {
	signer := newSigner(t)
	token, forged := signer.token(t, "alice"), newSigner(t).token(t, "alice")
	keys := "tokens: {keys: " + write(t, string(signer.public)) + ", issuer: me}\n"
	tokens := keys + "login: {protocol: SASL_PLAINTEXT, mechanisms: [OAUTHBEARER]}\n"
	certs := fmt.Sprintf("tls: {kafka: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[1]s/ca.pem}}", certificates(t))
	for name, c := range map[string]struct {
		config               string
		anonymous, withToken int
	}{
		"tokens":               {tokens, 401, 200},
		"certificates":         {certs, 401, 401},
		"passwords":            {keys + "login: {protocol: SASL_PLAINTEXT, mechanisms: [PLAIN]}", 401, 401},
		"one listener is open": {tokens + "listeners: [{name: LOCAL, listen: '127.0.0.1:0'}]", 200, 200},
	} {
		runSimulated(t, name, func(t *testing.T) {
			at := startCore(t, t.TempDir(), "-c", write(t, c.config)).address("http")
			expect := func(path, token string, want int) string {
				t.Helper()
				req, _ := http.NewRequest(http.MethodGet, "http://"+at+path, nil)
				if token != "" {
					req.Header.Set("Authorization", "Bearer "+token)
				}
				resp, err := http.DefaultClient.Do(req)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				body, _ := io.ReadAll(resp.Body)
				if resp.StatusCode != want {
					t.Errorf("%s with token %q: status %d, want %d", path, token, resp.StatusCode, want)
				}
				return string(body)
			}
			for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
				expect(path, "", 200)
			}
			for _, path := range []string{"/status", "/cluster", "/api/v1/topics"} {
				expect(path, "", c.anonymous)
				expect(path, token, c.withToken)
			}
			if name == "tokens" {
				expect("/api/v1/topics", forged, 401)
				if me := expect("/api/v1/me", token, 200); !strings.Contains(me, "alice") {
					t.Errorf("the token's user is %s", me)
				}
				ok(t, "", "cluster", "status", "--http", at, "--sasl-token-file", write(t, token+"\n"))
			}
		})
	}
}

// Where all Kafka listeners require authentication, the HTTP port accepts only credentials that one of them accepts.
func TestHTTPPortAcceptsOnlyWhatKafkaDoes(t *testing.T) {
	clients, other := certificates(t), certificates(t)
	bothCAs := ""
	sources := map[string]*tlsfile.Source{}
	for name, dir := range map[string]string{"none": "", "client": clients, "other": other} {
		files := tlsfile.Files{CA: clients + "/ca.pem"}
		if dir != "" {
			files.Cert, files.Key = dir+"/node.pem", dir+"/node.key"
			bothCAs += (&site{T: t, dir: dir}).read("ca.pem")
		}
		source, err := tlsfile.Open(files, nil)
		if err != nil {
			t.Fatal(err)
		}
		sources[name] = source
	}
	data := t.TempDir()
	first := startCore(t, data)
	ok(t, "secret\n", "user", "add", "admin", "--password-file", "-")
	first.stop()
	common := fmt.Sprintf("tls:\n"+
		"  http: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[2]s}\n"+
		"  kafka: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[1]s/ca.pem}\n", clients, write(t, bothCAs))
	for login, want := range map[string]string{ // password, certificate, both, certificate of another CA
		"login: {clientAuth: required}":                     "401 200 401 401",
		"login: {protocol: SASL_SSL, clientAuth: none}":     "200 401 200 401",
		"login: {protocol: SASL_SSL, clientAuth: required}": "401 401 200 401",
		"login: {clientAuth: requested}":                    "200 200 200 200",
	} {
		t.Run(login, func(t *testing.T) {
			core := startCore(t, data, "-c", write(t, common+login))
			url := "https://" + core.address("http") + "/api/v1/me"
			status := func(certificate string, password bool) int {
				code, _ := httpsRequest(t, sources[certificate], "GET", url, "", func(r *http.Request) {
					if password {
						r.SetBasicAuth("admin", "secret")
					}
				})
				return code
			}
			got := fmt.Sprint(status("none", true), status("client", false), status("client", true), status("other", false))
			if got != want {
				t.Errorf("statuses %s, want %s", got, want)
			}
		})
	}
}

func TestForeignHost(t *testing.T) {
	data := t.TempDir()
	for _, c := range []struct {
		flags []string
		want  int
	}{
		{nil, http.StatusMisdirectedRequest},
		{[]string{"-c", write(t, "httpHosts: page.example.org")}, http.StatusOK},
		{[]string{"--advertise", "page.example.org:9092"}, http.StatusOK},
		{[]string{"--http", "0.0.0.0:0"}, http.StatusOK},
		{[]string{"--http", "0.0.0.0:0", "-c", write(t, "httpHosts: core.example.org")}, http.StatusMisdirectedRequest},
	} {
		core := startCore(t, data, c.flags...)
		port := regexp.MustCompile(`\d+$`).FindString(core.line)
		source, _ := tlsfile.Open(tlsfile.Files{}, nil) // no files, no error
		for _, path := range []string{"/status", "/cluster", "/metrics", "/api/v1/me", "/console/"} {
			foreign := func(r *http.Request) { r.Host = "page.example.org" }
			if got, _ := httpsRequest(t, source, "GET", "http://127.0.0.1:"+port+path, "", foreign); got != c.want {
				t.Errorf("%v, %s: status %d, want %d", c.flags, path, got, c.want)
			}
		}
		core.stop()
	}
}

// While every user is an administrator, the log, the console and doctor warn. Their fix works, and it also protects the
// audit log from the JSON API.
func TestEveryoneAdministersWarning(t *testing.T) { simulated(t, testEveryoneAdministersWarning) }

func testEveryoneAdministersWarning(t *testing.T) {
	data, secret := t.TempDir(), write(t, "secret")
	core := startCore(t, data, "-c", write(t, "login: {protocol: SASL_PLAINTEXT}\n"+
		"firstUser: {name: admin, password: secret}\nacl: {superUsers: 'User:admin'}"))
	t.Setenv("SLUICE_SASL_USER", "admin")
	t.Setenv("SLUICE_SASL_PASSWORD_FILE", secret)
	eventually(t, has("admin"), "user", "list")
	ok(t, "", "user", "add", "eve", "--password-file", secret)
	eventually(t, has("AlterUserSCRAM"), "consume", "sluice.audit", "--from", "earliest", "-e")
	source, _ := tlsfile.Open(tlsfile.Files{}, nil) // no files, no error
	api := func(user, method, path, body string) (int, string) {
		return httpsRequest(t, source, method, "http://"+core.address("http")+"/api/v1/"+path, body,
			func(r *http.Request) { r.SetBasicAuth(user, "secret") })
	}
	const problem = "any authenticated user can administer the cluster"
	flags := []string{"--data", data, "--kafka", core.address("kafka"), "--node", core.address("node"),
		"--http", core.address("http")}
	expect(t, findings(t, 0, flags...), "security", doctor.Warning, problem)
	if _, me := api("admin", "GET", "me", ""); !strings.Contains(me, problem) {
		t.Errorf("the console gets %s", me)
	}

	fix := strings.Split(broker.EveryoneAdministers, "`")[1]
	ok(t, "", strings.Fields(strings.Replace(fix, "ADMIN", "admin", 1))[1:]...)
	if _, me := api("admin", "GET", "me", ""); strings.Contains(me, problem) {
		t.Errorf("after the fix the console gets %s", me)
	}
	for _, r := range [][3]string{
		{"PATCH", "topics/sluice.audit/configs", `{"set": {"retention.ms": "1000"}}`},
		{"DELETE", "topics/sluice.audit", ""},
		{"POST", "topics", `{"topic": "sluice.devices", "partitions": 7}`},
	} {
		if code, text := api("eve", r[0], r[1], r[2]); code != http.StatusForbidden {
			t.Errorf("%v: %d %s", r, code, text)
		}
	}
	core.stop()
	if log := core.errs.String(); !strings.Contains(log, problem) || !strings.Contains(log, "is now restricted") {
		t.Errorf("the log has %s", log)
	}
}
