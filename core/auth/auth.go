// Package auth finds out who a client is: by a password (PLAIN, SCRAM), by a token (OAUTHBEARER, delegation tokens) or by a certificate (package principal).
// The users are those of the cluster's metadata.
//
// A wrong password costs its sender time. Neither an answer nor the time that it takes tells whether a user exists. What somebody may do is not known here.
package auth

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"time"

	"golang.org/x/sync/semaphore"

	"sluice/core/auth/token"
	"sluice/core/meta"
)

// The mechanisms of SASL.
const (
	Plain       = "PLAIN"
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	OAuthBearer = "OAUTHBEARER"
)

// Mechanisms are all that there are.
var Mechanisms = []string{Plain, ScramSHA256, ScramSHA512, OAuthBearer}

// ErrCredentials is returned for a wrong password, a user that does not exist, and a token that does not hold: a client must not learn which.
var ErrCredentials = errors.New("wrong credentials")

// Identity is who somebody has proved to be.
type Identity struct {
	Principal string    // as Kafka writes it: "User:alice"
	Expires   time.Time // of the token that proved it; zero: never
	// Delegated: a delegation token proved it. Whoever has one cannot get another one by it.
	Delegated bool
	TokenID   string // of that delegation token
	StoredKey []byte // of the SCRAM credential that the password matched; nil without a password
	// holds tells whether what proved it is still so. Nil: it is, until it expires.
	holds func(*meta.Image) bool
}

// Holds tells whether somebody could still log in with the same password or delegation token.
func (i *Identity) Holds(image *meta.Image) bool { return i.holds == nil || i.holds(image) }

// byPassword is who has the password of a credential.
func byPassword(c *meta.Credential) *Identity {
	user, mechanism, stored := c.User, c.Mechanism, c.StoredKey
	return &Identity{Principal: principalOf(user), StoredKey: stored, holds: func(image *meta.Image) bool {
		now, ok := image.Credential(user, mechanism)
		return ok && bytes.Equal(now.StoredKey, stored)
	}}
}

// byToken is who has a delegation token. One that was renewed for a shorter time has to be shown again.
func byToken(t *meta.Token) *Identity {
	id, expires := t.ID, t.Expires
	holds := func(image *meta.Image) bool {
		now, ok := image.Token(id)
		return ok && now.Expires >= expires
	}
	return &Identity{Principal: t.Owner, Expires: time.UnixMilli(expires), Delegated: true, TokenID: id, holds: holds}
}

// Options of an Authenticator.
type Options struct {
	Image  func() *meta.Image // the newest metadata
	Tokens *token.Verifier    // verifies those of OAUTHBEARER; nil: none is accepted
	Logger *slog.Logger       // nil discards
}

// An Authenticator checks credentials. It starts no goroutine.
type Authenticator struct {
	opts     Options
	own      []byte              // a secret of this process
	checks   *semaphore.Weighted // hashes that are being computed
	known    knownPasswords
	failures failures
}

// New returns an authenticator.
func New(o Options) *Authenticator {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	own := make([]byte, 32)
	_, _ = rand.Read(own) // never fails
	// Half of the processors at most compute hashes for clients that may be anybody.
	return &Authenticator{opts: o, own: own, checks: semaphore.NewWeighted(int64(max(1, runtime.GOMAXPROCS(0)/2)))}
}

// Login returns the principal whose password that is. host is the address that asks. A wrong password is answered after a while, which grows with the host's
// failures.
func (a *Authenticator) Login(ctx context.Context, host, user, password string) (principal string, err error) {
	began := time.Now()
	if _, err = a.checkPassword(ctx, user, password); err == nil {
		return principalOf(user), nil
	}
	a.Delay(ctx, host, began)
	return "", err
}

// Delay waits until a failure of a host that began then may be answered.
func (a *Authenticator) Delay(ctx context.Context, host string, began time.Time) {
	wait := time.NewTimer(time.Until(began.Add(a.failures.delay(host, began))))
	defer wait.Stop()
	select {
	case <-wait.C:
	case <-ctx.Done():
	}
}

func principalOf(user string) string { return "User:" + user }

// An Exchange is the login of one client by a mechanism.
type Exchange interface {
	// Next takes a message of the client and returns the answer. The identity is nil until the client has proved it. After an error the exchange is over.
	Next(ctx context.Context, message []byte) (answer []byte, who *Identity, err error)
}

// Start begins a login by one of the mechanisms.
func (a *Authenticator) Start(mechanism string) (Exchange, error) {
	switch mechanism {
	case Plain:
		return &plainExchange{a: a}, nil
	case ScramSHA256:
		return &scramExchange{a: a, mechanism: meta.ScramSHA256}, nil
	case ScramSHA512:
		return &scramExchange{a: a, mechanism: meta.ScramSHA512}, nil
	case OAuthBearer:
		return &bearerExchange{a: a}, nil
	}
	return nil, fmt.Errorf("unknown mechanism %q", mechanism)
}

// Refusal is the text with which Kafka refuses a login by a mechanism.
func Refusal(mechanism string) string {
	if mechanism == Plain {
		return "Authentication failed: Invalid username or password"
	}
	return "Authentication failed during authentication due to invalid credentials with SASL mechanism " + mechanism
}
