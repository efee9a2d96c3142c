package auth

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// bearerExchange is OAUTHBEARER (RFC 7628): one message with a token. The reason why it is refused is a message of its own, to which the client answers with \x01.
//
//	n,a=alice,\x01auth=Bearer TOKEN\x01name=value\x01\x01
type bearerExchange struct {
	a       *Authenticator
	refused error
}

// bearerRefused is what the client is told of a token that does not hold.
const bearerRefused = `{"status":"invalid_token"}`

func (x *bearerExchange) Next(ctx context.Context, message []byte) ([]byte, *Identity, error) {
	if x.refused != nil {
		return nil, nil, x.refused
	}
	as, token, err := parseBearer(string(message))
	if err != nil {
		return nil, nil, err
	}
	if x.a.opts.Tokens == nil {
		return nil, nil, fmt.Errorf("%w: no token verification keys are configured (tokens.keys)", ErrCredentials)
	}
	user, until, err := x.a.opts.Tokens.Verify(ctx, token, time.Now())
	if err == nil && as != "" && as != user {
		err = errors.New("the SASL authorization id differs from the user name")
	}
	if err != nil {
		x.refused = fmt.Errorf("%w: %w", ErrCredentials, err)
		return []byte(bearerRefused), nil, nil
	}
	// A token that is taken because clocks differ holds for that long: otherwise its connection would end with the first request.
	return []byte{}, &Identity{Principal: principalOf(user), Expires: until.Add(x.a.opts.Tokens.ClockSkew)}, nil
}

// LoginByToken returns the principal that a token of OAUTHBEARER names. A failure is delayed like that of Login.
func (a *Authenticator) LoginByToken(ctx context.Context, host, token string) (principal string, err error) {
	if a.opts.Tokens == nil {
		return "", fmt.Errorf("%w: no token verification keys are configured (tokens.keys)", ErrCredentials)
	}
	began := time.Now()
	user, _, err := a.opts.Tokens.Verify(ctx, token, began)
	if err != nil {
		a.Delay(ctx, host, began)
		return "", fmt.Errorf("%w: %w", ErrCredentials, err)
	}
	return principalOf(user), nil
}

// Refused returns why an exchange has refused its client in a message of the mechanism, nil when it has not. Where answers have codes, the client can be told at once:
// KafkaJS never sends the message after which it would hear.
func Refused(x Exchange) error {
	if b, ok := x.(*bearerExchange); ok {
		return b.refused
	}
	return nil
}

// parseBearer returns the token, and the user that the client wants to act for, if it names one.
func parseBearer(message string) (as, token string, err error) {
	header, rest, ok := strings.Cut(message, "\x01")
	if !ok || !strings.HasPrefix(header, "n,") || !strings.HasSuffix(header, ",") || !strings.HasSuffix(rest, "\x01\x01") {
		return "", "", fmt.Errorf("%w: invalid OAUTHBEARER initial response", errMessage)
	}
	if name, ok := strings.CutPrefix(strings.TrimSuffix(header[len("n,"):], ","), "a="); ok {
		if as, err = saslName(name); err != nil {
			return "", "", err
		}
	}
	for pair := range strings.SplitSeq(strings.TrimSuffix(rest, "\x01\x01"), "\x01") {
		name, value, _ := strings.Cut(pair, "=")
		if kind, text, ok := strings.Cut(value, " "); name == "auth" && ok && strings.EqualFold(kind, "bearer") {
			return as, strings.TrimSpace(text), nil
		}
	}
	return "", "", fmt.Errorf("%w: no token", errMessage)
}
