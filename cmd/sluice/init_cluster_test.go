package main

import (
	"context"
	"encoding/json"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice/cmd/internal/doctor"
	"sluice/cmd/internal/machine"
	"sluice/core/audit"
	"sluice/core/tlsfile"
	"sluice/core/wait"
)

// site is a directory from `sluice init --local`, whose well-known ports are replaced by free ones.
type site struct {
	*testing.T
	dir   string
	ports map[string]string
}

var wellKnownPort = regexp.MustCompile(`:(9[0-9]{3}|[18]88[34]|808[01]|8[123]81|8090|844[34])\b`)

func newSite(t *testing.T) *site {
	return &site{t, filepath.Join(t.TempDir(), "city"), map[string]string{}}
}

func (s *site) remap(text string) string {
	return wellKnownPort.ReplaceAllStringFunc(text, func(port string) string {
		if s.ports[port] == "" {
			s.ports[port] = ":" + freePort(s.T)
		}
		return s.ports[port]
	})
}

func (s *site) remapFiles() {
	s.Helper()
	if err := filepath.WalkDir(s.dir, func(file string, _ fs.DirEntry, err error) error {
		if ext := filepath.Ext(file); err == nil && (ext == ".yaml" || ext == ".env") {
			s.edit(strings.TrimPrefix(file, s.dir), s.remap)
		}
		return err
	}); err != nil {
		s.Fatal(err)
	}
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) read(name string) string {
	s.Helper()
	text, err := os.ReadFile(s.path(name))
	if err != nil {
		s.Fatal(err)
	}
	return string(text)
}

func (s *site) edit(name string, change func(string) string) {
	s.Helper()
	if err := os.WriteFile(s.path(name), []byte(change(s.read(name))), 0o600); err != nil {
		s.Fatal(err)
	}
}

func (s *site) append(name, text string) { s.edit(name, func(old string) string { return old + text }) }

// as returns a command line with the connection flags of a certificate, such as person/admin.
func (s *site) as(certificate, command string) []string {
	flags := " --tls-ca " + s.path("person/cluster.pem") + " --tls-cert " + s.path(certificate+".pem") +
		" --tls-key " + s.path(certificate+".key")
	return strings.Fields(command + flags)
}

// request sends an HTTPS request with a password, and returns the status and the body.
func (s *site) request(method, url, user, password, body string) (int, string) {
	s.Helper()
	source, err := tlsfile.Open(tlsfile.Files{CA: s.path("person/cluster.pem")}, nil)
	if err != nil {
		s.Fatal(err)
	}
	return httpsRequest(s.T, source, method, s.remap(url), body, func(r *http.Request) {
		r.SetBasicAuth(user, strings.TrimSpace(password))
	})
}

func httpsRequest(
	t *testing.T, source *tlsfile.Source, method, url, body string, edit func(*http.Request),
) (int, string) {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: source.Client("127.0.0.1"), DialContext: machine.Dial}
	client := &http.Client{Transport: transport}
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	edit(req)
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

const adminCertificate = "person/admin"

// Everything that init generates works together without an ACL, and without a single denial in the audit log. After
// that, the test checks what each principal must not be able to do.
func TestInitCluster(t *testing.T) {
	s := newSite(t)
	ok(t, "", "init", s.dir, "--local", "--nodes", "127.0.0.1", "--gateways", "pump-house", "--bridge", "127.0.0.1")
	s.remapFiles()
	s.append("node-1/core.yaml", "audit: {file: "+s.path("audit.log")+"}\n")
	t.Setenv("SLUICE_BOOTSTRAP", start(t, "core", "-c", s.path("node-1/core.yaml")).address("kafka"))

	ok(t, "", "init", s.dir, "--local", "--gateways", "depot") // the running node is not changed
	s.remapFiles()
	for _, name := range []string{"pump-house", "depot"} {
		s.edit("gateway-"+name+"/edge.yaml", strings.NewReplacer(
			"sluice.devices}", "sluice.devices, interval: 1s}", "remote: {", "remote: {interval: 1s, ").Replace)
		s.append("gateway-"+name+"/edge.yaml", "report: {interval: 1s}\n")
	}
	notified := s.startComponents()
	s.useComponents(notified)
	s.backUp()
	found := findings(t, 0, "-c", s.path("node-1/core.yaml"))
	expect(t, found, "security", doctor.OK, "no security warnings")
	expect(t, found, "groups", doctor.OK, "")
	if text := found["gateways"][0].Text; strings.Contains(text, "AUTHORIZATION") {
		t.Errorf("gateways: %s", text)
	}
	for line := range strings.Lines(s.read("audit.log")) {
		var e audit.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil || !e.Allowed {
			t.Errorf("audit log: %s", line)
		}
	}
	s.checkDenials()
}

