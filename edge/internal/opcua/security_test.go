package opcua

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"

	"sluice/core/vfs"
	"sluice/edge/internal/opcua/opcuatest"
)

func TestGeneratedCertificateIsKept(t *testing.T) {
	disk, s := vfs.NewMem(), Server{}
	first, err := s.identity(disk, "/")
	must(t, err)
	second, err := s.identity(disk.CrashClone(func() bool { return false }), "/")
	must(t, err)
	exported, err := vfs.ReadFile(disk, first.file)
	must(t, err)
	equal(t, [][]byte{second.chain, exported}, [][]byte{first.chain, first.chain})
}

// issue returns a certificate for 127.0.0.1, and the file of its CA.
func issue(t *testing.T) (certificate []byte, ca string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	root := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, NotAfter: time.Now().Add(time.Hour)}
	root.Subject.CommonName = "CA"
	der, err := x509.CreateCertificate(rand.Reader, root, root, key.Public(), key)
	must(t, err)
	ca = filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	leaf := &x509.Certificate{NotAfter: root.NotAfter, IPAddresses: []net.IP{{127, 0, 0, 1}}}
	leaf.Subject.CommonName = "plc"
	certificate, err = x509.CreateCertificate(rand.Reader, leaf, root, key.Public(), key)
	must(t, err)
	return certificate, ca
}

func TestTrust(t *testing.T) {
	certificate, ca := issue(t)
	other, otherCA := issue(t)
	pinned := filepath.Join(t.TempDir(), "server.der")
	must(t, os.WriteFile(pinned, certificate, 0o600))
	for _, c := range []struct {
		trust, host string
		want        bool
	}{
		{fmt.Sprintf("sha256:%x", sha256.Sum256(certificate)), "plc", true},
		{strings.ReplaceAll(fmt.Sprintf("SHA256:% X", sha256.Sum256(certificate)), " ", ":"), "plc", true},
		{pinned, "plc", true}, {ca, "127.0.0.1", true},
		{fmt.Sprintf("sha256:%x", sha256.Sum256(other)), "127.0.0.1", false},
		{ca, "plc", false}, {otherCA, "127.0.0.1", false}, {"", "127.0.0.1", false},
	} {
		s := Server{URL: "opc.tcp://" + c.host, Trust: c.trust}
		if err := s.verify(certificate); (err == nil) != c.want {
			t.Errorf("trust %q at %s: %v", c.trust, c.host, err)
		}
	}
}

func TestNothingIsSentWithoutTheConfiguredSecurity(t *testing.T) {
	certificate, _ := issue(t)
	trust, wrong := fmt.Sprintf("sha256:%x", sha256.Sum256(certificate)), "sha256:"+strings.Repeat("0", 64)
	const none, encrypt = ua.MessageSecurityModeNone, ua.MessageSecurityModeSignAndEncrypt
	for _, c := range []struct {
		settings Server
		policy   string
		mode     ua.MessageSecurityMode
		want     string
	}{
		{Server{Trust: trust}, "None", none, `does not offer security encrypt with Basic256Sha256 or`},
		{Server{Trust: trust}, "Basic256Sha256", ua.MessageSecurityModeSign, `only ["sign with Basic256Sha256"]`},
		{Server{Trust: trust}, "Basic128Rsa15", encrypt, `only ["encrypt with Basic128Rsa15"]`},
		{Server{Trust: wrong}, "Basic256Sha256", encrypt, `"CN=plc" is not trusted; ` +
			"if the server shows the same fingerprint, set trust to " + trust},
		{Server{Trust: wrong, Security: securityNone, User: "u"}, "None", none, "is not trusted"},
		{Server{Trust: trust, Security: securityNone, User: "u"}, "None", none, "accepts no encrypted password"},
	} {
		server := opcuatest.Start(t)
		server.SetFaults(opcuatest.Faults{Intercept: func(_ ua.Request, response ua.Response) ua.Response {
			switch r := response.(type) {
			case *ua.GetEndpointsResponse:
				r.Endpoints = []*ua.EndpointDescription{opcuatest.Endpoint(c.policy, c.mode, certificate)}
			case *ua.ActivateSessionResponse:
				t.Errorf("%s: the client has authenticated", c.want)
			}
			return response
		}})
		s := c.settings.withDefaults()
		s.URL = "opc.tcp://" + server.Address()
		_, err := s.connect(t.Context(), &identity{}, ticket{})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
		if sessions, _, _ := server.Counts(); sessions > 0 {
			t.Errorf("%s: a session remains", c.want)
		}
	}
}
