package broker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"golang.org/x/sync/errgroup"

	"sluice/core/acl"
	"sluice/core/audit"
	"sluice/core/coordinator"
	"sluice/core/meta"
	"sluice/core/peer"
	"sluice/core/schema"
	"sluice/core/wait"
)

const (
	// schemaRefresh is how often a replica that is in use catches up by itself. It bounds how long schema validation
	// accepts a deleted version.
	schemaRefresh = 5 * time.Second
	// schemaCallTimeout limits one request to the coordinator, so that a request to a dead node is soon sent again.
	schemaCallTimeout = 3 * time.Second
	schemaRetryDelay  = 100 * time.Millisecond
	// schemaSnapshotMin is lower than the default of the coordinators, because one record can hold a megabyte.
	schemaSnapshotMin = 1000

	schemaCommandRequest = "schema command"
	schemaFetchRequest   = "schema fetch"
)

func init() {
	registerPart("schemas", func(b *Broker) (part, error) { return newSchemas(b), nil })
}

// Schemas is a node's access to the state of the schema registry. The node that leads __schema_registry runs the
// coordinator, whether or not it has the registry's listener. The replica stays empty until it is first used.
type Schemas struct {
	b            *Broker
	replica      *schema.Replica
	coordinators *coordinator.Coordinators[schema.Event]
	metrics      *metrics.Set
	rejected     *metrics.Counter
}

type schemaMachine = countedMachine[schema.Event, schema.Stats]

func newSchemas(b *Broker) *Schemas {
	set := metrics.NewSet()
	s := &Schemas{b: b, metrics: set, rejected: set.NewCounter("sluice_schema_rejected_records_total")}
	s.replica = schema.NewReplica(s.fetch)
	set.NewGauge("sluice_schema_subjects", func() float64 { return float64(s.stats().Subjects) })
	set.NewGauge("sluice_schema_versions", func() float64 { return float64(s.stats().Versions) })
	set.NewGauge("sluice_schema_schemas", func() float64 { return float64(s.stats().Schemas) })
	set.NewGauge("sluice_schema_text_bytes", func() float64 { return float64(s.stats().Bytes) })
	s.coordinators = coordinator.New(coordinator.Options[schema.Event]{
		Topic: meta.SchemaTopic, Node: schemaNode{coordinatorNode{b}}, Now: b.opts.Now,
		Logger: b.log.With("component", "schemas"), SnapshotMin: schemaSnapshotMin,
		Machine: func(coordinator.Place) coordinator.Machine[schema.Event] {
			return &schemaMachine{counting: schema.NewMachine(s.lostLog()), count: func(schema.Stats, schema.Stats) {}}
		},
		Metrics: coordinator.Metrics{
			Loads:          set.NewCounter("sluice_schema_coordinator_loads_total"),
			Failures:       set.NewCounter("sluice_schema_coordinator_failures_total"),
			StrangeRecords: set.NewCounter("sluice_schema_coordinator_strange_records_total"),
			Records:        set.NewCounter("sluice_schema_written_records_total"),
			Writes:         set.NewCounter("sluice_schema_writes_total"),
			Snapshots:      set.NewCounter("sluice_schema_snapshots_total"),
			LoadSeconds:    set.NewPrometheusHistogram("sluice_schema_coordinator_load_seconds"),
		},
	})
	peer.Handle(b.ctl.Requests(), schemaCommandRequest, s.serveCommand)
	peer.Handle(b.ctl.Requests(), schemaFetchRequest, s.serveFetch)
	return s
}

// Schemas returns the node's access to the schema registry.
func (b *Broker) Schemas() *Schemas { return b.parts["schemas"].(*Schemas) }

// schemaNode limits the coordinators to the first partition, and ignores an ordinary topic of the same name.
type schemaNode struct{ coordinatorNode }

func (n schemaNode) Topic(string) (coordinator.TopicID, int) {
	if t := n.b.schemaTopic(); t != nil {
		return coordinator.TopicID(t.ID), 1
	}
	return coordinator.TopicID{}, 0
}