// startComponents starts the gateways, the bridge and a connector. It returns the bodies that a webhook receives.
func (s *site) startComponents() <-chan string {
	notified := make(chan string, 100)
	service := serveHTTP(s.T, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/rejecting" {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		body, _ := io.ReadAll(r.Body)
		notified <- string(body)
	}))
	s.append("bridge/bridge.yaml", "alerts: {rules: {name: hot, topic: mqtt, above: 30}, "+
		"notify: {name: desk, webhook: {url: "+service.URL+"}}}\n")
	s.edit("connect/connect.yaml", func(text string) string { return strings.Replace(text, "#  - {", "  - {", 1) })
	s.append("connect/connect.yaml", "  - {name: web, topics: mqtt, skip: true, http: {url: "+service.URL+"/rejecting}}\n")
	for _, file := range []string{"node-1/core", "gateway-depot/edge", "bridge/bridge", "connect/connect"} {
		ok(s.T, "", "config", "check", s.path(file+".yaml"))
	}
	start(s.T, "edge", "-c", s.path("gateway-pump-house/edge.yaml"))
	start(s.T, "edge", "-c", s.path("gateway-depot/edge.yaml"))
	start(s.T, "bridge", "-c", s.path("bridge/bridge.yaml"))
	start(s.T, "connect", "run", s.path("connect/connect.yaml"))
	return notified
}

func (s *site) await(want, command string) {
	s.Helper()
	eventually(s.T, has(strings.Split(want, "|")...), s.as(adminCertificate, command)...)
}

// awaitPage polls a URL until its response contains want.
func (s *site) awaitPage(url, user, password, want string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), testTimeout)
	defer cancel()
	for {
		code, text := s.request("GET", url, user, password, "")
		if strings.Contains(text, want) {
			return
		}
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			s.Fatalf("%s: %d %s", url, code, text)
		}
	}
}

func (s *site) ingest(port, gateway, topic, body string) {
	s.Helper()
	password := s.read("gateway-" + gateway + "/device.password")
	url := "https://127.0.0.1:" + port + "/v1/ingest/" + topic
	if code, text := s.request("POST", url, "device", password, body); code != 200 {
		s.Fatalf("ingest: %d %s", code, text)
	}
}

func (s *site) useComponents(notified <-chan string) {
	t := s.T
	s.await("pump-house|depot", "gateways")
	s.await("sluice.alerts.desk", "group list")
	s.ingest("8443", "pump-house", "city/north/temperature/1", "31.5")
	s.await("31.5", "consume sluice.readings --from earliest -e")
	s.await("31.5", "consume sluice.dead-letter --from earliest -e") // of the connector
	s.await("connect-archive|bridge-sluice.readings", "group list")
	s.await("31.5", "alert list")
	if text := <-notified; !strings.Contains(text, "31.5") {
		t.Errorf("the notification is %s", text)
	}
	history := "https://127.0.0.1:8090/api/v1/history?zone=north&measure=temperature"
	s.awaitPage(history, "admin", s.read("person/admin.password"), "31.5")
	if code, _ := s.request("GET", history, "admin", "wrong", ""); code != http.StatusUnauthorized {
		t.Errorf("history with a wrong password: %d", code)
	}

	// Remote configuration routes to a topic that rejects the reading, which becomes a dead letter and is resent.
	ok(t, "", s.as(adminCertificate, "topic create mqtt.small -c max.message.bytes=1000")...)
	ok(t, "", s.as(adminCertificate, "gateways configure depot "+write(t, "routing: {filter: '#', topic: mqtt.small}")+
		" --wait 1m --sign "+s.path("authority/fleet.key"))...)
	large := s.read("gateway-depot/gateway.pem") + s.read("node-1/node.pem") + s.read("node-1/nodes.pem")
	s.ingest("8444", "depot", "large", strconv.Quote(large))
	depot := s.path("gateway-depot/edge.yaml")
	eventually(t, has("mqtt.small"), "edge", "dead-letters", "list", "-c", depot)
	ok(t, "", s.as(adminCertificate, "topic alter mqtt.small -c max.message.bytes=100000")...)
	eventually(t, has(""), "edge", "dead-letters", "resend", "-c", depot)
	s.await("BEGIN CERTIFICATE", "consume mqtt.small --from earliest -e")

	// A device that one gateway shares reaches the other.
	ok(t, "", "edge", "device", "add", "pump-7", "--fleet", "-c", depot)
	eventually(t, has("pump-7"), "edge", "device", "list", "-c", s.path("gateway-pump-house/edge.yaml"))
}

