package auth

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// errMessage is returned for a message that the mechanism does not know.
var errMessage = errors.New("malformed SASL message")

// plainExchange is PLAIN (RFC 4616): one message with user and password.
type plainExchange struct{ a *Authenticator }

func (x *plainExchange) Next(ctx context.Context, message []byte) ([]byte, *Identity, error) {
	parts := strings.Split(string(message), "\x00")
	if len(parts) != 3 {
		return nil, nil, fmt.Errorf("%w: a PLAIN message must have three parts, not %d", errMessage, len(parts))
	}
	as, user, password := parts[0], parts[1], parts[2]
	if as != "" && as != user {
		return nil, nil, fmt.Errorf("%w: the SASL authorization id differs from the user name", ErrCredentials)
	}
	who, err := x.a.checkPassword(ctx, user, password)
	if err != nil {
		return nil, nil, fmt.Errorf("user %.100q: %w", user, err)
	}
	return []byte{}, who, nil
}