// schemaTopic returns nil until the first change of the registry.
func (b *Broker) schemaTopic() *meta.Topic {
	if t := b.ctl.Image().Topic(meta.SchemaTopic); t != nil && t.Internal {
		return t
	}
	return nil
}

// lostLog reports whether an operator may have discarded records of the registry after losing all their replicas.
func (s *Schemas) lostLog() bool {
	t := s.b.schemaTopic()
	if t == nil {
		return false
	}
	part, _, ok := s.b.ctl.Local(t.ID, 0)
	shard := s.b.ctl.Image().Shard(t.Partitions[0].Shard)
	return ok && part.Start() > 0 || shard != nil && shard.Generation > 0
}

// Run runs the coordinator, and keeps the replica current once it is in use.
func (s *Schemas) Run(ctx context.Context) error {
	var g errgroup.Group
	g.Go(func() error { return s.coordinators.Run(ctx) })
	for wait.Sleep(ctx, schemaRefresh) {
		if s.b.schemaTopic() != nil && (s.b.opts.SchemaRegistry || s.replica.Used()) {
			refresh, cancel := context.WithTimeout(ctx, schemaRefresh)
			_ = s.replica.Sync(refresh) // a request that needs a current replica reports the error
			cancel()
		}
	}
	return g.Wait()
}

// Read calls fn with this node's replica of the state, which may be out of date.
func (s *Schemas) Read(fn func(*schema.State) error) error { return s.replica.Read(fn) }

// Sync returns nil once Read sees every change that was committed before the call. It retries until ctx is done.
func (s *Schemas) Sync(ctx context.Context) error {
	return s.retry(ctx, func() error { return s.replica.Sync(ctx) })
}

// Submit sends a command to the coordinator, and retries until ctx is done. The error is a *schema.Error.
func (s *Schemas) Submit(ctx context.Context, c schema.Command) (result schema.Result, err error) {
	err = s.retry(ctx, func() error {
		t, err := s.ensureTopic(ctx)
		if err == nil {
			result, err = callSchemaLeader(ctx, s.b, t, schemaCommandRequest, s.serveCommand, &c)
		}
		return err
	})
	if err == nil && result.Err != nil {
		err = result.Err
	}
	return result, err
}

func (s *Schemas) retry(ctx context.Context, try func() error) error {
	for {
		err := errors.New("the node is starting")
		select {
		case <-s.b.Ready():
			err = try()
		default:
		}
		if _, final := errors.AsType[*schema.Error](err); err == nil || final {
			return err
		}
		if !wait.Sleep(ctx, schemaRetryDelay) {
			return schema.Errorf(schema.Unavailable, "The schema registry is unavailable: its topic %s has no "+
				"reachable leader (%v). Try again, and check `sluice cluster status`.", meta.SchemaTopic, err)
		}
	}
}

func (s *Schemas) ensureTopic(ctx context.Context) (*meta.Topic, error) {
	if t := s.b.schemaTopic(); t != nil {
		return t, nil
	}
	if err := s.b.ctl.CatchUp(ctx); err != nil {
		return nil, err
	}
	switch image := s.b.ctl.Image(); {
	case image.Level() < meta.LevelSchemas:
		return nil, schema.Errorf(schema.NotPermitted, "The schema registry is read-only until the upgrade is "+
			"finalized: upgrade all nodes, then run `sluice cluster finalize`.")
	case image.Topic(meta.SchemaTopic) != nil && s.b.schemaTopic() == nil:
		return nil, schema.Errorf(schema.NotPermitted, "The schema registry cannot create its internal topic %s: "+
			"an ordinary topic has that name. Copy the records to another topic, then delete %[1]s.", meta.SchemaTopic)
	}
	return s.b.internalTopicOf(ctx, meta.SchemaTopic, 1)
}

