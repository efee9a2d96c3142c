package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/admin"
	"sluice/core/hint"
)

// HintOf returns a suggested fix for the error of a command, or "".
func HintOf(err error) string {
	if text := hint.Of(err); text != "" {
		return text
	}
	if u, ok := errors.AsType[usageError](err); ok {
		return "see " + u.path + " --help"
	}
	if errors.Is(err, syscall.ENOSPC) {
		return "the disk is full: free some space (see df -h and df -i), or choose another directory"
	}
	return KafkaHint(err)
}

// KafkaHint returns a suggested fix for the error of a Kafka client, or "".
func KafkaHint(err error) string { return cmp.Or(connectionHint(err), admin.KafkaHint(err)) }

func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

const notTLSHint = "the listener probably does not use TLS: omit the --tls flags, or connect to a TLS listener"

// connectionHint covers failures of TLS and of authentication.
func connectionHint(err error) string {
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case is[x509.UnknownAuthorityError](err):
		return "the server's certificate is not signed by a trusted CA: give the cluster's CA certificate with --tls-ca " +
			"(cluster.pem, if `sluice init` created it)"
	case is[x509.HostnameError](err):
		return "connect with a host name or address that the server's certificate contains, or reissue the certificate"
	case is[x509.CertificateInvalidError](err):
		return "the server's certificate is invalid or has expired: check this host's clock, or renew the certificate"
	case is[tls.RecordHeaderError](err):
		return notTLSHint
	case op != nil && op.Op == "remote error": // crypto/tls reports a received alert in this way
		return "the server rejected the TLS handshake: give a valid client certificate with --tls-cert and --tls-key; " +
			"the node's log has the reason"
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return "check the token, or the user name and password (`sluice user passwd` resets it); " +
			"the node's log has the reason"
	case errors.Is(err, kerr.UnsupportedSaslMechanism), errors.Is(err, kerr.IllegalSaslState):
		return "use --sasl to select a mechanism that the listener offers " +
			"(see login.mechanisms in the node's configuration)"
	case is[*kgo.ErrFirstReadEOF](err):
		return "the listener may require TLS (--tls-ca) or authentication (--sasl-user). " +
			"If you pass --bootstrap, saved credentials are used only if you also pass --profile NAME"
	}
	return ""
}

// ShortNetworkError removes the client library's wrapping from a network error.
func ShortNetworkError(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op
	}
	return err
}
