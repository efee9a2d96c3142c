package mqtt

import (
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
)

// WithLegacy lets devices in whose TLS is old. Ciphers that can be broken in practice, as RC4, stay out.
func WithLegacy(c *tls.Config) *tls.Config {
	var suites []uint16
	for _, s := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if !strings.Contains(s.Name, "RC4") && !strings.Contains(s.Name, "3DES") {
			suites = append(suites, s.ID)
		}
	}
	c = c.Clone()
	c.MinVersion, c.CipherSuites = tls.VersionTLS10, suites
	if current := c.GetConfigForClient; current != nil { // certificates that follow their files
		c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			now, err := current(hello)
			if now != nil {
				now = now.Clone()
				now.MinVersion, now.CipherSuites = tls.VersionTLS10, suites
			}
			return now, err
		}
	}
	return c
}

// Load returns what the listeners with TLS need, from the files unless Config is set.
func (t *TLSConfig) Load() (*tls.Config, error) {
	if t.Config != nil {
		return t.Config, nil
	}
	cert, err := tls.LoadX509KeyPair(t.Cert, t.Key)
	if err != nil {
		return nil, fmt.Errorf("load mqtt.tls certificate: %w", err)
	}
	c := &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12}
	if t.ClientCA != "" {
		pem, err := os.ReadFile(t.ClientCA)
		if err != nil {
			return nil, fmt.Errorf("load mqtt.tls.clientCA: %w", err)
		}
		c.ClientCAs = x509.NewCertPool()
		if !c.ClientCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("load mqtt.tls.clientCA: no certificate in %s", t.ClientCA)
		}
		c.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return c, nil
}

// HandshakeHint returns a function that gives the fix for the reason of a failed TLS handshake, or "" for any other
// reason. c is the configuration of the listeners.
func HandshakeHint(c *tls.Config, legacy bool) func(reason string) string {
	return func(reason string) string {
		has := func(text string) bool { return strings.Contains(reason, text) }
		if has("remote error: tls:") && has("certificate") {
			return "the device rejected the gateway's certificate. Check the device's clock and trusted CA. " +
				"Also check that mqtt.tls.cert covers the address that the device connects to"
		}
		if has("does not look like a TLS handshake") {
			return "the client does not use TLS, or it uses the PROXY protocol, but its address is not in proxyProtocol.from"
		}
		algorithms := has("tls: no cipher suite") || has("tls: peer doesn't support")
		var fixes []string
		if !legacy && (algorithms || has("unsupported versions")) {
			fixes = append(fixes, "set mqtt.tls.legacy for old TLS versions or cipher suites")
		}
		if algorithms && !hasRSAKey(c) {
			fixes = append(fixes, "use an RSA key in mqtt.tls.cert for devices without ECDSA")
		}
		return strings.Join(fixes, ", or ")
	}
}

func hasRSAKey(c *tls.Config) bool {
	if c.GetConfigForClient != nil {
		if current, err := c.GetConfigForClient(&tls.ClientHelloInfo{}); err == nil && current != nil {
			c = current
		}
	}
	return slices.ContainsFunc(c.Certificates, func(one tls.Certificate) bool {
		_, ok := one.PrivateKey.(*rsa.PrivateKey)
		return ok
	})
}
