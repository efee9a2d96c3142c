package identity

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
)

// DevicesFile returns the file with the key and the certificate that devices see. It begins as a copy of File and keeps
// that key, because some devices pin it. The copy is made now if it is missing or corrupt.
func (id *Identity) DevicesFile() (string, error) {
	pair, err := id.forDevices()
	if pair.Leaf == nil {
		return id.File, err // whoever opens it reports what is wrong
	}
	return id.DevicesName(), err
}

// DevicesName returns the name of that file, which may not exist.
func (id *Identity) DevicesName() string { return strings.TrimSuffix(id.File, ".pem") + "-devices.pem" }

// forDevices returns the zero value before the gateway has joined.
func (id *Identity) forDevices() (tls.Certificate, error) {
	pair, err := id.read(id.DevicesName())
	if err != nil || pair.Leaf != nil {
		return pair, err
	}
	if pair, err = id.read(id.File); err != nil || pair.Leaf == nil {
		return pair, err
	}
	return pair, id.write(id.DevicesName(), pair.PrivateKey, pair.Certificate)
}

// deviceRequest returns a signing request for the devices' key, or nil if their certificate matches the gateway's.
func deviceRequest(devices tls.Certificate, own *x509.Certificate) ([]byte, error) {
	c := devices.Leaf
	if c == nil || own == nil || c.Equal(own) || c.Subject.SerialNumber == own.SerialNumber.Text(16) {
		return nil, nil
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, new(x509.CertificateRequest), devices.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("create a signing request: %w", err)
	}
	return csr, nil
}

// renewForDevices stores the chain for the devices' key. A node of an earlier release returns none. Devices then get
// the gateway's own key, which is better than a certificate that expires.
func (id *Identity) renewForDevices(devices, own tls.Certificate, chain [][]byte) error {
	if chain == nil {
		return id.write(id.DevicesName(), own.PrivateKey, own.Certificate)
	}
	return id.write(id.DevicesName(), devices.PrivateKey, chain)
}
