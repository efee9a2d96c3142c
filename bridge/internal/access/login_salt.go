package access

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"sluice/bridge/client"
)

// clusterSalt returns the salt of a user's password, which is new whenever a password is set. A server sends it in
// the first response of SCRAM, so the bridge needs neither a permission nor the password, which it no longer has after
// a restart. For an unknown user, Sluice sends a made-up salt, and Kafka an error.
func (l *Logins) clusterSalt(ctx context.Context, user string) (string, error) {
	if user == "" {
		return "", nil
	}
	options, err := client.Options(l.TLS, client.SASL{}, l.Logger)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	probe := &saltProbe{user: user, salt: make(chan string, 1), stop: cancel}
	kafka, err := client.New(l.Core, loginClientID, options, kgo.SASL(probe))
	if err != nil {
		return "", err
	}
	defer kafka.Close()
	err = kafka.Ping(ctx)
	select {
	case salt := <-probe.salt:
		return salt, nil
	default:
	}
	if errors.Is(err, kerr.SaslAuthenticationFailed) {
		return "", nil
	}
	return "", fmt.Errorf("authenticate with the cluster: %w", err)
}

// saltProbe is a SASL mechanism that ends a SCRAM exchange (RFC 5802) after the server's first message.
type saltProbe struct {
	user string
	salt chan string
	stop func() // keeps the client from trying the other nodes
}

func (*saltProbe) Name() string { return loginMechanism }

func (p *saltProbe) Authenticate(context.Context, string) (sasl.Session, []byte, error) {
	name := strings.NewReplacer("=", "=3D", ",", "=2C").Replace(p.user)
	return p, []byte("n,,n=" + name + ",r=" + rand.Text()), nil
}

func (p *saltProbe) Challenge(serverFirst []byte) (done bool, next []byte, err error) {
	_, salt, ok := strings.Cut(string(serverFirst), ",s=")
	if !ok {
		return false, nil, errors.New("the server's first SCRAM message has no salt")
	}
	select {
	case p.salt <- salt:
	default:
	}
	p.stop()
	return false, nil, context.Canceled
}
