package device

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"sync"
	"time"

	"sluice/core/tlsfile"
)

// Listener returns the configuration of a listener that accepts devices' certificates: those of base's CAs, of the
// gateway's own CA, and of the fleet.
//
// If base requires certificates and optional is false, the handshake fails without a valid one. Otherwise it accepts
// any certificate and Login verifies it, because many devices present their manufacturer's certificate whenever they
// are asked for one, and authenticate with a password.
func (r *Registry) Listener(base *tls.Config, optional bool) *tls.Config {
	c := base.Clone()
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		now := base
		if base.GetConfigForClient != nil { // certificates that follow their files
			current, err := base.GetConfigForClient(hello)
			if err != nil {
				return nil, err
			}
			if current != nil {
				now = current
			}
		}
		now = now.Clone()
		now.GetConfigForClient, now.Time = nil, r.now
		r.requestCertificates(now, optional)
		return now, nil
	}
	return c
}

func (r *Registry) requestCertificates(c *tls.Config, optional bool) {
	own, fleet := r.authorityNow(), r.Config.Topic != ""
	if c.ClientCAs == nil && own == nil && !fleet {
		return
	}
	required := c.ClientCAs != nil && !optional && c.ClientAuth == tls.RequireAndVerifyClientCert
	t := r.trust.Load()
	if t == nil || t.base != c.ClientCAs || t.own != own {
		t = newTrust(c.ClientCAs, own)
		r.trust.Store(t)
	}
	c.ClientCAs = t.roots
	if fleet { // its CAs are too many to name, and without names a client presents the certificate that it has
		c.ClientCAs = nil
	}
	if _, known := r.earliest(); required && known && !fleet {
		return
	}
	if c.ClientAuth = tls.RequestClientCert; required {
		c.ClientAuth = tls.RequireAnyClientCert
	}
	c.VerifyConnection = func(state tls.ConnectionState) error { // also when a session is resumed
		if !required {
			return nil
		}
		_, err := r.verifyCached(state.PeerCertificates)
		return err
	}
}

// trust holds the CAs of devices, and the certificates that were verified with them. HTTP authenticates every
// request, so without the cache each request would cost a signature check.
type trust struct {
	base, roots *x509.CertPool
	own         *authority

	mu struct {
		sync.Mutex
		verified map[string]verification // by fingerprint
	}
}

type verification struct {
	chains [][]*x509.Certificate
	at     time.Time
}

const (
	// verifiedMax limits the cache, at about 5 kB per certificate. A full cache is emptied.
	verifiedMax = 4096
	// verifiedFor is how long a verification is reused, and so how late the expiry of a CA is noticed.
	verifiedFor = time.Minute
)

func newTrust(base *x509.CertPool, own *authority) *trust {
	t := &trust{base: base, own: own, roots: x509.NewCertPool()} // nil would stand for the system's CAs
	t.mu.verified = map[string]verification{}
	if base != nil {
		t.roots = base.Clone()
	}
	for _, c := range own.certificates() {
		t.roots.AddCert(c)
	}
	return t
}

// verifyCached returns the chains that lead from a presented certificate to the listener's CAs.
func (r *Registry) verifyCached(presented []*x509.Certificate) ([][]*x509.Certificate, error) {
	t := r.trust.Load()
	if t == nil { // the connection is not from Listener
		t = newTrust(nil, r.authorityNow())
		r.mu.RLock()
		for _, ca := range r.mu.authorities {
			t.roots.AddCert(ca)
		}
		r.mu.RUnlock()
	}
	if r.isFleets(presented[0]) {
		return [][]*x509.Certificate{presented}, r.verify(presented, t.roots)
	}
	key := digestOf(presented[0].Raw)
	t.mu.Lock()
	v, ok := t.mu.verified[key]
	t.mu.Unlock()
	if ok && time.Since(v.at) < verifiedFor && r.now().Before(presented[0].NotAfter) {
		return v.chains, nil
	}
	chains, err := r.verifyChain(presented, t.roots)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.mu.verified) >= verifiedMax {
		clear(t.mu.verified)
	}
	t.mu.verified[key] = verification{chains, time.Now()}
	return chains, nil
}

// verify checks that a gateway of the fleet has issued the certificate to its device, or that one of roots signed it.
func (r *Registry) verify(presented []*x509.Certificate, roots *x509.CertPool) error {
	c := presented[0]
	if !r.isFleets(c) {
		_, err := r.verifyChain(presented, roots)
		return err
	}
	if now := r.validationTime(presented[:1]); now.Before(c.NotBefore) || now.After(c.NotAfter) {
		return x509.CertificateInvalidError{Cert: c, Reason: x509.Expired,
			Detail: fmt.Sprintf("the certificate is valid only from %v to %v", c.NotBefore, c.NotAfter)}
	}
	return nil
}

func (r *Registry) verifyChain(presented []*x509.Certificate, roots *x509.CertPool) ([][]*x509.Certificate, error) {
	if tlsfile.FromGatewayCA(presented[0]) {
		return nil, fmt.Errorf("verify the device's certificate: %w", tlsfile.ErrGatewayOnly)
	}
	o := x509.VerifyOptions{
		Roots: roots, Intermediates: x509.NewCertPool(), CurrentTime: r.validationTime(presented),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for _, c := range presented[1:] {
		o.Intermediates.AddCert(c)
	}
	chains, err := presented[0].Verify(o)
	if err != nil {
		return nil, fmt.Errorf("verify the device's certificate: %w", err)
	}
	return chains, nil
}

// validationTime returns the time as of which certificates are validated. While the clock is not set, that is the
// earliest possible time at which they and their CAs are valid, so those that are known to have expired are rejected.
func (r *Registry) validationTime(presented []*x509.Certificate) time.Time {
	t, known := r.earliest()
	if known {
		return t
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, c := range presented {
		t = later(t, c.NotBefore)
		for _, ca := range r.mu.authorities {
			if string(ca.RawSubject) == string(c.RawIssuer) {
				t = later(t, ca.NotBefore)
			}
		}
	}
	return t
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
