package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/cmd/internal/doctor"
)

// findings runs the doctor and returns what it found, by check.
func findings(t *testing.T, wantCode int, args ...string) map[string][]doctor.Finding {
	t.Helper()
	r := sluice(t, "", append([]string{"doctor", "-o", "json", "--timeout", testTimeout.String()}, args...)...)
	var all []doctor.Finding
	if err := json.Unmarshal([]byte(r.out), &all); err != nil || r.code != wantCode {
		t.Fatalf("sluice doctor %s: exit code %d, printed %q, %q: %v", strings.Join(args, " "), r.code, r.out, r.err, err)
	}
	out := make(map[string][]doctor.Finding)
	for _, f := range all {
		out[f.Check] = append(out[f.Check], f)
	}
	return out
}

// expect checks the state of a check, and a part of its first finding.
func expect(t *testing.T, found map[string][]doctor.Finding, check string, state doctor.State, text string) {
	t.Helper()
	if !slices.ContainsFunc(found[check], func(f doctor.Finding) bool { return f.State == state && strings.Contains(f.Text, text) }) {
		t.Errorf("%s: %+v, want %s with %q", check, found[check], state, text)
	}
}

func TestDoctorOfANode(t *testing.T) {
	data := t.TempDir()
	p := startCore(t, data)
	ok(t, "a\nb\nc\n", "produce", "readings")
	ok(t, "", "group", "reset-offsets", "slow\x1b[2J", "--to", "earliest", "-t", "readings")
	flags := []string{"--data", data, "--kafka", p.address("kafka"), "--node", p.address("node"), "--http", p.address("http")}
	eventually(t, has("1 of 1 are up in cluster"), append([]string{"doctor"}, flags...)...) // and nothing is an error
	found := findings(t, 0, append(flags, "--lag", "2")...)
	for _, check := range []string{"open-files", "disk-space", "disk-speed", "certificates", "nodes", "versions", "shards", "disks", "gateways", "addresses"} {
		if len(found[check]) == 0 || found[check][0].State == doctor.Error {
			t.Errorf("%s: %+v", check, found[check])
		}
	}
	expect(t, found, "ports", doctor.OK, "sluice.test (process "+fmt.Sprint(os.Getpid())+") holds "+p.address("kafka"))
	expect(t, found, "groups", doctor.Warning, "high consumer lag and no members: slow\x1b[2J (3 records)")
	expect(t, found, "addresses", doctor.OK, "1 of 1")
	if text := ok(t, "", append([]string{"doctor", "--lag", "2"}, flags...)...); strings.Contains(text, "\x1b") || !strings.Contains(text, "slow\uFFFD[2J (3 records)\n                       Start their consumers") {
		t.Errorf("printed %q", text)
	}
	p.stop()
	found = findings(t, 1, flags...)
	expect(t, found, "nodes", doctor.Error, "connection refused")
	expect(t, found, "ports", doctor.OK, "nothing runs here yet")
	expect(t, found, "shards", doctor.Warning, "not checked: no node responds")
	if names, err := filepath.Glob(filepath.Join(data, ".doctor*")); err != nil || len(names) > 0 {
		t.Errorf("left %v, %v", names, err)
	}
}

func TestDoctorBeforeTheFirstStart(t *testing.T) { simulated(t, testDoctorBeforeTheFirstStart) }

func testDoctorBeforeTheFirstStart(t *testing.T) {
	t.Setenv("SLUICE_HTTP", "")
	found := findings(t, 0, "--data", filepath.Join(t.TempDir(), "none"), "--kafka", "127.0.0.1:0", "--node", "127.0.0.1:0", "--http", "127.0.0.1:1", "--timeout", "2s")
	expect(t, found, "nodes", doctor.Warning, "no node was started here yet, and none responds at 127.0.0.1:1")
	expect(t, found, "disk-speed", doctor.Warning, "not checked")
}

