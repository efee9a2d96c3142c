package auth

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"fmt"
	"hash"
	"strings"
	"sync"
	"unicode"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

const (
	// IterationsMin and IterationsMax are Kafka's bounds of what a credential of SCRAM costs.
	// Limit: Fewest iterations of a SCRAM credential.
	IterationsMin = 4096
	// Limit: Most iterations of a SCRAM credential.
	IterationsMax = 16384
	saltBytes     = 24
	// userBytesMax is far above any name.
	// Limit: Size of a user name.
	userBytesMax = 1024
	// decoySearchMax bounds how many credentials are looked at for one of the right mechanism.
	decoySearchMax = 100
)

// hashOf returns the hash function of one of SCRAM's mechanisms.
func hashOf(mechanism int8) func() hash.Hash {
	if mechanism == meta.ScramSHA512 {
		return sha512.New
	}
	return sha256.New
}

// NewCredential returns what the cluster keeps of a password that its client has salted (RFC 5802).
func NewCredential(user string, mechanism int8, iterations int32, salt, salted []byte) (meta.Credential, *kcode.Refusal) {
	none := meta.Credential{}
	switch {
	case mechanism != meta.ScramSHA256 && mechanism != meta.ScramSHA512:
		return none, kcode.Refuse(kcode.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
	case user == "":
		return none, kcode.Refuse(kcode.UnacceptableCredential, "Username must not be empty")
	case len(user) > userBytesMax || strings.ContainsFunc(user, unicode.IsControl):
		return none, kcode.Refuse(kcode.UnacceptableCredential, "Username must have at most %d bytes and no control characters", userBytesMax)
	case iterations < IterationsMin:
		return none, kcode.Refuse(kcode.UnacceptableCredential, "Too few iterations")
	case iterations > IterationsMax:
		return none, kcode.Refuse(kcode.UnacceptableCredential, "Too many iterations")
	case len(salt) == 0 || len(salt) > userBytesMax:
		return none, kcode.Refuse(kcode.UnacceptableCredential, "The salt must have 1 to %d bytes", userBytesMax)
	case len(salted) == 0 || len(salted) > userBytesMax: // as Kafka, which does not look whether it is as long as the mechanism's hash
		return none, kcode.Refuse(kcode.UnacceptableCredential, "The salted password must have 1 to %d bytes", userBytesMax)
	}
	c := meta.Credential{User: user, Mechanism: mechanism, Iterations: iterations, Salt: salt}
	c.StoredKey, c.ServerKey = keysOf(mechanism, salted)
	return c, nil
}

// CredentialsOf returns the credentials for a password, one for each mechanism of SCRAM.
func CredentialsOf(user, password string) ([]meta.Credential, error) {
	var out []meta.Credential
	for _, mechanism := range []int8{meta.ScramSHA256, meta.ScramSHA512} {
		salt := make([]byte, saltBytes)
		_, _ = rand.Read(salt) // never fails
		salted, err := saltedPassword(mechanism, password, salt, IterationsMin)
		if err != nil {
			return nil, err
		}
		c, refused := NewCredential(user, mechanism, IterationsMin, salt, salted)
		if refused != nil {
			return nil, refused
		}
		out = append(out, c)
	}
	return out, nil
}

func saltedPassword(mechanism int8, password string, salt []byte, iterations int32) ([]byte, error) {
	h := hashOf(mechanism)
	salted, err := pbkdf2.Key(h, password, salt, int(iterations), h().Size())
	if err != nil {
		return nil, fmt.Errorf("salt password: %w", err)
	}
	return salted, nil
}

func keysOf(mechanism int8, salted []byte) (stored, server []byte) {
	h := hashOf(mechanism)
	key := h()
	key.Write(mac(h, salted, "Client Key"))
	return key.Sum(nil), mac(h, salted, "Server Key")
}

func mac(h func() hash.Hash, key []byte, parts ...string) []byte {
	m := hmac.New(h, key)
	for _, p := range parts {
		m.Write([]byte(p))
	}
	return m.Sum(nil)
}

// checkPassword compares a password with the user's credential: that for SCRAM-SHA-512, where there is one.
func (a *Authenticator) checkPassword(ctx context.Context, user, password string) (*Identity, error) {
	image := a.opts.Image()
	c, exists := image.Credential(user, meta.ScramSHA512)
	if !exists {
		c, exists = image.Credential(user, meta.ScramSHA256)
	}
	if !exists {
		c = a.decoy(image, user, meta.ScramSHA512)
	}
	if exists && a.known.has(user, a.digest(&c, password)) {
		return byPassword(&c), nil
	}
	stored, _, err := a.derive(ctx, c.Mechanism, password, c.Salt, c.Iterations)
	if err != nil {
		return nil, err
	}
	if subtle.ConstantTimeCompare(stored, c.StoredKey) != 1 || !exists {
		return nil, ErrCredentials
	}
	a.known.add(user, a.digest(&c, password))
	return byPassword(&c), nil
}

// derive computes the keys of a password, a few at a time.
func (a *Authenticator) derive(ctx context.Context, mechanism int8, password string, salt []byte, iterations int32) (stored, server []byte, err error) {
	if err := a.checks.Acquire(ctx, 1); err != nil {
		return nil, nil, fmt.Errorf("check password: %w", err)
	}
	defer a.checks.Release(1)
	salted, err := saltedPassword(mechanism, password, salt, iterations)
	if err != nil {
		return nil, nil, err
	}
	stored, server = keysOf(mechanism, salted)
	return stored, server, nil
}

// decoy returns a credential for a user that does not exist. It looks like those of others, and is the same each time and on each node.
func (a *Authenticator) decoy(image *meta.Image, user string, mechanism int8) meta.Credential {
	like, seen := meta.Credential{Mechanism: mechanism, Iterations: IterationsMin, Salt: make([]byte, saltBytes)}, 0
	for c := range image.CredentialsFrom(user) {
		if seen++; c.Mechanism == mechanism {
			like = c
		}
		if c.Mechanism == mechanism || seen == decoySearchMax {
			break
		}
	}
	secret := image.LoginSecret()
	if secret == nil {
		secret = a.own
	}
	salt := mac(sha512.New, secret, "salt", string(rune(mechanism)), user)
	return meta.Credential{
		User: user, Mechanism: mechanism, Iterations: like.Iterations, Salt: salt[:min(len(like.Salt), len(salt))],
		StoredKey: mac(hashOf(mechanism), a.own, user), ServerKey: mac(hashOf(mechanism), a.own, "server", user),
	}
}

// digest stands for a password that fits a credential. Another credential gives another digest.
func (a *Authenticator) digest(c *meta.Credential, password string) [sha256.Size]byte {
	return [sha256.Size]byte(mac(sha256.New, a.own, string(c.StoredKey), password))
}

// knownPasswordsMax bounds the memory for them; when it is full all are checked anew.
const knownPasswordsMax = 10_000

// knownPasswords spares clients that come again the cost of a check, which is meant for those that guess. Only digests are kept, under a key of this process.
type knownPasswords struct {
	mu struct {
		sync.Mutex
		digests map[string][sha256.Size]byte // by user
	}
}

func (k *knownPasswords) has(user string, digest [sha256.Size]byte) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	known, ok := k.mu.digests[user]
	return ok && subtle.ConstantTimeCompare(known[:], digest[:]) == 1
}

func (k *knownPasswords) add(user string, digest [sha256.Size]byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.mu.digests == nil || len(k.mu.digests) >= knownPasswordsMax {
		k.mu.digests = make(map[string][sha256.Size]byte)
	}
	k.mu.digests[user] = digest
}
