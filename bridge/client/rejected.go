package client

import (
	"errors"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// IsRejected reports whether err means that the cluster is reachable and does not accept the client's certificate,
// password or token. Unlike an outage, that does not end without an operator.
func IsRejected(err error) bool {
	if errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism) {
		return true
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok { // one error per broker
		for _, one := range joined.Unwrap() {
			if IsRejected(one) {
				return true
			}
		}
		return false
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" { // a TLS alert, of an unexported type
		return strings.Contains(op.Err.Error(), "certificate") || strings.Contains(op.Err.Error(), "access denied")
	}
	inner := errors.Unwrap(err)
	return inner != nil && IsRejected(inner)
}
