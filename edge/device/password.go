package device

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base32"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/argon2"
)

// Hashes of passwords. Both forms are read; the file of users gets PBKDF2, which earlier releases read, too.
//
//	$pbkdf2-sha256$iterations$salt$key
//	$argon2id$v=19$m=KiB,t=passes,p=threads$salt$key
//
// The hashes of Mosquitto's password files are only read:
//
//	$7$iterations$salt$key   PBKDF2 with SHA-512
//	$6$salt$key              SHA-512 of the password and the salt
const (
	pbkdf2Prefix          = "$pbkdf2-sha256$"
	pbkdf2Iterations      = 100_000 // about 30 ms on a small box
	argon2Prefix          = "$argon2id$v=19$"
	mosquittoPBKDF2Prefix = "$7$"
	mosquittoSHA512Prefix = "$6$"
	hashKeyBytes          = 32
	saltBytes             = 16
)

// Costs of argon2id. A password that a person chose gets the smallest memory that OWASP recommends: a box of 512 MB bears it. A generated one has 130 random bits,
// which nobody can try out whatever one try costs. So a thousand devices that come back at once with generated passwords take milliseconds.
var (
	chosenCost    = argon2Cost{memoryKiB: 7168, passes: 5, threads: 1}
	generatedCost = argon2Cost{memoryKiB: 8, passes: 1, threads: 1}
)

type argon2Cost struct {
	memoryKiB, passes uint32
	threads           uint8
}

// Bounds of hashes that are read: one from elsewhere must not take the gateway's memory or time.
const (
	iterationsMax = 10_000_000
	memoryKiBMax  = 64 << 10
	passesMax     = 20
	threadsMax    = 8
)

// HashPassword returns what a file of users holds for a password.
func HashPassword(password string) (string, error) {
	salt := make([]byte, saltBytes)
	rand.Read(salt)
	key, err := pbkdf2.Key(sha256.New, password, salt, pbkdf2Iterations, hashKeyBytes)
	if err != nil {
		return "", fmt.Errorf("hash password: %w", err)
	}
	e := base64.RawStdEncoding
	return fmt.Sprintf("%s%d$%s$%s", pbkdf2Prefix, pbkdf2Iterations, e.EncodeToString(salt), e.EncodeToString(key)), nil
}

// HashChosen returns what the store holds for a password that a person has chosen.
func HashChosen(password string) string { return chosenCost.hash(password) }

// NewPassword generates a password, and returns it with its hash.
func NewPassword() (password, hash string) {
	password = randomText()
	return password, generatedCost.hash(password)
}

// randomText is 26 letters and digits, 130 bits.
func randomText() string {
	b := make([]byte, 17)
	rand.Read(b)
	return strings.ToLower(base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(b))[:26]
}

func (c argon2Cost) hash(password string) string {
	salt := make([]byte, saltBytes)
	rand.Read(salt)
	key := argon2.IDKey([]byte(password), salt, c.passes, c.memoryKiB, c.threads, hashKeyBytes)
	e := base64.RawStdEncoding
	return fmt.Sprintf("%sm=%d,t=%d,p=%d$%s$%s", argon2Prefix, c.memoryKiB, c.passes, c.threads, e.EncodeToString(salt), e.EncodeToString(key))
}

// HasPassword says whether that is the device's password. It takes as long as the hash costs.
func (d *Device) HasPassword(password []byte) bool {
	h, err := parseHash(d.Password)
	return err == nil && h.is(password)
}

// passwordHash is one that was read.
type passwordHash struct {
	prefix     string // of its form
	iterations int    // of PBKDF2
	argon2Cost
	salt, key []byte
}

func parseHash(text string) (h passwordHash, err error) {
	var cost string
	for _, prefix := range []string{pbkdf2Prefix, argon2Prefix, mosquittoPBKDF2Prefix, mosquittoSHA512Prefix} {
		if strings.HasPrefix(text, prefix) {
			h.prefix = prefix
		}
	}
	rest := text[len(h.prefix):]
	switch h.prefix {
	case "":
		return h, errors.New("not a password hash: create one with `sluice-edge password`")
	case mosquittoSHA512Prefix:
		if _, err = h.rest("$" + rest); err == nil && len(h.key) != sha512.Size {
			err = errors.New("the last part of the password hash must be 64 bytes in base64")
		}
		return h, err
	case pbkdf2Prefix, mosquittoPBKDF2Prefix:
		cost, err = h.rest(rest)
		if h.iterations, _ = strconv.Atoi(cost); err == nil && (h.iterations < 1 || h.iterations > iterationsMax) {
			err = fmt.Errorf("the password hash's number of iterations must be from 1 to %d", iterationsMax)
		}
		return h, err
	}
	if cost, err = h.rest(rest); err != nil {
		return h, err
	}
	n, err := fmt.Sscanf(cost, "m=%d,t=%d,p=%d", &h.memoryKiB, &h.passes, &h.threads)
	if err != nil || n != 3 || h.passes < 1 || h.passes > passesMax || h.threads < 1 || h.threads > threadsMax || h.memoryKiB < 8 || h.memoryKiB > memoryKiBMax {
		return h, fmt.Errorf("the password hash's Argon2 cost is invalid or exceeds m=%d,t=%d,p=%d", memoryKiBMax, passesMax,
			threadsMax)
	}
	return h, nil
}

// rest reads what both forms have: the cost, then salt and key.
func (h *passwordHash) rest(text string) (cost string, err error) {
	parts := strings.Split(text, "$")
	if len(parts) != 3 {
		return "", errors.New("not a password hash: create one with `sluice-edge password`")
	}
	if h.salt, err = base64.RawStdEncoding.DecodeString(strings.TrimRight(parts[1], "=")); err != nil {
		return "", errors.New("salt: invalid base64")
	}
	h.key, err = base64.RawStdEncoding.DecodeString(strings.TrimRight(parts[2], "="))
	if err != nil || len(h.key) < 16 || len(h.key) > 64 {
		return "", errors.New("the last part of the password hash must be 16 to 64 bytes in base64")
	}
	return parts[0], nil
}

// is says whether the hash is that of the password. It takes as long as the hash costs.
func (h *passwordHash) is(password []byte) bool {
	var key []byte
	var err error
	switch h.prefix {
	case argon2Prefix:
		key = argon2.IDKey(password, h.salt, h.passes, h.memoryKiB, h.threads, uint32(len(h.key)))
	case pbkdf2Prefix:
		key, err = pbkdf2.Key(sha256.New, string(password), h.salt, h.iterations, len(h.key))
	case mosquittoPBKDF2Prefix:
		key, err = pbkdf2.Key(sha512.New, string(password), h.salt, h.iterations, len(h.key))
	case mosquittoSHA512Prefix:
		sum := sha512.Sum512(slices.Concat(password, h.salt))
		key = sum[:]
	}
	return err == nil && subtle.ConstantTimeCompare(key, h.key) == 1
}
