package broker

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/audit"
	"sluice/core/kafka"
	"sluice/core/meta"
	"sluice/core/revocation"
	"sluice/core/wait"
)

// A delegation token ends with the password and the certificate that requested it. Its HMAC, which is opaque to
// clients, records them after its random bytes:
//
//	0 random (64 bytes) | 64 version, 1 | 65 password fingerprint, or zeros (16 bytes) | 81 revocation.Fingerprint
//
// A new field of meta.Token would be dropped when a node of an earlier release renews the token or takes a snapshot.
// The HMAC is kept by every release, so this also works before an upgrade is finalized, and after a rollback.
const (
	originVersion  = 1
	passwordAt     = hmacBytes + 1
	certificateAt  = passwordAt + len(passwordFingerprint{})
	revokedPollMin = 2 * time.Second // between two scans of all tokens, of which there can be 100,000
)

type passwordFingerprint [16]byte

// fingerprintOf is keyed with the cluster's secret, so that the holder of a token cannot guess the password offline.
func fingerprintOf(image *meta.Image, storedKey []byte) passwordFingerprint {
	m := hmac.New(sha256.New, image.LoginSecret())
	m.Write(storedKey)
	return passwordFingerprint(m.Sum(nil))
}

// newTokenSecret returns the HMAC for a token that c requests. It is called within Serve.
func (b *Broker) newTokenSecret(c *kafka.Conn) []byte {
	secret := make([]byte, hmacBytes)
	_, _ = rand.Read(secret) // never fails
	var password passwordFingerprint
	if who := sessionOf(c).who; who != nil && who.StoredKey != nil {
		password = fingerprintOf(b.ctl.Image(), who.StoredKey)
	}
	secret = append(append(secret, originVersion), password[:]...)
	return append(secret, revocation.Fingerprint(c.TLSState())...)
}

// whyRevoked returns why a token is no longer valid although it has not expired, or "".
func (b *Broker) whyRevoked(image *meta.Image, t *meta.Token) string {
	if len(t.Secret) < certificateAt || t.Secret[hmacBytes] != originVersion {
		// Any certificate may have requested it. A list can reach the nodes days after the date of its revocation.
		if b.opts.Revocations.LastRevocation().After(time.UnixMilli(t.Issued).Add(-tokenLifeMax)) {
			return "a certificate was revoked, and the earlier release that issued the token did not record its origin"
		}
		return ""
	}
	if b.opts.Revocations.RevokedFingerprint(t.Secret[certificateAt:]) {
		return "the certificate that requested the token was revoked"
	}
	password := passwordFingerprint(t.Secret[passwordAt:])
	if password == (passwordFingerprint{}) {
		return ""
	}
	_, user := principalParts(t.Requester)
	for c := range image.CredentialsOf(user) {
		if fingerprintOf(image, c.StoredKey) == password {
			return ""
		}
	}
	return "the password that requested the token was changed or deleted"
}

// tokenRevoked is whyRevoked for a token's id. An unknown id, such as the empty one, is not revoked.
func (b *Broker) tokenRevoked(image *meta.Image, id string) bool {
	t, ok := image.Token(id)
	return ok && b.whyRevoked(image, &t) != ""
}

// watchLogins calls act at the start, and after each change of the passwords, the tokens or the revocation lists. It
// waits for delay first. If act returns false, it is called again.
func (b *Broker) watchLogins(ctx context.Context, delay time.Duration, act func(*meta.Image) (done bool)) {
	for wait.Sleep(ctx, delay) {
		reloaded, last := b.opts.Revocations.Reloaded(), b.ctl.Image()
		for same := act(last); same; {
			changed := b.ctl.Changed()
			if !b.ctl.Image().SameLogins(last) {
				break
			}
			select {
			case <-changed:
			case <-reloaded:
				same = false
			case <-ctx.Done():
				return
			}
		}
	}
}

// dropRevoked deletes the revoked tokens. This node rejects them anyway, but other nodes may run an earlier release or
// lack the newest revocation list. Every node does it for that reason.
func (b *Broker) dropRevoked(ctx context.Context, image *meta.Image) (done bool) {
	var drop meta.AlterTokens
	var events []audit.Event
	for t := range image.Tokens() {
		if why := b.whyRevoked(image, &t); why != "" {
			drop.Delete = append(drop.Delete, t.ID)
			events = append(events, audit.Event{
				Principal: t.Requester, Action: "RevokeDelegationToken", Operation: toAlter.String(),
				Kind: kmsg.ACLResourceTypeDelegationToken.String(), Name: t.ID, Allowed: true,
				Detail: "deleted, acts for " + t.Owner + ": " + why,
			})
		}
	}
	if len(events) == 0 {
		return true
	}
	if refused := b.alterTokens(ctx, &drop); refused != nil {
		if ctx.Err() == nil {
			b.log.Warn("cannot delete revoked delegation tokens, retrying", "tokens", len(events), "error", refused)
		}
		return false
	}
	b.log.Info("deleted revoked delegation tokens", "tokens", len(events))
	for _, e := range events {
		b.parts["audit"].(*audit.Log).Record(e, audit.Change)
	}
	return true
}
