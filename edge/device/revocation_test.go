package device

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"os"
	"testing"
	"time"
)

// below makes an authority that another one has signed.
func (a testAuthority) below(name string) testAuthority {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: newSerial(), Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, key.Public(), a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		a.t.Fatal(err)
	}
	return testAuthority{&authority{certificate: certificate, key: key}, a.t}
}

// A list of the root can take back an authority, and with it the certificates of all its devices.
func TestRevokedAuthority(t *testing.T) {
	root := newTestAuthority(t)
	north, south := root.below("north"), root.below("south")
	lists := func(revoked ...*x509.Certificate) []byte {
		return append(append(asPEM(root.list(nil, revoked...)), asPEM(north.list(nil))...), asPEM(south.list(nil))...)
	}
	r := open(t, func(o *Options) {
		o.Config.RevocationList, o.Authorities = write(t, lists()), write(t, append(root.pem(), append(north.pem(), south.pem()...)...))
	})
	r.add(t, "pump", password(""))
	shown := func(by ...testAuthority) (c Credentials) {
		leaf := by[0].certify("pump")
		state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf, by[0].certificate}}
		for _, a := range by {
			state.VerifiedChains = append(state.VerifiedChains, []*x509.Certificate{leaf, a.certificate, root.certificate})
		}
		c.Prove(state)
		return c
	}
	ofFleet := shown(north)
	ofFleet.Chains = nil
	ofFleet.Prove(tls.ConnectionState{PeerCertificates: []*x509.Certificate{ofFleet.Certificate, north.certificate}})
	logins := map[string]Credentials{"north": shown(north), "south": shown(south), "north, as a fleet sees it": ofFleet, "both": shown(north, south)}
	before := map[string]*Login{}
	for name, c := range logins {
		l, err := r.Login(t.Context(), c)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		before[name] = l
	}
	if err := os.WriteFile(r.Config.RevocationList, lists(north.certificate), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := r.ReloadFiles(); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]error{"north": ErrRevoked, "south": nil, "north, as a fleet sees it": ErrRevoked, "both": nil} {
		_, again := r.Again(before[name])
		if _, err := r.Login(t.Context(), logins[name]); !errors.Is(err, want) || !errors.Is(again, want) {
			t.Errorf("%s: a new login %v, the one before %v; want %v", name, err, again, want)
		}
	}
}
