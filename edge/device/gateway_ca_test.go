package device

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"testing"

	"sluice/core/tlsfile"
)

// The devices' CA may be the cluster's root, and the nodes have the key of the gateway CA below it.
func TestCertificateOfTheGatewayCAIsNoDevices(t *testing.T) {
	chain := []*x509.Certificate{{Issuer: pkix.Name{OrganizationalUnit: []string{tlsfile.GatewayCAUnit}}}}
	var c Credentials
	c.Prove(tls.ConnectionState{PeerCertificates: chain, VerifiedChains: [][]*x509.Certificate{chain}})
	_, err := new(Registry).verifyChain(chain, x509.NewCertPool())
	if c.Certificate != nil || !errors.Is(err, tlsfile.ErrGatewayOnly) {
		t.Errorf("it is accepted as verified: %t; verification returns %v", c.Certificate != nil, err)
	}
}
