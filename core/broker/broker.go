// Package broker is the assembly of one node: it answers Kafka's requests from the metadata (core/controller), the partitions (core/partition) and their
// Raft groups (core/shard). Each API key has a file of its own that registers its versions; what is not registered is neither advertised nor served.
//
// An answer means what the design promises: a produced record is on the disks of a majority, a fetched one is committed, and what must not go back
// (ends of logs, offsets) is told only by a leader that has just verified that it leads.
package broker

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"sluice/core/acl"
	"sluice/core/auth"
	"sluice/core/authorizer"
	"sluice/core/group"
	"sluice/core/kafka"
	"sluice/core/meta"
	"sluice/core/replica"
	"sluice/core/revocation"
	"sluice/core/telemetry"
	"sluice/core/txn"
)

// Options of a Broker.
type Options struct {
	Host *replica.Host // the node that is served
	// Listeners are open sockets for clients. The broker closes them when Run returns. Where clients find them is the node's registration (meta.Node), not
	// said here.
	Listeners []kafka.Listener
	Logger    *slog.Logger // nil discards
	// ConnectionsMax and MemoryBytes bound all listeners together; zero takes core/kafka's defaults. ConnectionsPerHostMax bounds those of one
	// address; zero is no bound.
	ConnectionsMax, ConnectionsPerHostMax int
	MemoryBytes                           int64
	// UnsentBytes is what the kernel holds of a connection's answers when its client stops reading; zero takes core/kafka's default.
	UnsentBytes int
	// Properties are the Kafka broker settings of the node's configuration file.
	Properties meta.Properties
	// Groups configures the group coordinators; zero values come from Properties.
	Groups group.Config
	// Auth checks the credentials of clients on listeners that have mechanisms of SASL. Nil: one that knows passwords and delegation tokens, and no other ones.
	Auth *auth.Authenticator
	// Revocations ends the delegation tokens that revoked certificates have requested. It may be nil.
	Revocations *revocation.Guard
	// LoginMax is how long a login holds (Kafka's connections.max.reauth.ms); 0: as long as the connection, or the token.
	LoginMax  time.Duration
	FirstUser FirstUser // no name: none is made
	// Warnings are what /status says of the node's security.
	Warnings []string
	// Health responds to the tagged fields of DescribeCluster with which clients check a site's health. It may be nil.
	Health func(ctx context.Context, request, response *kmsg.Tags, may Permissions)
	// Authenticates is set if a listener identifies clients by password, token or certificate.
	Authenticates bool
	// Transactions configures the transaction coordinators; zero values come from Properties.
	Transactions txn.Config
	// Rights are what holds beside the rights in the metadata: whom those do not bind, and what nobody has a right on.
	Rights acl.Rules
	Audit  AuditOptions
	// HoldsBack reports whether a client must wait. Its connection is then closed after the login. It may be nil.
	HoldsBack func(clientID string) bool
	// GuardState returns why a client must not destroy a topic of [systopic.OnlyCopyOf] now. It may be nil.
	GuardState func(ctx context.Context, clientID string) error
	// SchemaRegistry is set if the node serves the schema registry's API.
	SchemaRegistry bool
	// Now is the wall clock, which gives LogAppendTime and the times of committed offsets; nil means time.Now. What lasts (sessions, timeouts) is measured
	// by the monotonic reading of what it returns.
	Now func() time.Time
}

// A Broker serves one node's clients. New starts nothing; Run owns all goroutines.
type Broker struct {
	opts       Options
	ctl        *replica.Host
	log        *slog.Logger
	table      *kafka.Table
	server     *kafka.Server
	metrics    *brokerMetrics
	sessions   *sessionCache
	settings   settingsCache
	authorizer *authorizer.Authorizer
	producers  *producerIDs
	leaderless *leaderless
	quotas     *quotas
	telemetry  *telemetry.Store
	queues     refusedBatches
	relay      *relay
	converting chan struct{} // has one element for each answer that is being converted
	internal   chan struct{} // one creation of an internal topic at a time
	unmade     unmadeTopics
	parts      map[string]part
	ready      chan struct{}
}

// handleFunc serves one request; see kafka.Handler for what may wait where.
type handleFunc func(b *Broker, ctx context.Context, r *kafka.Request) kafka.Reply

// api is one registered key.
type api struct {
	versions kafka.Versions
	since    meta.Level // the cluster's level from which on it is served
	needs    needs
	policy   authorizer.Policy
	handle   handleFunc
}

// apis is filled by the files' init functions and never changes afterwards.
var apis = map[int16]api{}

// register makes a key served and advertised. needs says what a sender must be allowed. It is called by init functions only.
func register(key, minVersion, maxVersion int16, needs needs, handle handleFunc) {
	if _, ok := apis[key]; ok {
		panic(fmt.Sprintf("BUG: API key %d is registered twice", key))
	}
	versions := kafka.Versions{Key: key, Min: minVersion, Max: maxVersion}
	apis[key] = api{versions: versions, needs: needs, policy: needs.policy(key), handle: handle}
}

// registerSince is register for a key that is served once the cluster has a level.
func registerSince(level meta.Level, key, minVersion, maxVersion int16, needs needs, handle handleFunc) {
	register(key, minVersion, maxVersion, needs, handle)
	a := apis[key]
	a.since = level
	apis[key] = a
}

