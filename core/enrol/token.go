package enrol

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"strings"
)

const (
	tokenPrefix = "sluice1"
	secretChars = 26 // 128 bits in base32
	pinBytes    = 20
)

// Token admits gateways to one cluster.
type Token struct {
	Secret string
	pin    string
}

// NewToken returns a token with a random secret, for the cluster whose nodes have certificates of root.
func NewToken(root *x509.Certificate) Token {
	return Token{Secret: rand.Text()[:secretChars], pin: pinOf(root)}
}

// ParseToken is the inverse of [Token.String]. Its error does not contain the text.
func ParseToken(text string) (Token, error) {
	parts := strings.Split(strings.TrimSpace(text), ".")
	if len(parts) != 3 || parts[0] != tokenPrefix || len(parts[1]) != secretChars || len(parts[2]) != 2*pinBytes {
		return Token{}, errors.New("invalid join token: use the whole line that `sluice gateways token` printed")
	}
	return Token{Secret: parts[1], pin: parts[2]}, nil
}

// String returns the token, including its secret.
func (t Token) String() string { return tokenPrefix + "." + t.Secret + "." + t.pin }

// Pins reports whether root is the CA of the token's cluster.
func (t Token) Pins(root *x509.Certificate) bool { return t.pin == pinOf(root) }

func pinOf(root *x509.Certificate) string {
	sum := sha256.Sum256(root.Raw)
	return hex.EncodeToString(sum[:pinBytes])
}
