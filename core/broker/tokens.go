package broker

import (
	"bytes"
	"context"
	"crypto/subtle"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/controller"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// Delegation tokens (KIP-48): whoever has logged in gets a token, and gives it to programs that act for him for a time. They log in by SCRAM, with the token's id as user
// and its HMAC as password. The HMAC is random: there is no delegation.token.secret.key that could leak.
const (
	// tokenLifeMax is how long a token can be renewed: Kafka's delegation.token.max.lifetime.ms.
	// Limit: Lifetime of a delegation token, with its renewals.
	tokenLifeMax = 7 * 24 * time.Hour
	// tokenLife is how long it holds unless it is renewed: Kafka's delegation.token.expiry.time.ms.
	tokenLife = 24 * time.Hour
	// renewersMax bounds what a token can take in the metadata.
	renewersMax = 100
	hmacBytes   = 64
)

// mayAskForTokens says whether a client can be given tokens, and have them changed: it must have logged in, and not by such a token. It is called within Serve.
func mayAskForTokens(r *kafka.Request) *kcode.Refusal {
	who := sessionOf(r.Conn).who
	if r.Principal == "User:ANONYMOUS" || who != nil && who.Delegated || who == nil && !r.Conn.Encrypted() {
		return kcode.Refuse(kcode.DelegationTokenRequestNotAllowed,
			"Delegation token requests require an authenticated client that did not authenticate "+
				"with a delegation token.")
	}
	return nil
}

// principalText writes a principal as its parts are in a request.
func principalText(kind, name string) string { return kind + ":" + name }

// principalParts are the type and the name of a principal.
func principalParts(principal string) (kind, name string) {
	kind, name, _ = strings.Cut(principal, ":")
	return kind, name
}

// mine tells whether a principal may renew a token, and see it.
func mine(t *meta.Token, principal string) bool {
	return t.Owner == principal || t.Requester == principal || slices.Contains(t.Renewers, principal)
}

// changeToken lets the token with that HMAC hold for another time from now, or deletes it when that is negative. It returns the new expiry in ms since 1970. Unlike in
// Kafka, who has been given the right to alter the cluster may delete the tokens of others: one that has leaked must not hold for days.
func (b *Broker) changeToken(ctx context.Context, r *kafka.Request, hmac []byte, forMs int64) (int64, *kcode.Refusal) {
	t, ok := b.tokenOf(hmac)
	now := b.opts.Now().UnixMilli()
	switch {
	case !ok:
		return 0, kcode.Refuse(kcode.DelegationTokenNotFound, "Delegation Token is not found on server.")
	case !mine(&t, r.Principal) && !(forMs < 0 && b.granted(r, toAlter, kmsg.ACLResourceTypeCluster, clusterName)):
		return 0, kcode.Refuse(kcode.DelegationTokenOwnerMismatch, "Specified Principal is not valid Owner/Renewer.")
	case forMs < 0:
		refused := b.alterTokens(ctx, &meta.AlterTokens{Delete: []string{t.ID}})
		if refused == nil {
			b.recordToken(r, &t, "deleted")
		}
		return now, refused
	case t.Expires < now:
		return 0, kcode.Refuse(kcode.DelegationTokenExpired, "Delegation Token is expired.")
	}
	t.Expires = min(now+min(forMs, tokenLifeMax.Milliseconds()), t.ExpiresMax)
	refused := b.alterTokens(ctx, &meta.AlterTokens{Put: []meta.Token{t}})
	if refused == nil {
		b.recordToken(r, &t, "holds "+untilText(t.Expires))
	}
	return t.Expires, refused
}

func (b *Broker) tokenOf(hmac []byte) (meta.Token, bool) {
	for t := range b.ctl.Image().Tokens() {
		if subtle.ConstantTimeCompare(t.Secret, hmac) == 1 {
			return t, true
		}
	}
	return meta.Token{}, false
}

func (b *Broker) alterTokens(ctx context.Context, c *meta.AlterTokens) *kcode.Refusal {
	if b.ctl.Image().Level() < meta.LevelIdentities {
		return kcode.Refuse(kcode.DelegationTokenAuthDisabled,
			"Delegation tokens are not available until the upgrade is finalized: run `sluice cluster finalize`.")
	}
	ctx, cancel := adminContext(ctx, 0)
	defer cancel()
	return refusalOf(controller.OneError(b.ctl.Submit(ctx, c)))
}

// dropTokensOf deletes the delegation tokens of the users whose password a change has replaced, or whose last one it
// has deleted. It ignores how a token was requested: whoever knew the password could describe it and so read its HMAC.
func (b *Broker) dropTokensOf(ctx context.Context, before *meta.Image, change *userChange) {
	image, drop, ended := b.ctl.Image(), &meta.AlterTokens{}, map[string]bool{}
	for _, d := range change.Delete {
		ended[principalText("User", d.User)] = !hasPassword(image, d.User)
	}
	for _, c := range change.Put {
		old, existed := before.Credential(c.User, c.Mechanism)
		if existed && change.refused[c.User] == nil && !bytes.Equal(old.StoredKey, c.StoredKey) {
			ended[principalText("User", c.User)] = true
		}
	}
	for t := range image.Tokens() {
		if ended[t.Owner] || ended[t.Requester] {
			drop.Delete = append(drop.Delete, t.ID)
		}
	}
	if len(drop.Delete) == 0 {
		return
	}
	if refused := b.alterTokens(ctx, drop); refused != nil {
		b.log.Warn("cannot delete the delegation tokens of changed or deleted users; run `sluice token list`",
			"error", refused)
	}
}

// lifetime is what a client asks for in ms, within a bound. None, or less, asks for the bound.
func lifetime(askedMs int64, most time.Duration) int64 {
	if askedMs <= 0 {
		return most.Milliseconds()
	}
	return min(askedMs, most.Milliseconds())
}