// A part is something with a life of its own inside a Broker, such as the group coordinators: made by New, run by Run.
type part interface {
	Run(ctx context.Context) error
	WritePrometheus(w io.Writer)
	Status() any
}

// makers make the parts by name; filled by init functions, never changed afterwards.
var makers = map[string]func(b *Broker) (part, error){}

// registerPart adds a part to every Broker. It is called by init functions only; maker runs at the end of New.
func registerPart(name string, maker func(b *Broker) (part, error)) { makers[name] = maker }

// New returns a broker for the listeners.
func New(o Options) (*Broker, error) {
	if err := o.Properties.Validate(); err != nil {
		return nil, fmt.Errorf("properties: %w", err)
	}
	o.applyProperties()
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.ConnectionsMax <= 0 {
		o.ConnectionsMax = kafka.ConnectionsMaxDefault
	}
	if o.Auth == nil {
		o.Auth = auth.New(auth.Options{Image: o.Host.Image})
	}
	b := &Broker{
		opts: o, ctl: o.Host, log: o.Logger, table: versionTable(), metrics: newBrokerMetrics(),
		sessions: newSessionCache(), producers: newProducerIDs(), leaderless: newLeaderless(), telemetry: telemetry.NewStore(), parts: make(map[string]part), ready: make(chan struct{}),
		relay: newRelay(), converting: make(chan struct{}, conversionsMax), internal: make(chan struct{}, 1),
	}
	b.authorizer = b.newAuthorizer()
	b.ctl.Groups().Handle(kindRelay, b.relay.serve)
	b.table.Hide(func(key int16) bool { return b.ctl.Image().Level() < apis[key].since })
	b.quotas = newQuotas(b)
	b.server = kafka.NewServer(kafka.Options{
		Handler: b, Versions: b.table, Logger: o.Logger, ConnectionsMax: o.ConnectionsMax, ConnectionsPerHostMax: o.ConnectionsPerHostMax,
		Limits: b.connectionLimits, MemoryBytes: o.MemoryBytes, UnsentBytes: o.UnsentBytes, Meter: b.quotas.meter, Arrival: b.quotas.arrival,
	})
	for name, make := range makers {
		p, err := make(b)
		if err != nil {
			return nil, fmt.Errorf("open %s: %w", name, err)
		}
		b.parts[name] = p
	}
	return b, nil
}

func versionTable() *kafka.Table {
	var list []kafka.Versions
	for _, a := range apis {
		list = append(list, a.versions)
	}
	return kafka.NewTable(list)
}

// Run serves clients once the controller is ready, until ctx ends.
func (b *Broker) Run(ctx context.Context) error {
	defer b.closeListeners()
	select {
	case <-ctx.Done():
		return nil
	case <-b.ctl.Ready():
	}
	b.tellUnheeded()
	g, ctx := errgroup.WithContext(ctx)
	for name, p := range b.parts {
		g.Go(func() error {
			if err := p.Run(ctx); err != nil {
				return fmt.Errorf("run %s: %w", name, err)
			}
			return nil
		})
	}
	b.awaitFirstUser(ctx)
	g.Go(func() error { return b.serve(ctx) })
	close(b.ready)
	return g.Wait()
}

// handOverTimeout bounds how long a stop waits for other nodes to take this one's shards.
const handOverTimeout = 3 * time.Second

// serve runs the server until ctx ends. Before clients are let go this node's shards are led elsewhere, and it has told who leads them: a producer
// pauses for a round trip instead of a reconnect and an election.
func (b *Broker) serve(ctx context.Context) error {
	serverCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	done := make(chan error, 1)
	go func() { done <- b.server.Run(serverCtx, append(slices.Clone(b.opts.Listeners), b.relay.listener())...) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	handOver, cancel := context.WithTimeout(serverCtx, handOverTimeout)
	defer cancel()
	b.ctl.HandOver(handOver)
	stop()
	return <-done
}

func (b *Broker) closeListeners() {
	for _, l := range b.opts.Listeners {
		l.Close()
	}
}

// Ready is closed when requests are served.
func (b *Broker) Ready() <-chan struct{} { return b.ready }

// Serve implements kafka.Handler.
func (b *Broker) Serve(ctx context.Context, r *kafka.Request) kafka.Reply {
	a, ok := apis[r.Key]
	if !ok {
		panic(fmt.Sprintf("BUG: API key %d is advertised but has no registered handler", r.Key))
	}
	if b.opts.HoldsBack != nil && b.holdsBack(r) {
		r.Conn.Close("the cluster waits for a restore")
		return nil
	}
	b.quotas.meet(r.Conn)
	return b.admit(ctx, r, a)
}

// holdsBack lets the greeting and the login pass, because clients take a failure there for a permanent one.
func (b *Broker) holdsBack(r *kafka.Request) bool {
	switch kmsg.Key(r.Key) {
	case kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate:
		return false
	}
	return r.Conn.ListenerName != relayListener && b.opts.HoldsBack(r.ClientID)
}

// reply is a Reply that is ready. It is for small responses: a large one is made by its Reply, when the connection's earlier answers are written, so
// that a client which asks and does not read holds one at a time.
func reply(resp kmsg.Response) kafka.Reply {
	return func(context.Context) kafka.Response { return resp }
}

// self returns this node's id.
func (b *Broker) self() meta.NodeID { return b.ctl.Self() }
