package authority

import (
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"time"

	"sluice/core/tlsfile"
)

// NewGatewayCA creates the intermediate CA with which nodes sign the certificates of gateways. It expires with a.
func (a *Authority) NewGatewayCA() (Pair, error) {
	key, err := newKey(RSA) // devices verify its signature
	if err != nil {
		return Pair{}, err
	}
	t, err := template("Sluice gateways", time.Until(a.cert.NotAfter))
	if err != nil {
		return Pair{}, err
	}
	t.Subject.OrganizationalUnit = []string{tlsfile.GatewayCAUnit}
	t.IsCA, t.MaxPathLenZero, t.KeyUsage = true, true, x509.KeyUsageCertSign
	der, err := x509.CreateCertificate(rand.Reader, t, a.cert, key.Public(), a.key)
	if err != nil {
		return Pair{}, fmt.Errorf("create the gateway CA: %w", err)
	}
	return encode(der, key)
}