func TestDoctorOfAGateway(t *testing.T) {
	core := startCore(t, t.TempDir())
	data, file := t.TempDir(), filepath.Join(t.TempDir(), "edge.yaml")
	gateway := start(t, "edge", "--data", data, "--mqtt", "127.0.0.1:0", "--websocket", "", "--http", "127.0.0.1:0", "--core", core.address("kafka"))
	text := fmt.Sprintf("dataDir: %s\nmqtt: {listen: %s, webSocket: {listen: \"\"}}\nhttp: {listen: %s}\nuplink: {core: [%s]}\n", data, gateway.address("mqtt"), gateway.address("http"), core.address("kafka"))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	found := findings(t, 0, "-c", file)
	expect(t, found, "gateway", doctor.OK, "no alarms")
	expect(t, found, "addresses", doctor.OK, "1 of 1")
	expect(t, found, "ports", doctor.OK, "holds "+gateway.address("mqtt"))
	if len(found["shards"]) > 0 {
		t.Errorf("the cluster was looked at although no node was named: %+v", found)
	}
	found = findings(t, 0, "-c", file, "--http", core.address("http"))
	expect(t, found, "nodes", doctor.OK, "1 of 1 are up")
	if r := sluice(t, "", "doctor", "-c", file, "--kafka", ":0"); r.code != 2 ||
		!strings.Contains(r.err, "--kafka: applies only to nodes") {
		t.Errorf("a flag of nodes: %d %q", r.code, r.err)
	}
	gateway.stop()
	expect(t, findings(t, 1, "-c", file), "gateway", doctor.Error, "cannot reach a gateway")
}

// Where clients have to speak TLS and show a certificate, the node's own configuration is enough to ask as one.
func TestDoctorWithTLS(t *testing.T) { simulated(t, testDoctorWithTLS) }

func testDoctorWithTLS(t *testing.T) {
	dir, data := certificates(t), t.TempDir()
	file := filepath.Join(t.TempDir(), "core.yaml")
	text := fmt.Sprintf("tls:\n  kafka: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[1]s/ca.pem}\n", dir)
	text += fmt.Sprintf("  http: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[1]s/ca.pem}\n", dir)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	p := startCore(t, data, "-c", file)
	t.Setenv("SLUICE_BOOTSTRAP", "")
	file = write(t, text+"http: "+p.address("http")+"\n")
	flags := []string{"-c", file, "--data", data, "--kafka", p.address("kafka"), "--node", p.address("node")}
	eventually(t, has("0 checked"), append([]string{"doctor"}, flags...)...)
	found := findings(t, 0, flags...)
	expect(t, found, "certificates", doctor.Warning, "node.pem (kafka) expires in 59m")
	expect(t, found, "addresses", doctor.OK, "1 of 1")
}

// A node that refuses the doctor is an error that names the reason, not a node that was never started.
func TestDoctorIsRefused(t *testing.T) { simulated(t, testDoctorIsRefused) }

func testDoctorIsRefused(t *testing.T) {
	p, secret := startCore(t, t.TempDir()), write(t, "secret")
	ok(t, "", "user", "add", "eve", "--password-file", secret)
	ok(t, "", "acl", "add", "admin", "--allow", "all", "--cluster", "--close")
	t.Setenv("SLUICE_HTTP", "")
	for want, login := range map[string][]string{
		"User:eve does not have describe permission": {"--sasl-user", "eve", "--sasl-password-file", secret},
		"requires valid credentials":                 nil,
	} {
		flags := []string{"--data", t.TempDir(), "--kafka", p.address("kafka"), "--node", p.address("node"),
			"--http", p.address("http"), "--timeout", "4s"}
		found := findings(t, 1, append(flags, login...)...)
		expect(t, found, "nodes", doctor.Error, want)
		for _, check := range []string{"shards", "disks", "clocks", "addresses"} {
			expect(t, found, check, doctor.Warning, "the node denies access")
		}
	}
}

func TestDoctorChecksTheCertificateOfAProfile(t *testing.T) {
	simulated(t, testDoctorChecksTheCertificateOfAProfile)
}

func testDoctorChecksTheCertificateOfAProfile(t *testing.T) {
	dir, p := startMutualTLS(t)
	t.Setenv("SLUICE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	ok(t, "", "profile", "add", "p", "-b", p.address("kafka"), "--http", p.address("http"),
		"--tls-ca", dir+"/ca.pem", "--tls-cert", dir+"/node.pem", "--tls-key", dir+"/node.key")
	r := sluice(t, "", "doctor", "--profile", "p", "--kafka", p.address("kafka"), "--node", p.address("node"))
	if !has("node.pem (profile or --tls-cert) expires in", "not checked: the certificate files")(r.out) {
		t.Errorf("printed %q", r.out)
	}
}
