package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/tlsfile"
)

const defaultBootstrap = "127.0.0.1:9092"

// requestTimeout is how long a tool waits for a cluster before it gives up.
const requestTimeout = 30 * time.Second

// connection has the flags of every command that is a Kafka client.
type connection struct {
	bootstrap []string
	timeout   time.Duration
	transport
	login  login
	watch  func(net.Conn) net.Conn      // wraps every connection; nil for none
	failed *atomic.Pointer[net.OpError] // the last connection of the client that could not be made
}

func (n *connection) flags(c *cobra.Command) {
	from := defaultBootstrap
	if env := os.Getenv("SLUICE_BOOTSTRAP"); env != "" {
		from = env
	}
	c.Flags().StringSliceVarP(&n.bootstrap, "bootstrap", "b", strings.Split(from, ","), "nodes to ask first, host:port,... (SLUICE_BOOTSTRAP)")
	c.Flags().DurationVar(&n.timeout, "timeout", requestTimeout, "how long to wait for the cluster")
	n.transport.flags(c)
	n.login.flags(c)
}

// transport has the flags by which a tool speaks TLS.
type transport struct {
	tls    bool
	files  tlsfile.Files
	server string // the name that the server's certificate has to have; "" for that of its address
}

func (t *transport) flags(c *cobra.Command) {
	c.Flags().BoolVar(&t.tls, "tls", false, "speak TLS; implied by the flags that name files")
	c.Flags().StringVar(&t.files.CA, "tls-ca", "", "PEM file of who signs the cluster's certificates (default the system's)")
	c.Flags().StringVar(&t.files.Cert, "tls-cert", "", "PEM file of the own certificate")
	c.Flags().StringVar(&t.files.Key, "tls-key", "", "PEM file of its key")
}

// secure returns how TLS is spoken, nil unless a flag asks for it.
func (t *transport) secure(c *cobra.Command) (*tls.Config, error) {
	if !t.tls && t.files == (tlsfile.Files{}) {
		return nil, nil
	}
	if (t.files.Cert == "") != (t.files.Key == "") {
		return nil, usage(c, errors.New("--tls-cert and --tls-key belong together"))
	}
	source, err := tlsfile.Open(t.files, nil)
	if err != nil {
		return nil, err
	}
	return source.Client(t.server), nil
}

// dial connects to a node.
func (n *connection) dial(config *tls.Config) func(ctx context.Context, network, addr string) (net.Conn, error) {
	failed := new(atomic.Pointer[net.OpError])
	n.failed = failed
	plain := &net.Dialer{Timeout: min(n.timeout, 10*time.Second)}
	dial := plain.DialContext
	if config != nil {
		dial = (&tls.Dialer{NetDialer: plain, Config: config}).DialContext
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if op, ok := errors.AsType[*net.OpError](err); ok {
			failed.Store(op)
		}
		if err == nil && n.watch != nil {
			conn = n.watch(conn)
		}
		return conn, err
	}
}

func (n *connection) client(c *cobra.Command, options ...kgo.Opt) (*kgo.Client, error) {
	seeds := conf.TrimAddresses(n.bootstrap)
	for _, addr := range seeds {
		if err := conf.CheckAddress("--bootstrap", addr); err != nil {
			return nil, usage(c, err)
		}
	}
	config, err := n.secure(c)
	if err != nil {
		return nil, err
	}
	logIn, err := n.login.options(c)
	if err != nil {
		return nil, err
	}
	base := []kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.ClientID("sluice"), kgo.SoftwareNameAndVersion("sluice-cli", cleanVersion()),
		kgo.Dialer(n.dial(config)), kgo.RequestTimeoutOverhead(n.timeout), kgo.RetryTimeout(n.timeout),
		kgo.MetadataMinAge(100 * time.Millisecond),
	}
	return kgo.NewClient(slices.Concat(base, logIn, options)...)
}

// withAdmin runs fn with an admin client, bounded by --timeout.
func (n *connection) withAdmin(c *cobra.Command, fn func(ctx context.Context, admin *kadm.Client) error) error {
	return n.withClient(c, func(ctx context.Context, client *kgo.Client) error {
		return fn(ctx, n.admin(client))
	})
}

