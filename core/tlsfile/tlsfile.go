// Package tlsfile keeps TLS configurations whose certificates lie in PEM files and are read
// again when the files change, so that a renewed certificate needs no restart.
//
// Files are looked at when a handshake begins, at most once in CheckEvery; no goroutine runs.
// A file that cannot be read or does not fit its key leaves what was in force, and is reported
// once per change. Connections that stand are not touched.
package tlsfile

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"sluice/core/filewatch"
)

// CheckEvery is how old a loaded certificate may be before its files are looked at again.
// Renewals come days ahead of an expiry; a stat per handshake would only cost.
const CheckEvery = 10 * time.Second

// ErrNoCertificates is returned when a CA file holds no PEM certificate.
var ErrNoCertificates = errors.New("contains no PEM certificate")

// Files names the PEM files of one end.
type Files struct {
	Cert, Key string // own certificate with its chain; may be empty for a client
	CA        string // who signs the other end's; empty for the system's on a client, for no client certificates on a server
}

// Source hands out configurations that follow their files.
type Source struct {
	files  Files
	logger *slog.Logger
	// Check may refuse a client, in the handshake, whose certificate is valid otherwise. Set it before the first connection; nil: none is refused.
	Check func(state tls.ConnectionState, remote net.Addr) error
	// Gateways accepts client certificates of a gateway CA. The owner must then treat those clients as gateways, whatever
	// their subjects are. Set it before the first connection.
	Gateways bool

	mu struct {
		sync.Mutex
		checked time.Time
		watch   filewatch.Watch
		loaded
	}
}

// loaded is what one reading of the files gave.
type loaded struct {
	cert *tls.Certificate
	pool *x509.CertPool
	ends map[string]time.Time // by file
}

// Open reads the files. A nil logger discards.
func Open(f Files, logger *slog.Logger) (*Source, error) {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	s := &Source{files: f, logger: logger}
	s.mu.watch.Mark(f.paths()...)
	l, err := f.load()
	if err != nil {
		return nil, err
	}
	s.mu.loaded, s.mu.checked = l, time.Now()
	return s, nil
}

func (f Files) load() (l loaded, err error) {
	l.ends = map[string]time.Time{}
	if f.Cert != "" {
		cert, err := f.loadPair()
		if err != nil {
			return l, fmt.Errorf("load certificate %s with key %s: %w", f.Cert, f.Key, err)
		}
		l.cert, l.ends[f.Cert] = &cert, chainEnd(cert.Certificate)
	}
	if f.CA != "" {
		pem, err := os.ReadFile(f.CA)
		if err != nil {
			return l, fmt.Errorf("load trusted certificates: %w", err)
		}
		l.pool = x509.NewCertPool()
		if !l.pool.AppendCertsFromPEM(pem) {
			return l, fmt.Errorf("load trusted certificates: %s %w", f.CA, ErrNoCertificates)
		}
		l.ends[f.CA] = authoritiesEnd(pem)
	}
	return l, nil
}

// loadPair reads a file that has both the certificate and the key only once, because it may be replaced at any time.
func (f Files) loadPair() (tls.Certificate, error) {
	if f.Cert != f.Key {
		return tls.LoadX509KeyPair(f.Cert, f.Key)
	}
	text, err := os.ReadFile(f.Cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(text, text)
}

func (f Files) paths() []string { return []string{f.Cert, f.Key, f.CA} }

// current returns what is in force, after a look at the files when the last one was too long ago.
func (s *Source) current() loaded {
	s.mu.Lock()
	defer s.mu.Unlock()
	every := CheckEvery
	if c := s.mu.loaded.cert; c != nil && c.Leaf != nil && time.Until(c.Leaf.NotAfter) < CheckEvery {
		every = CheckEvery / 100 // a late renewal must be in use before the expiry
	}
	if time.Since(s.mu.checked) < every {
		return s.mu.loaded
	}
	s.mu.checked = time.Now()
	if changed, _ := s.mu.watch.Changed(s.files.paths()...); changed { // loading reports a missing file
		s.reloadLocked()
	}
	return s.mu.loaded
}

func (s *Source) reloadLocked() error {
	l, err := s.files.load()
	if err != nil {
		s.logger.Error("cannot load the changed certificate; keeping the previous one", "error", err)
		return err
	}
	s.mu.loaded = l
	s.logger.Info("reloaded the certificate", "cert", s.files.Cert, "ca", s.files.CA)
	return nil
}

// Certificate returns the end's own certificate, nil when it has none.
func (s *Source) Certificate() *x509.Certificate {
	if cert := s.current().cert; cert != nil {
		return cert.Leaf
	}
	return nil
}

// KeyPair returns the end's own certificate chain and key, nil when it has none. The caller must not modify it.
func (s *Source) KeyPair() *tls.Certificate { return s.current().cert }

// Look reads the files now if they have changed, without waiting for the next regular look.
func (s *Source) Look() {
	s.mu.Lock()
	s.mu.checked = time.Time{}
	s.mu.Unlock()
	s.current()
}

// Reload reads the files at once. When it returns an error, which it has logged, the certificate before stays.
func (s *Source) Reload() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.checked = time.Now()
	s.mu.watch.Mark(s.files.paths()...)
	return s.reloadLocked()
}

