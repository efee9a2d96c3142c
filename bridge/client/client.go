// Package client builds the Kafka clients of gateways, the bridge, connectors and the command line.
//
// [Options] turns the TLS and SASL settings of a configuration file into connection options, and [New] creates a
// client from them. Certificates, passwords and tokens in files are read again for new connections, so replacing
// them needs no restart. The package does not choose delivery semantics: acks, isolation and groups are the caller's.
package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/tlsfile"
)

// New creates a client with the given bootstrap addresses and client id. It opens no connection.
//
// connection holds the options that [Options] returned, or those of a test. They are applied last, so they override
// options, which describe what this client does.
func New(brokers []string, id string, connection []kgo.Opt, options ...kgo.Opt) (*kgo.Client, error) {
	c, err := kgo.NewClient(combine(brokers, id, connection, options)...)
	if err != nil {
		return nil, fmt.Errorf("create Kafka client %s: %w", id, err)
	}
	return c, nil
}

// NewTransactSession is [New] for a group member that consumes and produces in transactions.
func NewTransactSession(
	brokers []string, id string, connection []kgo.Opt, options ...kgo.Opt,
) (*kgo.GroupTransactSession, error) {
	s, err := kgo.NewGroupTransactSession(combine(brokers, id, connection, options)...)
	if err != nil {
		return nil, fmt.Errorf("create Kafka client %s: %w", id, err)
	}
	return s, nil
}

func combine(brokers []string, id string, connection, options []kgo.Opt) []kgo.Opt {
	return slices.Concat([]kgo.Opt{kgo.SeedBrokers(brokers...), kgo.ClientID(id)}, options, connection)
}

// Options validates the settings and returns the options that connect through a [Dialer] and authenticate.
// The logger reports reloaded certificates and may be nil.
func Options(t TLS, s SASL, logger *slog.Logger) ([]kgo.Opt, error) {
	return OptionsOver(nil, t, s, logger)
}

// OptionsOver is [Options] with a replacement for the operating system's network; see [Dialer.Open].
func OptionsOver(
	open func(ctx context.Context, network, addr string) (net.Conn, error), t TLS, s SASL, logger *slog.Logger,
) ([]kgo.Opt, error) {
	options, err := s.Over(open).Options()
	if err != nil {
		return nil, err
	}
	config, err := t.Open(logger)
	if err != nil {
		return nil, err
	}
	return append(options, kgo.Dialer((&Dialer{TLS: config, Open: open}).Dial)), nil
}

// TLS holds the TLS settings of a client. Naming a file enables TLS.
type TLS struct {
	// Use TLS even if no certificate or CA file is set.
	Enabled bool `yaml:"enabled"`
	// Client certificate (PEM) for mTLS.
	Cert string `yaml:"cert"`
	// Private key of the client certificate (PEM).
	Key string `yaml:"key"`
	// CA certificate (PEM) for the cluster's certificates. If empty, the system's CAs.
	CA string `yaml:"ca"`
}

// Open reads the files and returns a function that yields the current configuration for a connection to a host.
// It returns nil if TLS is not enabled.
func (t TLS) Open(logger *slog.Logger) (func(host string) *tls.Config, error) {
	if t == (TLS{}) {
		return nil, nil
	}
	source, err := tlsfile.Open(tlsfile.Files{Cert: t.Cert, Key: t.Key, CA: t.CA}, logger)
	if err != nil {
		return nil, err
	}
	return func(host string) *tls.Config {
		source.Look() // after a renewal, the cluster soon rejects the previous certificate
		return source.Client(host)
	}, nil
}