func (n *connection) admin(client *kgo.Client) *kadm.Client {
	admin := kadm.NewClient(client)
	admin.SetTimeoutMillis(int32(n.timeout.Milliseconds()))
	return admin
}

// withClient runs fn with a client, bounded by --timeout.
func (n *connection) withClient(c *cobra.Command, fn func(ctx context.Context, client *kgo.Client) error) error {
	client, err := n.client(c)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.Context(), n.timeout)
	defer cancel()
	if err := n.reach(ctx, client); err != nil {
		return err
	}
	err = fn(ctx, client)
	if op := n.failed.Load(); op != nil && errors.Is(err, context.DeadlineExceeded) { // the library tried again until the time was up
		return fmt.Errorf("%w: %w", err, op)
	}
	return err
}

// reach fails early and plainly when nobody answers.
func (n *connection) reach(ctx context.Context, client *kgo.Client) error {
	err := client.Ping(ctx)
	if err == nil {
		return nil
	}
	return hint(fmt.Errorf("reach %s: %w", strings.Join(n.bootstrap, ","), shortNetworkError(err)),
		cmp.Or(loginHint(err), "is a node running there? `sluice core` starts one, --bootstrap names another"))
}

// shortNetworkError drops the client library's layers when the cause is a refused connection.
func shortNetworkError(err error) error {
	var op *net.OpError
	if errors.As(err, &op) {
		return op
	}
	return err
}

// toldHint is for an address that the cluster gave: the node that was asked first did answer.
const toldHint = "can this machine reach that address? `sluice core --advertise` says what clients are told; `sluice cluster status` shows how the nodes are"

// kafkaHint says what to do about errors of the Kafka protocol.
func kafkaHint(err error) string {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return toldHint
	}
	if text := loginHint(err); text != "" {
		return text
	}
	for _, h := range []struct {
		err  error
		text string
	}{
		{kerr.UnknownTopicOrPartition, "`sluice topic list` shows the topics there are"},
		{kerr.UnknownTopicID, "the topic was deleted meanwhile, and may have been made again: start anew"},
		{kerr.TopicAlreadyExists, "--if-not-exists makes this no error; `sluice topic alter` changes a topic"},
		{kerr.InvalidTopicException, "a name has up to 249 letters, digits, '.', '_' and '-'; the cluster's own topics, such as __consumer_offsets, are for nobody else to write or delete"},
		{kerr.InvalidReplicationFactor, "a topic cannot have more replicas than the cluster has nodes"},
		{kerr.GroupIDNotFound, "`sluice group list` shows the groups there are"},
		{kerr.TransactionalIDNotFound, "`sluice transaction list` shows the transactional ids there are"},
		{kerr.InconsistentGroupProtocol, "its members share partitions out in another way: --strategies must name theirs"},
		{kerr.NonEmptyGroup, "stop the group's consumers first"},
		{kerr.ClusterAuthorizationFailed, "whoever may alter the cluster's ACLs can allow it: `sluice acl add USER --allow OPERATION --cluster`"},
		{kerr.TopicAuthorizationFailed, "`sluice acl add USER --allow OPERATION --topic TOPIC` allows it"},
		{kerr.GroupAuthorizationFailed, "`sluice acl add USER --allow read --group GROUP` allows it"},
		{kerr.MessageTooLarge, "the topic's max.message.bytes is the limit"},
		{context.DeadlineExceeded, "--timeout allows more time"},
	} {
		if errors.Is(err, h.err) {
			return h.text
		}
	}
	return ""
}

// topicID writes an id as Kafka's tools do.
func topicID(id kadm.TopicID) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// explain joins an error of the protocol with what the broker said about it.
func explain(err error, message string) error {
	if err == nil || message == "" || strings.Contains(err.Error(), message) {
		return err
	}
	return fmt.Errorf("%w (%s)", err, message)
}

// codeName is the name of an error of the protocol, without the sentence that explains it.
func codeName(err error) string {
	var code *kerr.Error
	if errors.As(err, &code) {
		return code.Message
	}
	return err.Error()
}
