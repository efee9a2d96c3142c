package opcua

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"sluice/core/vfs"
)

// The generated certificate lies in the data directory, where backups include it.
const (
	identityFile    = "opcua-client.pem" // with the key
	certificateFile = "opcua-client.der" // for import into a server
	// keyBits is the one size that all security policies accept.
	keyBits = 2048
)

// identity is the client's certificate.
type identity struct {
	chain []byte // DER
	key   *rsa.PrivateKey
	uri   string
	file  string // that an operator gives to the server
}

// identity loads the client certificate, or generates it. Without security there is none.
func (s *Server) identity(fsys vfs.FS, dataDir string) (*identity, error) {
	if s.Security == securityNone {
		return &identity{uri: "urn:sluice:gateway"}, nil
	}
	if s.Cert != "" {
		pair, err := tls.LoadX509KeyPair(s.Cert, s.Key)
		return newIdentity(pair, s.Cert, err)
	}
	file := filepath.Join(dataDir, identityFile)
	text, err := vfs.ReadFile(fsys, file)
	if errors.Is(err, fs.ErrNotExist) {
		text, err = generateIdentity(fsys, dataDir)
	}
	if err != nil {
		return nil, fmt.Errorf("client certificate: %w", err)
	}
	pair, err := tls.X509KeyPair(text, text)
	id, err := newIdentity(pair, file, err)
	if err == nil {
		id.file = filepath.Join(dataDir, certificateFile)
	}
	return id, err
}

func newIdentity(pair tls.Certificate, file string, err error) (*identity, error) {
	if err != nil {
		return nil, fmt.Errorf("client certificate %s: %w", file, err)
	}
	key, ok := pair.PrivateKey.(*rsa.PrivateKey)
	if !ok || len(pair.Leaf.URIs) == 0 {
		return nil, fmt.Errorf("client certificate %s: OPC UA requires an RSA key and an application URI "+
			"in the subject alternative names", file)
	}
	return &identity{bytes.Join(pair.Certificate, nil), key, pair.Leaf.URIs[0].String(), file}, nil
}

// generateIdentity uses fixed dates, because the clocks of gateways and controllers can be wrong by decades.
func generateIdentity(fsys vfs.FS, dataDir string) ([]byte, error) {
	key, err := rsa.GenerateKey(rand.Reader, keyBits)
	if err != nil {
		return nil, err
	}
	keyID := sha256.Sum256(key.N.Bytes())
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: fmt.Sprintf("Sluice gateway %x", keyID[:4]), Organization: []string{"Sluice"}},
		URIs:      []*url.URL{{Scheme: "urn", Opaque: fmt.Sprintf("sluice:gateway:%x", keyID[:8])}},
		NotBefore: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC), NotAfter: time.Date(2049, 12, 31, 0, 0, 0, 0, time.UTC),
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageContentCommitment | x509.KeyUsageKeyEncipherment |
			x509.KeyUsageDataEncipherment | x509.KeyUsageCertSign,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
		SubjectKeyId: keyID[:20], AuthorityKeyId: keyID[:20], BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return nil, err
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})...)
	if err := fsys.MkdirAll(dataDir); err != nil {
		return nil, err
	}
	if err := vfs.WriteFile(fsys, filepath.Join(dataDir, certificateFile), der); err != nil {
		return nil, err
	}
	return text, vfs.WriteFile(fsys, filepath.Join(dataDir, identityFile), text)
}

// untrustedError reports a server certificate that Server.Trust does not cover.
type untrustedError struct {
	certificate *x509.Certificate
	reason      string
}

// Certificate returns the subject, and the fingerprint in the form of Server.Trust.
func (e untrustedError) Certificate() (subject, trust string) {
	return e.certificate.Subject.String(), fmt.Sprintf("sha256:%x", sha256.Sum256(e.certificate.Raw))
}

func (e untrustedError) Error() string {
	subject, trust := e.Certificate()
	return fmt.Sprintf("the server's certificate %q is not trusted%s; "+
		"if the server shows the same fingerprint, set trust to %s", subject, e.reason, trust)
}

// verify checks the server's certificate. A pinned one is accepted whatever its dates and host names.
func (s *Server) verify(der []byte) error {
	chain, err := x509.ParseCertificates(der)
	if err != nil {
		return fmt.Errorf("the server's certificate is invalid: %w", err)
	}
	if len(chain) == 0 {
		return errors.New("the server sent no certificate")
	}
	leaf := chain[0]
	if fingerprint, pinned := s.fingerprint(); pinned || s.Trust == "" {
		if fingerprint != fmt.Sprintf("%x", sha256.Sum256(leaf.Raw)) {
			return untrustedError{leaf, ""}
		}
		return nil
	}
	trusted, err := readCertificates(s.Trust)
	if err != nil {
		return fmt.Errorf("trust: %w", err)
	}
	u, _ := url.Parse(s.URL) // validated
	o := x509.VerifyOptions{DNSName: u.Hostname(), Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	for _, c := range trusted {
		if c.Equal(leaf) {
			return nil
		}
		o.Roots.AddCert(c)
	}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	if _, err := leaf.Verify(o); err != nil {
		return untrustedError{leaf, " (" + err.Error() + ")"}
	}
	return nil
}

func readCertificates(file string) ([]*x509.Certificate, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var der []byte
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			der = append(der, block.Bytes...)
		}
	}
	if der == nil {
		der = data
	}
	all, err := x509.ParseCertificates(der)
	if err != nil || len(all) == 0 {
		return nil, fmt.Errorf("%s: must contain certificates in PEM or DER", file)
	}
	return all, nil
}
