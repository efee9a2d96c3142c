package broker

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/auth"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
)

// SaslAuthenticate (36), versions 0 to 2: a message of the mechanism that SaslHandshake has chosen. A refusal is answered after a while, and the connection ends.
// From version 1 on the client is told how long its login holds (KIP-368).
func init() { register(36, 0, 2, nil, (*Broker).handleSASLAuthenticate) }

// Errors of a client that logs in again.
var (
	errOtherMechanism = errors.New("re-authentication must use the same mechanism")
	errOtherPrincipal = errors.New("re-authentication must not change the user")
	// errChanged is returned when the password or token was changed during the login.
	errChanged = errors.New("the password or token was changed during authentication")
	// errRevokedToken is returned for a token that is about to be deleted.
	errRevokedToken = errors.New("the password or certificate that requested the delegation token is no longer valid")
)

func (b *Broker) handleSASLAuthenticate(ctx context.Context, r *kafka.Request) kafka.Reply {
	s, began := sessionOf(r.Conn), time.Now()
	if s.exchange == nil {
		return refuseState(r, s)
	}
	answer, who, err := s.exchange.Next(ctx, r.Body.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)
	if err == nil && !s.tokens {
		err = auth.Refused(s.exchange)
	}
	if err == nil && who != nil && s.who != nil && s.who.Principal != who.Principal {
		err = errOtherPrincipal
	}
	if err != nil {
		return b.refuseLogin(r, s.mechanism, err, began)
	}
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	resp.SASLAuthBytes = answer
	if who == nil {
		return reply(resp)
	}
	r.Conn.SetValue(identityKey{}, who) // before the look at the metadata: after it, a change finds the connection
	if !who.Holds(b.ctl.Image()) {
		return b.refuseLogin(r, s.mechanism, errChanged, began)
	}
	if b.tokenRevoked(b.ctl.Image(), who.TokenID) {
		return b.refuseLogin(r, s.mechanism, errRevokedToken, began)
	}
	resp.SessionLifetimeMillis = b.logIn(r.Conn, s, who).Milliseconds()
	return reply(resp)
}

// logIn notes who the client is, and returns for how long; 0: as long as the connection.
func (b *Broker) logIn(c *kafka.Conn, s *session, who *auth.Identity) time.Duration {
	now, until := time.Now(), who.Expires
	if most := b.opts.LoginMax; most > 0 && (until.IsZero() || until.After(now.Add(most))) {
		until = now.Add(most)
	}
	s.who, s.since, s.exchange = who, now, nil
	c.LoggedIn(who.Principal, until)
	b.metrics.login(s.mechanism, true)
	if until.IsZero() {
		return 0
	}
	return max(until.Sub(now), time.Millisecond)
}

// refuseState answers a message that no SaslHandshake has announced.
func refuseState(r *kafka.Request, s *session) kafka.Reply {
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	text := "SaslAuthenticate request received without a SaslHandshake"
	if s.who != nil {
		text = "SaslAuthenticate request received after successful authentication"
	}
	resp.ErrorCode, resp.ErrorMessage = kcode.IllegalSaslState, &text
	if s.who == nil && len(r.Conn.Mechanisms()) > 0 {
		r.Conn.Refuse(text)
	}
	return reply(resp)
}

// refuseLogin answers after a while that a login has failed. The client learns no more than that; the log has the reason.
func (b *Broker) refuseLogin(r *kafka.Request, mechanism string, why error, began time.Time) kafka.Reply {
	b.metrics.login(mechanism, false)
	r.Conn.Refuse(why.Error())
	text := auth.Refusal(mechanism)
	if errors.Is(why, errOtherMechanism) || errors.Is(why, errOtherPrincipal) {
		text = why.Error()
	}
	return func(ctx context.Context) kafka.Response {
		b.opts.Auth.Delay(ctx, r.Conn.Host(), began)
		resp := kmsg.NewPtrSASLAuthenticateResponse()
		resp.ErrorCode, resp.ErrorMessage = kcode.SaslAuthenticationFailed, &text
		return resp
	}
}
