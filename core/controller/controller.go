// Package controller makes a node a member of its cluster. It knows who the node is, lets it found or join a cluster, runs the Raft group that replicates
// the metadata (package meta) on every node, brings commands to that group's leader, and there watches who is alive.
//
// It guarantees that a command is answered when it is committed and every live node has applied it, whichever node it was given to; that a command which is
// retried across leader changes is made once; and that [Controller.Image] is one consistent state, read without locks.
//
// It plans nothing itself (package placement does), and it knows of this node's replicas only what [Replicas] tells (package replica keeps them). DESIGN.md
// beside this file says why it is built this way.
package controller

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/core/meta"
	"sluice/core/peer"
	"sluice/core/placement"
	"sluice/core/revocation"
	"sluice/core/shard"
	"sluice/core/vfs"
)

// leaveTimeout bounds the goodbye of a stopping node.
const leaveTimeout = time.Second

// Defaults are the settings of new topics where the request leaves them open.
type Defaults = placement.Defaults

// Options configure a Controller. FS, DataDir, Self.ID and Listen are required.
type Options struct {
	FS      vfs.FS
	DataDir string
	// Self is this node as the cluster shall know it. Incarnation is filled in from the data directory; an empty Addr becomes the listener's address.
	Self meta.Node
	// Listen is the TCP address for other nodes.
	Listen string
	// OpenListener and Dial replace the operating system's TCP if they are not nil.
	OpenListener func(addr string) (net.Listener, error)
	Dial         func(ctx context.Context, network, addr string) (net.Conn, error)
	// Join are addresses of nodes of the cluster. A data directory that belongs to none joins theirs, and without any founds a new one. A node that belongs
	// to a cluster finds the others there when they have all moved.
	Join []string
	// Replace takes the node's id from another data directory at once, if that one is silent: see idFreeAfter.
	Replace bool
	// FoundAfter is how long a node listens for members of an older cluster before it begins one.
	FoundAfter time.Duration
	// TLSServer and TLSClient switch node-to-node traffic to TLS; both or none: see package shard.
	TLSServer *tls.Config
	TLSClient func(names []string) *tls.Config
	// TLSOptional also takes nodes without TLS.
	TLSOptional bool
	// Revocations refuses nodes whose certificates were taken back; nil: none are.
	Revocations *revocation.Guard

	Defaults Defaults
	// Heartbeat, CheckpointBytes and LogFileBytes are those of package shard; zero means its defaults.
	Heartbeat       time.Duration
	CheckpointBytes int64
	LogFileBytes    int64
	// JoinStable is how long a node has answered before it gets replicas; zero means 5 s.
	JoinStable time.Duration
	// UnusedAfter is how long a shard is without partitions before it is removed; zero means 10 minutes.
	UnusedAfter time.Duration
	// Logger gets what a person should know; nil discards it.
	Logger *slog.Logger

	// Level is the newest that the node reads and the cluster gets; zero means meta.LevelNewest. Tests set it, to have an older release.
	Level meta.Level
}

// Replicas is what the controller asks of this node's replicas of shards.
type Replicas interface {
	// Run keeps the replicas from when the metadata can be read until ctx ends.
	Run(ctx context.Context) error
	// Serves tells whether this node leads a shard and has done there all that the metadata wanted at an index, and in which term it leads.
	Serves(id meta.ShardID, index uint64) (term uint64, ok bool)
	// Progress returns a channel that is closed when Serves may have come true of a shard.
	Progress() <-chan struct{}
	// Disk is what other nodes are told of this one's disk, nil while nothing is known.
	Disk() any
	// Room is what this node's disk has for new partitions. It does not wait for the disk.
	Room() placement.Room
	// HasSpace tells whether it is worth while to open a replica that has stopped for that reason.
	HasSpace(cause error) bool
	// UseSpare frees the space that the node has set aside for a full disk.
	UseSpare()
}

// Controller is one node's part in the metadata.
type Controller struct {
	o          Options
	log        *slog.Logger
	id         *identity
	groups     *shard.Node
	machine    *machine
	peers      *peer.Client
	requests   *peer.Server
	forwarded  chan struct{} // one for each command that is on its way to the leader
	lead       *lead
	members    *members
	recoveries *Recoveries
	metrics    *controllerMetrics
	replicas   Replicas   // set by Run, before anything asks
	level      meta.Level // the newest that this node can read
	moved      movedNodes
	detours    detours
	opened     time.Time
	claims     chan claim
	givenUpBy  chan string                   // see noteGivenUp
	process    string                        // tells this process from one on a copy of its directory
	founders   atomic.Pointer[[]meta.Server] // with which this node would begin a cluster
	alone      atomic.Pointer[error]         // see Alone

	metadata    atomic.Pointer[shard.Group]
	tick        *Notifier     // every tickInterval
	current     chan struct{} // closed when the image is known to be recent
	ready       chan struct{}
	leaving     atomic.Bool
	balanceWake chan struct{} // the balancer shall look now
	removed     chan struct{} // closed when this node was removed from the cluster
	removedOnce sync.Once
}

