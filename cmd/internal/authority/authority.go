// Package authority signs the certificates of a cluster, its gateways and its clients, and keeps them in PEM files.
//
// Keys are ECDSA P-256, or RSA where devices must verify them, because many modems support nothing else.
// A certificate is for both ends of a connection: nodes and gateways are both.
package authority

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"strings"
	"time"
)

const (
	// lasts is how long an authority is valid: longer than the hardware that trusts it.
	lasts = 20 * 365 * 24 * time.Hour
	// early is by how much certificates begin before they are made: other clocks are slow.
	early = 24 * time.Hour

	blockCertificate = "CERTIFICATE"
	blockKey         = "PRIVATE KEY"
)

// ErrNoKey is returned when a file holds no private key that can sign.
var ErrNoKey = errors.New("the file has no CA private key in PEM format")

// Authority signs certificates.
type Authority struct {
	cert *x509.Certificate
	key  crypto.Signer
}

// Pair is a certificate and its key in PEM form.
type Pair struct{ Cert, Key []byte }

// KeyType is the algorithm of a key.
type KeyType int

// The key types.
const (
	ECDSA KeyType = iota
	RSA
)

// rsaBits is the size that all RSA devices support.
const rsaBits = 2048

// KeyTypeOf returns the type of a certificate's key.
func KeyTypeOf(c *x509.Certificate) KeyType {
	if c.PublicKeyAlgorithm == x509.RSA {
		return RSA
	}
	return ECDSA
}

// New creates a CA with an ECDSA key.
func New(name string) (*Authority, error) { return NewWithKey(name, ECDSA) }

// NewWithKey creates a CA with a key of the given type.
func NewWithKey(name string, keyType KeyType) (*Authority, error) {
	key, err := newKey(keyType)
	if err != nil {
		return nil, err
	}
	template, err := template(name, lasts)
	if err != nil {
		return nil, err
	}
	template.IsCA, template.KeyUsage = true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create CA: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("create CA: %w", err)
	}
	return &Authority{cert: cert, key: key}, nil
}

// Load reads an authority from the files of its certificate and its key.
func Load(certFile, keyFile string) (*Authority, error) {
	cert, err := readBlock(certFile, blockCertificate)
	if err != nil {
		return nil, err
	}
	a := new(Authority)
	if a.cert, err = x509.ParseCertificate(cert); err != nil {
		return nil, fmt.Errorf("read %s: %w", certFile, err)
	}
	der, err := readBlock(keyFile, blockKey)
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", keyFile, err)
	}
	matches := false
	switch key := key.(type) {
	case *ecdsa.PrivateKey:
		a.key, matches = key, key.PublicKey.Equal(a.cert.PublicKey)
	case *rsa.PrivateKey:
		a.key, matches = key, key.PublicKey.Equal(a.cert.PublicKey)
	}
	if !matches {
		return nil, fmt.Errorf("read %s: %w: the key does not match the CA certificate in %s",
			keyFile, ErrNoKey, certFile)
	}
	return a, nil
}

func readBlock(file, kind string) ([]byte, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read CA: %w", err)
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == kind {
			return block.Bytes, nil
		}
	}
	return nil, fmt.Errorf("read CA: %s has no %s in PEM format", file, kind)
}

// Pair returns the authority itself.
func (a *Authority) Pair() (Pair, error) { return encode(a.cert.Raw, a.key) }

// Sign makes a certificate for a name, and for the hosts (names or IP addresses) at which its owner is found.
func (a *Authority) Sign(name string, valid time.Duration, hosts ...string) (Pair, error) {
	return a.SignSubject(pkix.Name{CommonName: name}, valid, hosts...)
}

// SignSubject is like Sign, for a subject with more than a common name.
func (a *Authority) SignSubject(subject pkix.Name, valid time.Duration, hosts ...string) (Pair, error) {
	return a.Issue(Request{Subject: subject, Validity: valid, Hosts: hosts})
}

// Request describes a certificate.
type Request struct {
	Subject  pkix.Name
	Validity time.Duration
	Hosts    []string // names and IP addresses
	KeyType  KeyType
	// ForDevices also lists each IPv4 address as a DNS name, because mbedTLS 2 and many modems compare only those.
	ForDevices bool
}

// Issue creates a certificate and its key.
func (a *Authority) Issue(r Request) (Pair, error) {
	name := r.Subject.CommonName
	key, err := newKey(r.KeyType)
	if err != nil {
		return Pair{}, err
	}
	template, err := template(name, r.Validity)
	if err != nil {
		return Pair{}, err
	}
	template.Subject = r.Subject
	template.KeyUsage, template.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	if r.KeyType == RSA { // for RSA key exchange
		template.KeyUsage |= x509.KeyUsageKeyEncipherment
	}
	for _, host := range r.Hosts {
		ip := net.ParseIP(host)
		if ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		}
		if ip == nil || r.ForDevices && !strings.Contains(host, ":") {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	if err != nil {
		return Pair{}, fmt.Errorf("sign certificate of %s: %w", name, err)
	}
	return encode(der, key)
}

func newKey(keyType KeyType) (key crypto.Signer, err error) {
	if keyType == RSA {
		key, err = rsa.GenerateKey(rand.Reader, rsaBits)
	} else {
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	if err != nil {
		return nil, fmt.Errorf("generate key: %w", err)
	}
	return key, nil
}

func template(name string, valid time.Duration) (*x509.Certificate, error) {
	serial := make([]byte, 16)
	if _, err := rand.Read(serial); err != nil {
		return nil, fmt.Errorf("generate serial number: %w", err)
	}
	serial[0] = serial[0]&0x7f | 0x40 // positive, and of one length
	now := time.Now()
	t := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-early), NotAfter: now.Add(valid), BasicConstraintsValid: true}
	t.SerialNumber = new(big.Int).SetBytes(serial)
	return t, nil
}

func encode(der []byte, key crypto.Signer) (Pair, error) {
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Pair{}, fmt.Errorf("encode key: %w", err)
	}
	return Pair{
		Cert: pem.EncodeToMemory(&pem.Block{Type: blockCertificate, Bytes: der}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: blockKey, Bytes: secret}),
	}, nil
}
