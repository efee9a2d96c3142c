package tlsfile

import (
	"crypto/x509"
	"errors"
	"slices"
)

// GatewayCAUnit is the organizational unit in the subject of a gateway CA: an intermediate CA whose key is on the core
// nodes, and whose certificates are valid only for gateways. The root signs that subject and forbids further CAs below
// it, so every certificate that is made with the key names the unit in its issuer.
const GatewayCAUnit = "Sluice gateway CA"

// ErrGatewayOnly is returned for a certificate of a gateway CA where the peer must not be a gateway.
var ErrGatewayOnly = errors.New("the certificate is from the gateway CA, so it is valid only for a gateway, " +
	"and as a client certificate only on nodes that have the enrolment settings")

// FromGatewayCA reports whether the issuer of a certificate is a gateway CA. It verifies nothing.
func FromGatewayCA(c *x509.Certificate) bool {
	return slices.Contains(c.Issuer.OrganizationalUnit, GatewayCAUnit)
}

func (s *Source) checkIssuer(chain []*x509.Certificate) error {
	if len(chain) > 0 && !s.Gateways && FromGatewayCA(chain[0]) {
		return ErrGatewayOnly
	}
	return nil
}
