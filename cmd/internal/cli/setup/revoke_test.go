package setup

import (
	"crypto/x509"
	"os"
	"strings"
	"testing"

	"sluice/core/revocation"
)

const senderFile = "city/sender-x/command.pem"

// initCity runs `sluice init city` and returns what it printed.
func initCity(t *testing.T, flags string) string {
	t.Helper()
	var out strings.Builder
	c := Command()
	c.PersistentFlags().String("output", "text", "") // normally inherited from the root command
	c.SetOut(&out)
	c.SetErr(&out)
	c.SetArgs(strings.Fields("city " + flags))
	if err := c.Execute(); err != nil {
		t.Fatalf("%s: %v", flags, err)
	}
	return out.String()
}

func mustRead(t *testing.T, file string) *x509.Certificate {
	t.Helper()
	cert, err := ReadCertificate(file)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

func wantRevoked(t *testing.T, want bool, certs ...*x509.Certificate) {
	t.Helper()
	lists, err := revocation.Read("city/node-1/"+RevokedFile, nil, revocation.Lists{})
	if err != nil {
		t.Fatal(err)
	}
	for i, cert := range certs {
		if got, _ := lists.Find(revocation.Of(cert, nil)); got != want {
			t.Errorf("certificate %d (%s): revoked is %t, want %t", i, cert.Subject, got, want)
		}
	}
}

func TestRevokeIncludesEarlierCertificates(t *testing.T) {
	for name, c := range map[string]struct{ remove, flags string }{
		"renewed":                  {"", "--renew"},
		"from an earlier release":  {"city/authority/issued", "--renew"},
		"deleted and issued again": {"city/node-1", "--nodes a"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			initCity(t, "--nodes a --senders x")
			current := func() []*x509.Certificate {
				return []*x509.Certificate{mustRead(t, "city/node-1/node.pem"), mustRead(t, "city/node-1/kafka.pem")}
			}
			earlier, other := current(), mustRead(t, senderFile)
			if err := os.RemoveAll(c.remove); err != nil {
				t.Fatal(err)
			}
			for _, flags := range []string{c.flags, "--renew"} {
				initCity(t, flags)
				earlier = append(earlier, current()...)
			}
			wantRevoked(t, false, earlier...)
			initCity(t, "--revoke node-1")
			wantRevoked(t, true, earlier...)
			wantRevoked(t, false, append(current(), other)...)
		})
	}
}

func TestRevokeAfterReplacingTheCA(t *testing.T) {
	t.Chdir(t.TempDir())
	initCity(t, "--nodes a")
	for _, file := range []string{"city/authority/nodes.pem", "city/authority/nodes.crl"} {
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
	}
	initCity(t, "--renew")
	cert := mustRead(t, "city/node-1/node.pem")
	initCity(t, "--revoke node-1")
	wantRevoked(t, true, cert)
}

func TestRenewSkipsRevokedCertificates(t *testing.T) {
	t.Chdir(t.TempDir())
	initCity(t, "--nodes a --senders x")
	for _, replace := range []string{"--revoke sender-x", "--revoke sender-x --renew"} {
		for _, flags := range []string{"--renew --revoke " + senderFile, "--renew"} {
			if out := initCity(t, flags); !strings.Contains(out, "command.pem is revoked, so it was not renewed") {
				t.Errorf("%s printed %q", flags, out)
			}
			wantRevoked(t, true, mustRead(t, senderFile))
		}
		initCity(t, replace)
		wantRevoked(t, false, mustRead(t, senderFile))
	}
}

func TestRevokePrintsNextSteps(t *testing.T) {
	t.Chdir(t.TempDir())
	initCity(t, "--nodes a --gateways g")
	for name, parts := range map[string][]string{
		"node-1":                {"revoked: 2.", "sluice user passwd admin --profile city/person/profiles.yaml"},
		"city/person/admin.pem": {"revoked: 1.", "sluice user passwd admin"},
		"gateway-g":             {"revoked: 1.", "sluice edge password < city/gateway-g/device.password", "device CA"},
	} {
		out := initCity(t, "--revoke "+name)
		for _, want := range append(parts, "Copy city/node-1/revoked.pem to /etc/sluice/revoked.pem on every node") {
			if !strings.Contains(out, want) {
				t.Errorf("--revoke %s printed %q, want %q", name, out, want)
			}
		}
	}
}

func TestRevokingANodeReplacesTheGatewayCA(t *testing.T) {
	t.Chdir(t.TempDir())
	initCity(t, "--nodes a,b")
	stolen := mustRead(t, "city/node-1/gateway-ca.pem")
	if out := initCity(t, "--revoke node-1"); !strings.Contains(out, "The gateway CA was revoked and replaced") {
		t.Errorf("it printed %q", out)
	}
	wantRevoked(t, true, stolen)
	wantRevoked(t, false, mustRead(t, "city/node-1/gateway-ca.pem"), mustRead(t, "city/node-2/gateway-ca.pem"))
}