// backUp runs the backup job of backup.env, and restores its result into a new cluster.
func (s *site) backUp() {
	t := s.T
	ok(t, "secret\n", s.as(adminCertificate, "user add alice --password-file -")...)
	ok(t, "", s.as(adminCertificate, "acl add alice --allow read --topic mqtt --group analysis*")...)
	options := regexp.MustCompile(`OPTIONS="(.*)"`).FindStringSubmatch(s.read("backup/backup.env"))[1]
	ok(t, "", strings.Fields("backup "+options+" "+s.path("backup/data"))...)

	second := newSite(t)
	ok(t, "", "init", second.dir, "--local", "--nodes", "127.0.0.1")
	second.remapFiles()
	node := start(t, "core", "-c", second.path("node-1/core.yaml"))
	defer node.stop()
	at := " -b " + node.address("kafka")
	ok(t, "", second.as(adminCertificate, "restore --fewer-replicas "+s.path("backup/data")+at)...)
	second.await("sluice.devices|sluice.alert-state|sluice.dead-letter.depot|mqtt.small", "topic list"+at)
	second.await("connect-archive", "group list"+at)
	got := ok(t, "secret\n", "consume", "mqtt", "--from", "earliest", "-e", "-b", second.remap("127.0.0.1:9094"),
		"--tls-ca", second.path("person/cluster.pem"), "--sasl-user", "alice", "--sasl-password-file", write(t, "secret"))
	if got != "31.5\n" {
		t.Errorf("after the restore the analyst reads %q", got)
	}
	ok(t, "", second.as("backup/backup", "backup "+second.path("backup/data")+at)...) // roles need no restore
}

func (s *site) checkDenials() {
	t, secret := s.T, write(s.T, "secret")
	// A user who is named like a component does not get its role.
	ok(t, "", s.as(adminCertificate, "user add backup --password-file "+secret)...)
	withPassword := func(user, command string) []string {
		return strings.Fields(command + s.remap(" -b 127.0.0.1:9094") + " --tls-ca " + s.path("person/cluster.pem") +
			" --sasl-user " + user + " --sasl-password-file " + secret)
	}
	const gateway = "gateway-depot/gateway"
	attempts := [][]string{
		withPassword("alice", "produce mqtt"),
		withPassword("backup", "consume mqtt --from earliest -e"),
		s.as(gateway, "consume mqtt --from earliest -e"),
		s.as(gateway, "consume sluice.dead-letter --from earliest -e"),
		s.as(gateway, "produce sluice.dead-letter.pump-house"),
		s.as(gateway, "produce sluice.gateway-config"),
		s.as(gateway, "produce sluice.alerts"),
		s.as(gateway, "topic create mqtt.new -c retention.ms=1"),
		s.as("bridge/bridge", "produce mqtt"),
		s.as("connect/connect", "consume sluice.devices --from earliest -e"),
		s.as("backup/backup", "produce mqtt"),
		s.as("node-1/kafka", "consume mqtt --from earliest -e"),
	}
	for _, command := range []string{
		"user passwd admin --password-file " + secret, "user add eve --password-file " + secret,
		"acl add eve --allow all --cluster --close", "topic delete mqtt", "topic alter sluice.audit -c retention.ms=1000",
	} {
		attempts = append(attempts, withPassword("alice", command))
		for _, who := range []string{gateway, "bridge/bridge", "connect/connect", "backup/backup", "node-1/kafka"} {
			attempts = append(attempts, s.as(who, command))
		}
	}
	for _, args := range attempts {
		if r := sluice(t, "x\n", args...); r.code != 1 || !strings.Contains(strings.ToLower(r.err), "authoriz") {
			t.Errorf("sluice %s: exit code %d, %q", strings.Join(args, " "), r.code, r.err)
		}
	}
	if code, text := s.request("POST", "https://127.0.0.1:9644/cluster/balance", "alice", "secret", "{}"); code != 403 {
		t.Errorf("the analyst changes the cluster over HTTP: %d %s", code, text)
	}
}
