package authority

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"time"
)

const blockList = "X509 CRL"

// Revoke returns the revocation list that takes the place of another one, with these certificates in addition. Both are in PEM form; nil is for the first one. The list
// is valid as long as the authority, so that it needs no renewal while nothing is revoked.
func (a *Authority) Revoke(before []byte, certs ...*x509.Certificate) ([]byte, error) {
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now().Add(-early), NextUpdate: a.cert.NotAfter}
	if before != nil {
		old, err := a.ownList(before)
		if err != nil {
			return nil, fmt.Errorf("read revocation list: %w", err)
		}
		list.Number.Add(old.Number, list.Number)
		list.RevokedCertificateEntries = old.RevokedCertificateEntries
	}
	for _, c := range certs {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: c.SerialNumber, RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, a.cert, a.key)
	if err != nil {
		return nil, fmt.Errorf("sign revocation list: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: blockList, Bytes: der}), nil
}

// Signed tells whether the authority has signed a certificate.
func (a *Authority) Signed(c *x509.Certificate) bool { return c.CheckSignatureFrom(a.cert) == nil }

func (a *Authority) ownList(text []byte) (*x509.RevocationList, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != blockList {
		return nil, errors.New("the file has no CRL in PEM format")
	}
	list, err := x509.ParseRevocationList(block.Bytes)
	if err != nil {
		return nil, err
	}
	if list.Number == nil {
		return nil, errors.New("the CRL has no CRL number extension")
	}
	return list, list.CheckSignatureFrom(a.cert)
}