// Open locks and reads the data directory and binds the listener. It starts nothing: Run does. Errors wrap ErrInUse, ErrOtherNode, ErrNoIdentity or
// ErrNewer.
func Open(o Options) (*Controller, error) {
	if o.FS == nil || o.DataDir == "" || o.Listen == "" || o.Self.ID < 0 {
		return nil, errors.New("open controller: file system, data directory, listen address and node id are required")
	}
	o.Defaults = o.Defaults.WithDefaults()
	if o.JoinStable == 0 {
		o.JoinStable = joinStable
	}
	if o.UnusedAfter == 0 {
		o.UnusedAfter = unusedAfter
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	id, err := openIdentity(o.FS, o.DataDir, o.Self.ID)
	if err != nil {
		return nil, fmt.Errorf("open controller: %w", err)
	}
	c := &Controller{
		o: o, log: o.Logger, id: id, machine: newMachine(), requests: peer.NewServer(), forwarded: make(chan struct{}, forwardedMax),
		tick: NewNotifier(), current: make(chan struct{}), ready: make(chan struct{}),
		level: cmp.Or(o.Level, meta.LevelNewest), balanceWake: make(chan struct{}, 1), removed: make(chan struct{}),
		opened: time.Now(), claims: make(chan claim, 1), givenUpBy: make(chan string, 1), process: newUUID(),
	}
	if err := c.open(); err != nil {
		return nil, errors.Join(fmt.Errorf("open controller: %w", err), id.close())
	}
	return c, nil
}

func (c *Controller) open() error {
	givenUp, err := readGivenUp(c.o.FS, c.o.DataDir)
	if err != nil {
		return err
	}
	c.groups, err = shard.NewNode(shard.Options{
		FS: c.o.FS, Dir: c.o.DataDir, ClusterID: c.id.clusterID, Self: c.Server(), Listen: c.o.Listen,
		OpenListener: c.o.OpenListener, Dial: c.o.Dial, LogFileBytes: c.o.LogFileBytes,
		TLSServer: c.o.TLSServer, TLSClient: c.o.TLSClient, TLSOptional: c.o.TLSOptional, Revocations: c.o.Revocations, Resolve: c.resolve, Claimed: c.claimed,
		Heartbeat: c.o.Heartbeat, CheckpointBytes: c.o.CheckpointBytes, Logger: c.log, GivenUp: givenUp, IsGivenUp: c.noteGivenUp,
	})
	if err != nil {
		return err
	}
	c.o.Self.Incarnation = c.Server().Incarnation
	if c.o.Self.Addr == "" {
		c.o.Self.Addr = c.groups.Addr().String()
	}
	c.moved.list = make(map[meta.NodeID]movedNode)
	c.peers = peer.NewClient(func(ctx context.Context, to meta.NodeID) (net.Conn, error) {
		return c.groups.Dial(ctx, to, kindControl)
	})
	c.lead, c.members, c.metrics = newLead(c), newMembers(c), newControllerMetrics(c)
	c.recoveries = newRecoveries(c.metrics.set)
	c.handleRequests()
	return nil
}

// Run joins or founds the cluster where that is due, then takes part in it until ctx ends. It stops cleanly: says goodbye, hands leadership over, takes
// checkpoints. Close must follow.
func (c *Controller) Run(ctx context.Context, replicas Replicas) error {
	c.replicas = replicas
	nodeCtx, stopNode := context.WithCancel(context.WithoutCancel(ctx))
	defer stopNode()
	serveCtx, stopServe := context.WithCancel(ctx)
	defer stopServe()
	var nodeErr error
	nodeDone := make(chan struct{})
	go func() {
		defer stopServe()
		defer close(nodeDone)
		nodeErr = c.groups.Run(nodeCtx)
	}()
	err := c.serve(serveCtx)
	select {
	case <-nodeDone: // by itself: there is nothing left to hand over
	default:
		c.leave(context.WithoutCancel(ctx))
	}
	stopNode()
	<-nodeDone
	if ctx.Err() != nil {
		err = nil
	}
	return errors.Join(err, nodeErr)
}

// Close releases the data directory, after Run or instead of it.
func (c *Controller) Close() error {
	c.peers.Close()
	return errors.Join(c.groups.Close(), c.id.close())
}

// serve runs everything that ends before the groups do.
func (c *Controller) serve(ctx context.Context) error {
	if ctx.Err() != nil {
		return nil
	}
	if err := c.enterCluster(ctx); err != nil {
		return err
	}
	checked := make(chan error, 1)
	whole := ctx
	go func() { checked <- c.checkJoin(whole) }()
	if err := c.openMetadata(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	run, ctx := errgroup.WithContext(ctx)
	run.Go(func() error { c.keepTick(ctx); return nil })
	run.Go(func() error { c.lead.run(ctx); return nil })
	run.Go(func() error { c.members.run(ctx); return nil })
	run.Go(func() error { c.lead.runBalance(ctx); return nil })
	run.Go(func() error { c.keepPeers(ctx); return nil })
	run.Go(func() error { return c.watchClaims(ctx) })
	run.Go(func() error { return c.watchGivenUp(ctx) })
	run.Go(func() error { return c.register(ctx, checked) })
	run.Go(func() error { c.keepRegistered(ctx); return nil })
	run.Go(func() error { return c.watchMetadata(ctx) })
	run.Go(func() error { return c.replicas.Run(ctx) })
	return run.Wait()
}

// leave tells the metadata leader that this node goes, so that clients hear of it at once.
func (c *Controller) leave(ctx context.Context) {
	c.leaving.Store(true)
	if c.Metadata() == nil || len(c.Image().Nodes()) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if _, err := c.Submit(ctx, &meta.FenceNode{Server: c.Server(), Fenced: true}); err != nil {
		c.log.Debug("cannot notify the cluster of the shutdown", "err", err)
	}
}

// Ready is closed when this node is registered and its image holds all that was committed at some
// moment after its start.
func (c *Controller) Ready() <-chan struct{} { return c.ready }

// Image returns the newest metadata applied on this node.
func (c *Controller) Image() *meta.Image { return c.machine.image.Load() }

// Changed returns a channel that is closed at the next change of the image. Fetch it before
// looking at the image.
func (c *Controller) Changed() <-chan struct{} { return c.machine.changed.Wait() }

// Self is this node's id.
func (c *Controller) Self() meta.NodeID { return c.o.Self.ID }

// Node returns this node as it registers.
func (c *Controller) Node() meta.Node { return c.o.Self }

// Server returns this node as a member of Raft groups.
func (c *Controller) Server() meta.Server { return c.id.server() }

// Defaults returns what topics get when their creator does not say.
func (c *Controller) Defaults() Defaults { return c.o.Defaults }

// ClusterID returns the cluster's id, "" while this node belongs to none.
func (c *Controller) ClusterID() string { return c.id.clusterID() }

// Addr is the address at which other nodes reach this one.
func (c *Controller) Addr() string { return c.o.Self.Addr }

// DataDir is where the node's partitions lie.
func (c *Controller) DataDir() string { return c.o.DataDir }

// Leader returns the metadata leader as far as known here.
func (c *Controller) Leader() (meta.NodeID, bool) {
	g := c.Metadata()
	if g == nil {
		return meta.NoNode, false
	}
	node, _, ok := g.Leader()
	if !ok {
		return meta.NoNode, false
	}
	return node, true
}

// LeaderOf returns who leads a shard: what this node's own replica knows, otherwise what was last
// reported. ok is false while nobody is known, or the node is gone.
func (c *Controller) LeaderOf(id meta.ShardID) (node meta.NodeID, term uint64, ok bool) {
	s := c.Image().Shard(id)
	if g, ok := c.groups.Group(id); ok && g.Err() == nil {
		node, term, ok := g.Leader()
		if s == nil || term >= s.Term {
			// With a stalled disk this replica cannot record that it has been deposed.
			deposed := node == c.Self() && g.Unfit()
			return node, term, ok && !deposed && !c.groups.Gone(node)
		}
	}
	if s == nil || s.Leader == meta.NoNode {
		return meta.NoNode, 0, false
	}
	if n, ok := c.Image().Node(s.Leader); !ok || n.Fenced || c.groups.Gone(s.Leader) {
		return meta.NoNode, 0, false
	}
	return s.Leader, s.Term, true
}

// What the keeper of this node's replicas shares with the controller.

// Groups are this node's Raft groups, and the listener for other nodes.
func (c *Controller) Groups() *shard.Node { return c.groups }

// Peers asks other nodes.
func (c *Controller) Peers() *peer.Client { return c.peers }

// Requests is where handlers of further requests between nodes are registered, before Run.
func (c *Controller) Requests() *peer.Server { return c.requests }

// Recoveries are the replicas that have stopped by themselves.
func (c *Controller) Recoveries() *Recoveries { return c.recoveries }

// Tick is notified regularly, at moments when the process is awake anyway: see tickInterval.
func (c *Controller) Tick() *Notifier { return c.tick }

// Current is closed once the image is at least as new as the start of this node. Before that it may want what has long been removed.
func (c *Controller) Current() <-chan struct{} { return c.current }

// Metadata returns the metadata's group, nil before it is open.
func (c *Controller) Metadata() *shard.Group { return c.metadata.Load() }
