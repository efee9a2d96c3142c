package device

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

// authority signs the certificates of devices that this gateway gives out. It is made when the first one is wanted, and lies in the store.
type authority struct {
	certificate *x509.Certificate
	key         crypto.Signer       // nil after the restore of a backup without keys
	former      []*x509.Certificate // CAs whose keys are lost, and whose devices are still accepted
}

// certificates returns the CA's certificate and the former ones. a may be nil.
func (a *authority) certificates() []*x509.Certificate {
	if a == nil {
		return nil
	}
	return append([]*x509.Certificate{a.certificate}, a.former...)
}

const (
	// authorityYears: an authority that ends takes all devices with it.
	authorityYears = 50
	// clockSlack is how far a device's clock may be behind the gateway's.
	clockSlack = 24 * time.Hour
	// yearMin: a clock that shows an earlier year was never set.
	yearMin = 2026
)

// errNoClock is returned when a certificate would begin and end at the wrong time.
var errNoClock = errors.New("cannot issue certificates: the system clock is not set")

func newAuthority(now time.Time) (*authority, error) {
	if now.Year() < yearMin {
		return nil, errNoClock
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate the key of the device CA: %w", err)
	}
	template := &x509.Certificate{
		SerialNumber: newSerial(), Subject: pkix.Name{CommonName: "Sluice devices " + randomText()[:8]}, NotBefore: now.Add(-clockSlack), NotAfter: now.AddDate(authorityYears, 0, 0),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create the device CA: %w", err)
	}
	certificate, err := x509.ParseCertificate(der)
	return &authority{certificate: certificate, key: key}, err
}

func newSerial() *big.Int {
	b := make([]byte, 16)
	rand.Read(b)
	b[0] = b[0]&0x7f | 0x40 // positive, and always as long
	return new(big.Int).SetBytes(b)
}

// issue signs a certificate for a device.
func (a *authority) issue(name string, public crypto.PublicKey, now time.Time, lifetime time.Duration) (*x509.Certificate, error) {
	if now.Year() < yearMin {
		return nil, errNoClock
	}
	if err := checkKey(public); err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber: newSerial(), Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-clockSlack), NotAfter: now.Add(lifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, public, a.key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate of %q: %w", name, err)
	}
	return x509.ParseCertificate(der)
}

const (
	// rsaBitsMin: shorter keys can be broken.
	// Limit: Bits of the shortest RSA key for which a gateway issues a certificate.
	rsaBitsMin = 2048
	// rsaBitsMax: to check what a longer one has signed takes long, and anybody may ask for it.
	// Limit: Bits of the longest RSA key for which a gateway issues a certificate.
	rsaBitsMax = 8192
)

func checkKey(public crypto.PublicKey) error {
	switch key := public.(type) {
	case *ecdsa.PublicKey, ed25519.PublicKey:
		return nil
	case *rsa.PublicKey:
		if bits := key.N.BitLen(); bits < rsaBitsMin || bits > rsaBitsMax {
			return fmt.Errorf("the RSA key has %d bits: it must have %d to %d", bits, rsaBitsMin, rsaBitsMax)
		}
		return nil
	}
	return errors.New("the key must be ECDSA, Ed25519 or RSA")
}

func pemOf(der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}) }

func (a *authority) pem() []byte { return pemOf(a.certificate.Raw) }

// authorityState is an authority in the store.
type authorityState struct {
	Certificate []byte `json:"certificate"`      // DER
	Key         []byte `json:"key"`              // PKCS #8; empty in a backup
	Former      []byte `json:"former,omitempty"` // DER, concatenated
}

// storedKey matches the start of an encoded authorityState, through the quote that ends its key.
var storedKey = regexp.MustCompile(`\{"certificate":"[A-Za-z0-9+/=]+","key":"([A-Za-z0-9+/=]+")`)

// EraseKey overwrites the key of the device CA in a copy of the store's file, and reports whether it had one. A
// transaction would leave the key in the file's free pages. The file stays valid, because its values have no checksums
// and keep their lengths.
func EraseKey(file []byte) bool {
	found := storedKey.FindAllSubmatch(file, -1)
	for _, match := range found {
		key := match[1]
		copy(key, `"`+strings.Repeat(" ", len(key)-1))
	}
	return len(found) > 0
}

func (a *authority) state() (s authorityState, err error) {
	s.Certificate = a.certificate.Raw
	for _, c := range a.former {
		s.Former = append(s.Former, c.Raw...)
	}
	if s.Key, err = x509.MarshalPKCS8PrivateKey(a.key); err != nil {
		return s, fmt.Errorf("encode the key of the device CA: %w", err)
	}
	return s, nil
}

func (s authorityState) authority() (*authority, error) {
	certificate, err := x509.ParseCertificate(s.Certificate)
	former, formerErr := x509.ParseCertificates(s.Former)
	if err := errors.Join(err, formerErr); err != nil {
		return nil, fmt.Errorf("read the device CA: %w", err)
	}
	if len(s.Key) == 0 {
		return &authority{certificate: certificate, former: former}, nil
	}
	key, err := x509.ParsePKCS8PrivateKey(s.Key)
	signer, ok := key.(crypto.Signer)
	if err != nil || !ok {
		return nil, errors.New("read the key of the device CA: it is not a PKCS #8 private key that can sign")
	}
	return &authority{certificate, signer, former}, nil
}

// newDeviceKey makes a key for a device that cannot make its own, in PEM form.
func newDeviceKey() (public crypto.PublicKey, text []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate a device key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, fmt.Errorf("encode a device key: %w", err)
	}
	return key.Public(), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}
