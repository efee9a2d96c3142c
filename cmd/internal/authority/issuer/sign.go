package issuer

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"errors"
	"fmt"
	"math/big"
	"net"
	"slices"
	"strings"
	"time"

	"sluice/core/acl"
	"sluice/core/tlsfile"
)

const (
	// backdateMax is how long before its issue a certificate is valid at most, for devices with slow clocks.
	backdateMax = 24 * time.Hour
	// Larger RSA keys would let a client without credentials waste CPU time.
	rsaBitsMin, rsaBitsMax = 2048, 4096

	serialBytes = 16
	serialMark  = 0x40 << 56 // keeps serial numbers positive and of one length
)

var loopback = []string{"localhost", "127.0.0.1", "::1"}

// CheckCA returns an error unless listeners would restrict the certificates of a CA to gateways.
func CheckCA(ca *x509.Certificate) error {
	if !ca.IsCA || !ca.MaxPathLenZero || !slices.Contains(ca.Subject.OrganizationalUnit, tlsfile.GatewayCAUnit) {
		return fmt.Errorf("the certificate of %s is not a gateway CA, which has OU=%s and a path length of 0: "+
			"create one with `sluice init DIR --enrolment`", ca.Subject, tlsfile.GatewayCAUnit)
	}
	return nil
}

// parseCSR returns a signing request whose sender has its key.
func parseCSR(der []byte) (*x509.CertificateRequest, error) {
	csr, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, fmt.Errorf("invalid signing request: %w", err)
	}
	switch key := csr.PublicKey.(type) {
	case *ecdsa.PublicKey:
		if key.Params().BitSize >= 256 {
			return csr, csr.CheckSignature()
		}
	case *rsa.PublicKey:
		if bits := key.N.BitLen(); bits >= rsaBitsMin && bits <= rsaBitsMax {
			return csr, csr.CheckSignature()
		}
	}
	return nil, errors.New("unsupported key: use ECDSA with at least 256 bits, or RSA with 2048 to 4096 bits")
}

// sign returns a certificate for g with the stamp g.Latest, followed by its CA.
func sign(
	ca *tls.Certificate, g *Gateway, key any, now time.Time, lifetime time.Duration,
) ([]*x509.Certificate, error) {
	if err := CheckCA(ca.Leaf); err != nil {
		return nil, err
	}
	serial := make([]byte, serialBytes)
	binary.BigEndian.PutUint64(serial, uint64(g.Latest)|serialMark)
	_, _ = rand.Read(serial[8:]) // it never fails
	t := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial), BasicConstraintsValid: true,
		Subject:   pkix.Name{CommonName: g.Name, OrganizationalUnit: []string{acl.RoleGateway}},
		NotBefore: now.Add(-min(backdateMax, lifetime/10)), NotAfter: now.Add(min(lifetime, ca.Leaf.NotAfter.Sub(now))),
		KeyUsage:    usageOf(key),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range slices.Concat(g.Hosts, loopback) {
		if ip := net.ParseIP(host); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		}
		if !strings.Contains(host, ":") { // mbedTLS 2 and many modems compare an IPv4 address only with DNS names
			t.DNSNames = append(t.DNSNames, host)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, t, ca.Leaf, key, ca.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of %s: %w", g.Name, err)
	}
	leaf, err := x509.ParseCertificate(der)
	return []*x509.Certificate{leaf, ca.Leaf}, err
}

// signForDevices returns a chain like that of a gateway's certificate, for another key and only for a server. It is not
// recorded, because no node accepts it, and it allows nothing that the gateway's certificate does not.
func signForDevices(ca *tls.Certificate, like *x509.Certificate, request []byte) ([][]byte, error) {
	csr, err := parseCSR(request)
	if err != nil {
		return nil, err
	}
	t := &x509.Certificate{
		Subject:   pkix.Name{CommonName: like.Subject.CommonName, SerialNumber: like.SerialNumber.Text(16)},
		NotBefore: like.NotBefore, NotAfter: like.NotAfter, DNSNames: like.DNSNames, IPAddresses: like.IPAddresses,
		KeyUsage: usageOf(csr.PublicKey), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, t, ca.Leaf, csr.PublicKey, ca.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate that devices see: %w", err)
	}
	return [][]byte{der, ca.Leaf.Raw}, nil
}

func usageOf(key any) x509.KeyUsage {
	if _, ok := key.(*rsa.PublicKey); ok { // for RSA key exchange
		return x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment
	}
	return x509.KeyUsageDigitalSignature
}

// stampOf returns 0 for a serial number of another form.
func stampOf(c *x509.Certificate) int64 {
	serial := c.SerialNumber.Bytes()
	if len(serial) != serialBytes || serial[0] != serialMark>>56 {
		return 0
	}
	return int64(binary.BigEndian.Uint64(serial) &^ serialMark)
}

// hostsIn returns the hosts that sign was given.
func hostsIn(c *x509.Certificate) []string {
	hosts := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		if ip.To4() == nil {
			hosts = append(hosts, ip.String())
		}
	}
	return slices.DeleteFunc(hosts, func(host string) bool { return slices.Contains(loopback, host) })
}