// Server returns a configuration for a listener. With a CA file clients must show a certificate.
func (s *Source) Server() *tls.Config { return s.ServerAsking(tls.RequireAndVerifyClientCert) }

// ServerAsking is Server with another rule for clients where there is a CA file.
func (s *Source) ServerAsking(auth tls.ClientAuthType) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			l := s.current()
			c := &tls.Config{MinVersion: tls.VersionTLS12}
			if l.cert != nil {
				c.Certificates = []tls.Certificate{*l.cert}
			}
			if l.pool != nil {
				c.ClientAuth, c.ClientCAs = auth, l.pool
			}
			c.VerifyConnection = func(state tls.ConnectionState) error {
				if err := s.checkIssuer(state.PeerCertificates); err != nil || s.Check == nil {
					return err
				}
				return s.Check(state, hello.Conn.RemoteAddr())
			}
			return c, nil
		},
	}
}

// VerifyClient checks a client's certificate chain against the CA file, as a handshake on this listener would.
func (s *Source) VerifyClient(chain []*x509.Certificate) error {
	roots := s.current().pool
	if len(chain) == 0 || roots == nil {
		return errors.New("cannot verify the client: it presented no client certificate, or no CA is configured")
	}
	o := x509.VerifyOptions{
		Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(o); err != nil {
		return err
	}
	return s.checkIssuer(chain)
}

// Shared tells whether one of the certificates in two CA files is the same.
func Shared(one, other string) bool {
	known := map[string]bool{}
	for _, der := range certificatesIn(one) {
		known[string(der)] = true
	}
	return slices.ContainsFunc(certificatesIn(other), func(der []byte) bool { return known[string(der)] })
}

// certificatesIn returns the certificates of a PEM file; none where it cannot be read.
func certificatesIn(file string) (out [][]byte) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			out = append(out, block.Bytes)
		}
	}
	return out
}

// Client returns a configuration for one connection to the named server, as the files are
// now: ask for a new one for every connection that shall see renewed authorities.
func (s *Source) Client(serverName string) *tls.Config {
	l := s.current()
	return &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: serverName, RootCAs: l.pool,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if cert := s.current().cert; cert != nil {
				return cert, nil
			}
			return &tls.Certificate{}, nil
		},
	}
}

// ClientOf is Client for a server that may have a certificate for any of the names and IP addresses.
func (s *Source) ClientOf(names []string) *tls.Config {
	c := s.Client("")
	for _, name := range names {
		if net.ParseIP(name) == nil && c.ServerName == "" {
			c.ServerName = name // is sent to the server
		}
	}
	c.InsecureSkipVerify = true // VerifyConnection does it: the package checks one name alone
	c.VerifyConnection = func(state tls.ConnectionState) error { return verify(state.PeerCertificates, c.RootCAs, names) }
	return c
}

func verify(chain []*x509.Certificate, roots *x509.CertPool, names []string) error {
	if len(chain) == 0 {
		return errors.New("the server presented no certificate")
	}
	if FromGatewayCA(chain[0]) {
		return fmt.Errorf("verify the server's certificate: %w", ErrGatewayOnly)
	}
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(o); err != nil {
		return fmt.Errorf("verify the server's certificate: %w", err)
	}
	first := errors.New("no host name to check the server's certificate against")
	for i, name := range names {
		err := chain[0].VerifyHostname(name)
		if err == nil {
			return nil
		}
		if i == 0 {
			first = err
		}
	}
	return fmt.Errorf("verify the server's certificate: %w", first)
}
