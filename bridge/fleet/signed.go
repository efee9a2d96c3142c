package fleet

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// ConfigBytesMax bounds a configuration that is sent: gateways fetch it over poor links.
// Limit: Size of a remote configuration.
const ConfigBytesMax = 256 << 10

// signedBytesMax bounds what is read: the configuration as JSON, which writes a byte with six at most, and the rest.
const signedBytesMax = 6*ConfigBytesMax + 4096

var (
	// ErrSignature is returned for a configuration that the key's owner has not signed, or not so.
	ErrSignature = errors.New("the configuration's signature does not match remote.publicKey")
	// ErrKey is returned for text that is no key of the right kind.
	ErrKey = errors.New("not an Ed25519 key")
)

// Signed is a configuration as it stands in its topic.
type Signed struct {
	To        string `json:"to"`       // name, name/id, or Everybody
	Revision  int64  `json:"revision"` // only grows: an old one that comes again is not taken
	Config    string `json:"config"`   // YAML that stands above the gateway's own file
	Signature []byte `json:"signature"`
}

// signed is what the signature covers. Only Config, which comes last, can hold a line feed that matters.
func (s *Signed) signed() []byte {
	return []byte("sluice.gateway-config 1\n" + strconv.Quote(s.To) + "\n" + strconv.FormatInt(s.Revision, 10) + "\n" + s.Config)
}

// Sign makes a signed configuration.
func Sign(key ed25519.PrivateKey, to string, revision int64, config string) Signed {
	s := Signed{To: to, Revision: revision, Config: config}
	s.Signature = ed25519.Sign(key, s.signed())
	return s
}

// Verify says whether the owner of the key has signed it.
func (s *Signed) Verify(key ed25519.PublicKey) error {
	if !ed25519.Verify(key, s.signed(), s.Signature) {
		return ErrSignature
	}
	return nil
}

// Encode returns it as it stands in its topic.
func (s *Signed) Encode() []byte {
	text, err := json.Marshal(s)
	if err != nil {
		panic("BUG: a signed configuration does not encode: " + err.Error())
	}
	return text
}

// DecodeSigned reads what stands in the topic. It does not look at the signature.
func DecodeSigned(text []byte) (Signed, error) {
	var s Signed
	if len(text) > signedBytesMax {
		return s, fmt.Errorf("decode the remote configuration: it is longer than %d bytes", signedBytesMax)
	}
	if err := json.Unmarshal(text, &s); err != nil {
		return s, fmt.Errorf("decode configuration: %w", err)
	}
	if s.Revision <= 0 || len(s.Config) > ConfigBytesMax {
		return s, fmt.Errorf("decode the remote configuration: invalid revision (%d) or size (%d bytes)",
			s.Revision, len(s.Config))
	}
	return s, nil
}

// IsFor says whether somebody to whom a configuration is sent is that gateway.
func IsFor(to, name, id string) bool { return to == Everybody || to == name || to == name+"/"+id }

// NextRevision is a number above last: the time, so that it goes on growing when a topic is lost with all that stood in it.
func NextRevision(now time.Time, last int64) int64 {
	n, err := strconv.ParseInt(now.UTC().Format("20060102150405"), 10, 64)
	if err != nil {
		panic("BUG: derive a remote configuration's revision number from the current time: " + err.Error())
	}
	return max(n, last+1)
}

// privateKind is the PEM type of a private key in PKCS #8, as OpenSSL writes it too.
const privateKind = "PRIVATE KEY"

// NewKey makes a private key, as a PEM file has it.
func NewKey() ([]byte, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: privateKind, Bytes: der}), nil
}

// ParsePrivate reads what NewKey has written.
func ParsePrivate(text []byte) (ed25519.PrivateKey, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != privateKind {
		return nil, fmt.Errorf("%w: expected a PEM file with a %s", ErrKey, privateKind)
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrKey, err)
	}
	private, ok := key.(ed25519.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("%w: the key uses an unsupported algorithm", ErrKey)
	}
	return private, nil
}

// FormatPublic writes the public half of a key in one line: what stands between the first and the last line of its PEM file.
func FormatPublic(key ed25519.PrivateKey) string {
	der, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		panic("BUG: a public key does not encode: " + err.Error())
	}
	return base64.StdEncoding.EncodeToString(der)
}

// ParsePublic reads what FormatPublic has written.
func ParsePublic(text string) (ed25519.PublicKey, error) {
	der, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrKey, err)
	}
	key, err := x509.ParsePKIXPublicKey(der)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrKey, err)
	}
	public, ok := key.(ed25519.PublicKey)
	if !ok {
		return nil, fmt.Errorf("%w: the key uses an unsupported algorithm", ErrKey)
	}
	return public, nil
}