// callSchemaLeader sends a request to the leader of the registry's topic, which may be this node.
func callSchemaLeader[Q, A any](ctx context.Context, b *Broker, t *meta.Topic, name string,
	serve func(context.Context, meta.NodeID, *Q) (A, error), q *Q) (a A, err error) {
	ctx, cancel := context.WithTimeout(ctx, schemaCallTimeout)
	defer cancel()
	switch leader, _ := b.leader(&t.Partitions[0]); leader {
	case meta.NoNode:
		return a, peer.ErrNotLeader
	case b.self():
		return serve(ctx, leader, q)
	default:
		err = b.ctl.Peers().Call(ctx, leader, name, q, &a)
		return a, err
	}
}

func (s *Schemas) serveCommand(ctx context.Context, _ meta.NodeID, c *schema.Command) (schema.Result, error) {
	term, err := s.coordinators.At(0)
	if err != nil {
		return schema.Result{}, err
	}
	event := func(t coordinator.Ticket) schema.Event { return schema.Event{Ticket: t, Command: *c} }
	result, err := term.Ask(ctx, event).WaitVerified(ctx)
	if err != nil {
		return schema.Result{}, err
	}
	return result.(schema.Result), nil
}

// fetch implements schema.Fetch.
func (s *Schemas) fetch(ctx context.Context, from schema.Position) (schema.Chunk, error) {
	if s.b.schemaTopic() == nil { // another node may have just created it
		if err := s.b.ctl.CatchUp(ctx); err != nil {
			return schema.Chunk{}, err
		}
	}
	t := s.b.schemaTopic()
	if t == nil {
		return schema.Chunk{}, nil
	}
	return callSchemaLeader(ctx, s.b, t, schemaFetchRequest, s.serveFetch, &from)
}

// serveFetch reads the log without the coordinator, so reads neither wait for it nor delay it.
func (s *Schemas) serveFetch(ctx context.Context, _ meta.NodeID, from *schema.Position) (c schema.Chunk, err error) {
	t := s.b.schemaTopic()
	if t == nil {
		return c, peer.ErrNotLeader
	}
	part, group, ok := s.b.ctl.Local(t.ID, 0)
	if !ok {
		return c, peer.ErrNotLeader
	}
	term, _ := group.Serving()
	if err := (&internalLog{b: s.b, part: part, raft: group, term: term}).Verify(ctx); err != nil {
		return c, err
	}
	offset, start, end := from.Offset, part.Start(), part.End()
	if offset <= start || offset > end || part.EpochAt(offset-1) != from.Epoch {
		c.Restart, offset = true, start
	}
	if offset == end {
		return c, nil
	}
	chunk, err := part.Read(offset, loadBytes, false)
	if err != nil {
		return c, fmt.Errorf("read %s at offset %d: %w", t.Name, offset, err)
	}
	defer chunk.Release()
	batches, err := chunk.Bytes()
	c.Batches, c.More = append(c.Batches, batches...), chunk.Next() < end
	return c, err
}

// Allows reports whether the ACLs allow an access.
func (s *Schemas) Allows(a acl.Access) bool { return s.b.authorizer.Allows(a) }

// Audit records a change of the registry, or a denied request.
func (s *Schemas) Audit(a acl.Access, action, detail string, allowed bool) {
	class := audit.Change
	if !allowed {
		class = audit.Denial
	}
	s.b.parts["audit"].(*audit.Log).Record(audit.Event{
		Principal: a.Principal, Host: a.Host, Action: action, Operation: a.Operation.String(), Kind: a.Kind.String(),
		Name: a.Name, Allowed: allowed, Detail: detail,
	}, class)
}

// stats returns zeros unless this node is the coordinator.
func (s *Schemas) stats() (stats schema.Stats) {
	for _, t := range s.coordinators.Terms() {
		stats = t.Machine().(*schemaMachine).published()
	}
	return stats
}

// WritePrometheus writes the metrics.
func (s *Schemas) WritePrometheus(w io.Writer) { s.metrics.WritePrometheus(w) }

// Status returns the part of /status about the schema registry.
func (s *Schemas) Status() any {
	return struct {
		schema.Stats
		Coordinators []partitionStatus `json:"partitions"`
	}{s.stats(), statusOf(s.coordinators.Terms())}
}
