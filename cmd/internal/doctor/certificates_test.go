package doctor

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const day = 24 * time.Hour

// certify makes a certificate that signs itself, good for names, from and until so far from now. It returns its files.
func certify(t *testing.T, from, until time.Duration, names ...string) Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "node"}, NotBefore: time.Now().Add(from), NotAfter: time.Now().Add(until)}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	c := Certificate{Setting: "kafka", Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	for name, block := range map[string]*pem.Block{c.Cert: {Type: "CERTIFICATE", Bytes: der}, c.Key: {Type: "EC PRIVATE KEY", Bytes: keyDER}} {
		if err := os.WriteFile(name, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func TestCertificates(t *testing.T) {
	good := certify(t, -day, 90*day, "core-1", "10.0.0.1")
	other := certify(t, -day, 90*day)
	for _, c := range []struct {
		name  string
		cert  Certificate
		names []string
		state State
		want  string
	}{
		{"good", good, nil, OK, "1 in use, the first expires in 89d"},
		{"its name", good, []string{"core-1"}, OK, "1 in use"},
		{"its address", good, []string{"10.0.0.1"}, OK, "1 in use"},
		{"another name", good, []string{"core-2"}, Error, "is not valid for core-2, only for core-1, 10.0.0.1"},
		{"no name", other, []string{"core-2"}, Error, "is not valid for core-2, only for no name at all"},
		{"soon", certify(t, -day, 3*day+time.Minute), nil, Warning, "expires in 3d"},
		{"over", certify(t, -3*day, -day), nil, Error, "expired 1d ago"},
		{"not yet", certify(t, 2*day+time.Minute, 90*day), nil, Error, "becomes valid in 2d"},
		{"another key", Certificate{Setting: "kafka", Cert: good.Cert, Key: other.Key}, nil, Error, "private key does not match public key"},
		{"no file", Certificate{Setting: "kafka", Cert: "none.pem"}, nil, Error, "no such file"},
		{"no certificate", Certificate{Setting: "kafka", Cert: good.Key, Key: good.Key}, nil, Error, "no certificate in PEM"},
	} {
		c.cert.Names = c.names
		found := Certificates(&Machine{Certificates: []Certificate{c.cert}}).Look(t.Context())
		if len(found) != 1 || found[0].State != c.state || !strings.Contains(found[0].Text, c.want) {
			t.Errorf("%s: %s", c.name, states(found))
		}
		judged(t, c.name, found, states(found))
	}
	judged(t, "none", Certificates(&Machine{}).Look(t.Context()), "ok: none is configured")
}

// A node shows its certificate also when it wants one of the client, which the check has not.
func TestCertificatesThatAreShown(t *testing.T) {
	for _, wanted := range []tls.ClientAuthType{tls.NoClientCert, tls.RequireAnyClientCert} {
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			c := certify(t, -day, 3*day+time.Minute, "127.0.0.1")
			pair, err := tls.LoadX509KeyPair(c.Cert, c.Key)
			if err != nil {
				t.Fatal(err)
			}
			l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: wanted, MaxVersion: version})
			if err != nil {
				t.Fatal(err)
			}
			done := make(chan struct{})
			go func() {
				defer close(done)
				for {
					conn, err := l.Accept()
					if err != nil {
						return
					}
					_ = conn.(*tls.Conn).Handshake()
					conn.Close()
				}
			}()
			addr := l.Addr().String()
			told := func(context.Context) ([]Told, error) { return []Told{{Node: 1, Addr: addr, Secure: true}}, nil }
			name := fmt.Sprintf("%v, version %x", wanted, version)
			judged(t, name, Addresses(told, &Machine{}).Look(t.Context()), "warning: the certificate at "+addr+" expires in 3d")
			c.Names = []string{"127.0.0.1"} // it is one of the configuration, which another check judges
			judged(t, name, Addresses(told, &Machine{Certificates: []Certificate{c}}).Look(t.Context()),
				"ok: 1 of 1 advertised addresses are reachable from here")
			l.Close()
			<-done
		}
	}
}

func TestAPortThatSpeaksNoTLS(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if conn, err := l.Accept(); err == nil {
			conn.Close()
		}
	}()
	r := new(Machine).connect(t.Context(), Told{Addr: l.Addr().String(), Secure: true})
	if r.err == nil || errors.Is(r.err, context.DeadlineExceeded) {
		t.Errorf("the error is %v", r.err)
	}
}
