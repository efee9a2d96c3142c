package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
	"sluice/cmd/internal/buildinfo"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/machine"
	"sluice/core/admin"
	"sluice/core/hint"
)

// defaultTimeout is the default of --timeout.
const defaultTimeout = 30 * time.Second

// Connection holds the flags of a command that is a Kafka client.
type Connection struct {
	Bootstrap []string
	Timeout   time.Duration
	TLSFlags
	Login    Credentials
	WrapConn func(net.Conn) net.Conn // applied to every connection, if not nil

	dialError *atomic.Pointer[net.OpError] // the most recent one
}

// AddFlags defines the connection flags.
func (n *Connection) AddFlags(c *cobra.Command) {
	addresses := strings.Split(cmp.Or(fromEnvironment("bootstrap"), conf.DefaultBootstrap), ",")
	c.Flags().StringSliceVarP(&n.Bootstrap, "bootstrap", "b", addresses, usageOf("bootstrap"))
	c.Flags().DurationVar(&n.Timeout, "timeout", defaultTimeout, "request timeout")
	n.TLSFlags.addFlags(c)
	n.Login.addFlags(c)
	c.Flags().StringVar(&n.Login.mechanism, "sasl", fromEnvironment("sasl"), usageOf("sasl"))
	addProfileFlag(c)
}

func (n *Connection) dialer(config *tls.Config) func(ctx context.Context, network, addr string) (net.Conn, error) {
	dialError := new(atomic.Pointer[net.OpError])
	n.dialError = dialError
	dial := machine.Dialer(min(n.Timeout, 10*time.Second), config)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if op, ok := errors.AsType[*net.OpError](err); ok {
			dialError.Store(op)
		}
		if config != nil && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)) {
			err = hint.With(err, notTLSHint) // a plaintext listener closes the connection during the handshake
		}
		if err == nil && n.WrapConn != nil {
			conn = n.WrapConn(conn)
		}
		return conn, err
	}
}

// invalidInVersion matches the characters that ApiVersions rejects in a software version.
var invalidInVersion = regexp.MustCompile(`[^a-zA-Z0-9.-]`)

// NewClient returns a client that the caller closes. It does not connect yet; see Ping.
func (n *Connection) NewClient(c *cobra.Command, options ...kgo.Opt) (*kgo.Client, error) {
	seeds := conf.TrimAddresses(n.Bootstrap)
	for _, addr := range seeds {
		if err := conf.CheckAddress("--bootstrap", addr); err != nil {
			return nil, Usage(c, err)
		}
	}
	config, err := n.tlsConfig(c)
	if err != nil {
		return nil, err
	}
	sasl, err := n.Login.options(c)
	if err != nil {
		return nil, err
	}
	defaults := []kgo.Opt{
		kgo.SoftwareNameAndVersion("sluice-cli", invalidInVersion.ReplaceAllString(buildinfo.Version(), "-")),
		kgo.RequestTimeoutOverhead(n.Timeout), kgo.RetryTimeout(n.Timeout), kgo.MetadataMinAge(100 * time.Millisecond),
	}
	return client.New(seeds, "sluice", append(sasl, kgo.Dialer(n.dialer(config))), slices.Concat(defaults, options)...)
}

// Run calls fn with a client for administrative operations, within --timeout.
func (n *Connection) Run(c *cobra.Command, fn func(context.Context, *admin.Client) error) error {
	return n.WithClient(c, func(ctx context.Context, kafka *kgo.Client) error {
		return fn(ctx, admin.New(kafka, n.Timeout))
	})
}

// WithAdmin calls fn with a kadm client, within --timeout.
func (n *Connection) WithAdmin(c *cobra.Command, fn func(context.Context, *kadm.Client) error) error {
	return n.WithClient(c, func(ctx context.Context, kafka *kgo.Client) error { return fn(ctx, n.Admin(kafka)) })
}

// Admin wraps a client so that its requests carry --timeout.
func (n *Connection) Admin(kafka *kgo.Client) *kadm.Client {
	adm := kadm.NewClient(kafka)
	adm.SetTimeoutMillis(int32(n.Timeout.Milliseconds()))
	return adm
}

// WithClient calls fn with a connected client, within --timeout.
func (n *Connection) WithClient(c *cobra.Command, fn func(context.Context, *kgo.Client) error) error {
	kafka, err := n.NewClient(c)
	if err != nil {
		return err
	}
	defer kafka.Close()
	ctx, cancel := context.WithTimeout(c.Context(), n.Timeout)
	defer cancel()
	if err := n.Ping(ctx, kafka); err != nil {
		return err
	}
	unrecorded := needsUnrecordedNote(ctx, c, kafka)
	err = fn(ctx, kafka)
	if unrecorded && err == nil {
		c.PrintErrln(UnrecordedNote)
	}
	if op := n.dialError.Load(); op != nil && errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w: %w", err, op) // kgo retried until the deadline, and does not report why
	}
	return err
}

// Ping returns an error with a hint unless a bootstrap node responds.
func (n *Connection) Ping(ctx context.Context, kafka *kgo.Client) error {
	err := kafka.Ping(ctx)
	if err == nil {
		return nil
	}
	fix := cmp.Or(hint.Of(err), connectionHint(err))
	if fix == "" && errors.Is(err, syscall.ECONNREFUSED) {
		fix = startingNode(n.Bootstrap)
	}
	return hint.With(fmt.Errorf("connect to %s: %w", strings.Join(n.Bootstrap, ","), ShortNetworkError(err)),
		cmp.Or(fix, "check that a node is running there and has finished starting (`sluice healthz --ready`), "+
			"or select another with --bootstrap or --profile"))
}
