package main

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/cmd/internal/cli/setup"
	"sluice/core/revocation"
)

// TestInitRevokes: a stolen certificate is refused by a running node once it has the new lists, and its owner has another one.
func TestInitRevokes(t *testing.T) { simulated(t, testInitRevokes) }

func testInitRevokes(t *testing.T) {
	home := filepath.Join(t.TempDir(), "city")
	node := filepath.Join(home, "node-1")
	ok(t, "", "init", home, "--nodes", "127.0.0.1", "--gateways", "depot", "--etc", node)
	file := filepath.Join(node, "core.yaml")
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	anyPorts := strings.NewReplacer("127.0.0.1:9094", "127.0.0.1:0", ":8081", ":0")
	if err := os.WriteFile(file, []byte(anyPorts.Replace(string(text))), 0o600); err != nil {
		t.Fatal(err)
	}
	at := "127.0.0.1:" + freePort(t)
	startCore(t, t.TempDir(), "-c", file, "--node", at, "--join", at)
	stolen := t.TempDir()
	if err := os.CopyFS(stolen, os.DirFS(filepath.Join(home, "gateway-depot"))); err != nil {
		t.Fatal(err)
	}
	list := func(dir string) result {
		return sluice(t, "", "topic", "list", "--timeout", "5s", "--tls-ca", dir+"/clients.pem", "--tls-cert", dir+"/gateway.pem", "--tls-key", dir+"/gateway.key")
	}
	if r := list(stolen); r.code != 0 {
		t.Fatalf("before: %s", r.err)
	}
	made := asJSON[struct{ Made []string }](t, "init", home, "--revoke", "gateway-depot").Made
	if want := []string{"authority/clients.crl", "gateway-depot/gateway.key", "gateway-depot/gateway.pem", "node-1/revoked.pem"}; !slices.Equal(slices.Sorted(slices.Values(made)), want) {
		t.Errorf("it makes %q", made)
	}
	late := time.After(testTimeout)
	for r := list(stolen); r.code == 0; r = list(stolen) {
		select {
		case <-late:
			t.Fatal("the stolen certificate is still good")
		case <-time.After(50 * time.Millisecond):
		}
	}
	if r := list(filepath.Join(home, "gateway-depot")); r.code != 0 {
		t.Errorf("with the new one: %s", r.err)
	}
	ok(t, "", "init", home, "--revoke", filepath.Join(home, "gateway-depot", "gateway.pem"))
	for r := list(filepath.Join(home, "gateway-depot")); r.code == 0; r = list(filepath.Join(home, "gateway-depot")) {
		select {
		case <-late:
			t.Fatal("a certificate that was revoked by its file is still good")
		case <-time.After(50 * time.Millisecond):
		}
	}
	if r := sluice(t, "", "init", home, "--revoke", filepath.Join(certificates(t), "node.pem")); r.code != 1 ||
		!strings.Contains(r.err, "not issued by a CA") {
		t.Errorf("a stranger's certificate: %d %s", r.code, r.err)
	}
	if err := os.WriteFile(file, text[:strings.Index(string(text), "  revocationList")], 0o600); err != nil {
		t.Fatal(err)
	}
	if got := ok(t, "", "init", home, "--revoke", "person"); !strings.Contains(got,
		"configured: node-1. Set tls.revocationList") {
		t.Errorf("beside an older configuration it says %s", got)
	}
}

// TestInitRevokesBeforeItRenews: in one call the certificate that was stolen is revoked, and not the one that takes its place.
func TestInitRevokesBeforeItRenews(t *testing.T) {
	home := filepath.Join(t.TempDir(), "city")
	ok(t, "", "init", home, "--nodes", "127.0.0.1", "--gateways", "depot")
	certificate := func() *x509.Certificate {
		c, err := setup.ReadCertificate(filepath.Join(home, "gateway-depot", "gateway.pem"))
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	stolen := certificate()
	ok(t, "", "init", home, "--renew", "--revoke", "gateway-depot", "--nodes", "127.0.0.1,127.0.0.2")
	for _, node := range []string{"node-1", "node-2"} {
		lists, err := revocation.Read(filepath.Join(home, node, setup.RevokedFile), nil, revocation.Lists{})
		if err != nil {
			t.Fatal(err)
		}
		for c, want := range map[*x509.Certificate]bool{stolen: true, certificate(): false} {
			if revoked, _ := lists.Find(revocation.Of(c, nil)); revoked != want {
				t.Errorf("%s: the certificate %s is revoked: %t, want %t", node, revocation.Serial(c), revoked, want)
			}
		}
	}
}
