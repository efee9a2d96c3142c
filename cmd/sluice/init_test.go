package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice/cmd/internal/authority"
	"sluice/cmd/internal/cli/setup"
)

func TestInitAgain(t *testing.T) {
	home := filepath.Join(t.TempDir(), "city")
	made := func(args ...string) []string {
		t.Helper()
		return asJSON[struct{ Made []string }](t, append([]string{"init", home}, args...)...).Made
	}
	read := func(name string) string {
		t.Helper()
		text, err := os.ReadFile(filepath.Join(home, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	if made("--nodes", "10.0.0.1,core-2.example"); !strings.Contains(read("node-2/core.yaml"), `join: ["10.0.0.1:9093", "core-2.example:9093"]`) {
		t.Errorf("the second node has %s", read("node-2/core.yaml"))
	}
	first := read("node-2/kafka.pem")
	if got := made("--nodes", "10.0.0.1,core-2.example"); len(got) != 0 {
		t.Errorf("the same again makes %v", got)
	}
	if made("--gateways", "depot"); !strings.Contains(read("gateway-depot/edge.yaml"), `core: ["10.0.0.1:9092", "core-2.example:9092"]`) {
		t.Errorf("a later gateway has %s", read("gateway-depot/edge.yaml"))
	}
	authority, users := read("authority/clients.pem"), read("gateway-depot/users.yaml")
	if got := made("--renew"); len(got) != 2*8 ||
		read("node-2/kafka.pem") == first || read("authority/clients.pem") != authority ||
		read("gateway-depot/users.yaml") != users {
		t.Errorf("renewing makes %v", got)
	}
	if hosts, err := setup.HostsOf(filepath.Join(home, "node-2", "kafka.pem")); err != nil ||
		hosts[0] != "core-2.example" || len(hosts) != 4 {
		t.Errorf("a renewed certificate is for %v, %v", hosts, err)
	}
	for args, want := range map[string]string{
		"--revoke node-3":          "must be a subdirectory of",
		"--revoke authority":       "must be a subdirectory of",
		"--revoke ../city":         "must be a subdirectory of",
		"":                         "nothing to do",
		"--senders a/b":            "--senders",
		"--gateways admin":         "reserved for another principal",
		"--gateways Anonymous=h":   "reserved for another principal",
		"--gateways a.b,a_b":       "too similar",
		"--gateways Depot":         "too similar",
		"--local --etc /x --renew": "cannot be combined",
		"--nodes 10.0.0.1:9092":    "without a port",
		"--nodes a,,b":             `--nodes ""`,
		"--gateways a=b=c":         "NAME=HOST",
		"--gateways ../x":          "NAME=HOST",
		"--nodes a --valid 1s":     "--valid 1s",
	} {
		if r := sluice(t, "", append([]string{"init", home}, strings.Fields(args)...)...); r.code != 2 || !strings.Contains(r.err, want) {
			t.Errorf("init %s: exit code %d, %q", args, r.code, r.err)
		}
	}
}

// A directory from before roles existed keeps its principals, because its nodes' configuration knows no others.
func TestInitOfAnEarlierRelease(t *testing.T) {
	s := newSite(t)
	ok(t, "", "init", s.dir, "--nodes", "10.0.0.1", "--gateways", "depot")
	ca, err := authority.Load(s.path("authority/clients.pem"), s.path("authority/clients.key"))
	if err != nil {
		t.Fatal(err)
	}
	for base, name := range map[string]string{"node-1/kafka": "node-1", "gateway-depot/gateway": "depot"} {
		pair, err := ca.Sign(name, time.Hour, "10.0.0.1")
		if err != nil {
			t.Fatal(err)
		}
		s.edit(base+".pem", func(string) string { return string(pair.Cert) })
	}
	out := ok(t, "", "init", s.dir, "--renew", "--nodes", "10.0.0.1,10.0.0.2", "--gateways", "yard", "--bridge", "b")
	if !strings.Contains(out, "its certificates have no roles") {
		t.Errorf("it printed %s", out)
	}
	for file, want := range map[string]string{
		"gateway-depot/gateway.pem": "CN=depot", "gateway-yard/gateway.pem": "CN=yard", "bridge/bridge.pem": "CN=bridge",
		"node-2/kafka.pem": "CN=node-2", "backup/backup.pem": "CN=backup,OU=backup",
	} {
		if c, err := setup.ReadCertificate(s.path(file)); err != nil || c.Subject.String() != want {
			t.Errorf("%s: want the subject %s, error %v", file, want, err)
		}
	}
	if text := s.read("node-2/core.yaml"); !strings.Contains(text, `acl: {superUsers: ["User:admin"]}`) {
		t.Errorf("a new node differs from the others: %s", text)
	}
	if text := s.read("gateway-yard/edge.yaml"); strings.Contains(text, "sluice.devices") {
		t.Errorf("a new gateway trusts a topic that every user may write: %s", text)
	}
	ok(t, "", "config", "check", "--no-files", s.path("node-2/core.yaml"), s.path("gateway-yard/edge.yaml"))
	if r := sluice(t, "", "init", s.dir, "--gateways", "bridge"); r.code != 2 || !strings.Contains(r.err, "reserved") {
		t.Errorf("a gateway named like the bridge: %d %s", r.code, r.err)
	}
}

func TestInitRemembersLocal(t *testing.T) {
	dir := t.TempDir()
	ok(t, "", "init", dir, "--local", "--nodes", "127.0.0.1,127.0.0.1", "--gateways", "first")
	if out := ok(t, "", "init", dir, "--gateways", "second"); strings.Contains(out, "/etc/sluice") {
		t.Errorf("init printed %q", out)
	}
	config := ok(t, "", "config", "print", filepath.Join(dir, "gateway-second", "edge.yaml"))
	if !has(filepath.Join(dir, "gateway-second", "data"), ":9192", "127.0.0.1:8444")(config) {
		t.Errorf("the second gateway has the configuration\n%s", config)
	}
	fails(t, 2, "init "+dir+" --gateways third --etc /opt", "--local and --etc cannot be combined")
}
