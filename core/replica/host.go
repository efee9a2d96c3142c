// Package replica does what a node has to do for its shards: it opens and closes this node's replicas as the metadata wants them, does the duties of a
// shard's leader, brings back replicas that have stopped, moves partitions between shards, compacts them, and watches the disks.
//
// It guarantees that a replica is founded only by a founding voter and deleted only on an explicit record; that a partition which was deleted does not come
// back; and that a shard takes no records while a disk that it needs is full.
//
// It decides nothing about the cluster: what is wanted stands in the metadata (package controller), what a replica does with an entry in package partition.
// DESIGN.md beside this file says how it is built.
package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/core/commitlog"
	"sluice/core/controller"
	"sluice/core/meta"
	"sluice/core/objstore"
	"sluice/core/partition"
	"sluice/core/shard"
	"sluice/core/vfs"
)

const (
	// DefaultRetentionInterval is how often a shard's leader looks for expired segments: Kafka's log.retention.check.interval.ms. Clients write records
	// with timestamps years back and read them again at once; looked at every few seconds, those would be gone before.
	DefaultRetentionInterval = 5 * time.Minute
	// DefaultPreferredDelay is how long a preferred leader has been in sync before it gets its shard back.
	DefaultPreferredDelay = 5 * time.Second
)

// Options configure a Host. Those of the controller that are required are required here.
type Options struct {
	controller.Options

	// RetentionInterval and PreferredDelay: zero means the defaults above.
	RetentionInterval, PreferredDelay time.Duration
	// CompactionInterval is how often compacted topics are looked at; zero means what the cluster's log.cleaner.backoff.ms says.
	CompactionInterval time.Duration
	// ReserveBytes of the disk stay free: with less, no records are taken for shards that have no majority on other disks. Zero means 1 GiB or a twentieth of the
	// disk, whichever is less, but at least what the node's replicas may have in flight.
	ReserveBytes int64
	// ScrubBytesPerSecond and ScrubInterval are those of partition.ScrubOptions.
	ScrubBytesPerSecond int64
	ScrubInterval       time.Duration
	// Files bounds the open segment files of the node; nil means commitlog's own bound. It is the host's alone.
	Files *commitlog.Files
	// Now is the wall clock, by which retention judges the age of records; nil means time.Now.
	Now func() time.Time
	// TierStore is the store of tiered topics, or nil. TierCacheBytes limits the memory for reading from it; zero
	// means 128 MiB.
	TierStore      *objstore.Store
	TierCacheBytes int64
	// TierScrubBytesPerSecond are downloaded to verify checksums. Zero means 1 MiB, and a negative number none.
	TierScrubBytesPerSecond int64
	// Version is the release that this node runs, for those who look at the cluster.
	Version string
}

func (o Options) withDefaults() Options {
	if o.RetentionInterval == 0 {
		o.RetentionInterval = DefaultRetentionInterval
	}
	if o.PreferredDelay == 0 {
		o.PreferredDelay = DefaultPreferredDelay
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Files == nil {
		o.Files = commitlog.NewFiles(commitlog.DefaultFiles)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// Host is a node with its replicas: a member of the cluster, which the controller makes it, that has shards.
type Host struct {
	*controller.Controller
	o       Options
	log     *slog.Logger
	groups  *shard.Node
	dirs    *partition.Dirs
	disks   *disks
	scrub   *partition.Scrubber
	stages  *stages
	compact *compactor
	tiering *tiering
	metrics *hostMetrics

	whole    vfs.Whole                                 // nil where the file system has none
	replicas atomic.Pointer[map[meta.ShardID]*replica] // replaced, never changed
	// replacing is held by whoever replaces replicas.
	replacing sync.Mutex
	progress  *controller.Notifier              // a replica has done what was wanted
	moveStep  atomic.Pointer[func(step string)] // called before each step of a switch; set by tests alone

	onDisk  map[meta.ShardID]bool // replicas found at the start; belongs to reconcile
	deleted map[meta.ShardID]bool // replicas deleted, and that told; belongs to reconcile

	startIsSlow bool // slowStart has passed since the start; belongs to reconcile
	// remainsChecked: setAsideRemains has run since the start and since the last removal of a replica.
	remainsChecked bool
}

// Open opens the node's controller and what its replicas need. It starts nothing: Run does. Errors wrap those of controller.Open.
func Open(o Options) (*Host, error) {
	o = o.withDefaults()
	c, err := controller.Open(o.Options)
	if err != nil {
		return nil, err
	}
	h := &Host{Controller: c, o: o, log: o.Logger, groups: c.Groups(), progress: controller.NewNotifier()}
	if err := h.open(); err != nil {
		return nil, errors.Join(fmt.Errorf("open replicas: %w", err), h.Close())
	}
	return h, nil
}

func (h *Host) open() error {
	if err := h.openWhole(); err != nil {
		return err
	}
	var err error
	if h.dirs, err = partition.NewDirs(h.o.FS, h.o.DataDir); err != nil {
		return err
	}
	h.dirs.Logger = h.log
	h.replicas.Store(&map[meta.ShardID]*replica{})
	h.disks, h.stages = newDisks(h), newStages(h)
	h.disks.look()
	h.measureSpace()
	h.disks.findSpare()
	h.compact, h.tiering = newCompactor(h), newTiering(h)
	h.scrub = partition.NewScrubber(partition.ScrubOptions{
		Sets: h.Sets, BytesPerSecond: h.o.ScrubBytesPerSecond, Interval: h.o.ScrubInterval, Logger: h.log,
	})
	h.metrics = newHostMetrics(h)
	h.handleRequests()
	return nil
}

// openWhole lets segments be synced together where the file system can do that.
func (h *Host) openWhole() error {
	w, err := vfs.OpenWhole(h.o.FS, h.o.DataDir)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open the file system of the data directory: %w", err)
	}
	h.whole = w
	h.o.Files.UseWhole(w)
	return nil
}

// Run takes part in the cluster until ctx ends, then stops cleanly and releases the data directory.
func (h *Host) Run(ctx context.Context) error {
	return errors.Join(h.Controller.Run(ctx, duties{h}), h.Close())
}

// Close releases a host that was opened and never run.
func (h *Host) Close() error {
	var errs []error
	if m := h.replicas.Load(); m != nil {
		for _, r := range *m {
			errs = append(errs, r.set.Close())
		}
	}
	if h.whole != nil {
		errs = append(errs, h.whole.Close())
	}
	return errors.Join(append(errs, h.Controller.Close())...)
}

// duties are the host as its controller sees it.
type duties struct{ h *Host }

var _ controller.Replicas = duties{}

func (d duties) Run(ctx context.Context) error {
	h := d.h
	run, ctx := errgroup.WithContext(ctx)
	run.Go(func() error { h.disks.run(ctx); return nil })
	run.Go(func() error { h.watchSpace(ctx); return nil })
	run.Go(func() error { h.scrub.Run(ctx); return nil })
	run.Go(func() error { h.stages.run(ctx); return nil })
	run.Go(func() error { h.compact.run(ctx); return nil })
	run.Go(func() error { h.tiering.run(ctx); return nil })
	run.Go(func() error { h.findLost(ctx); return nil })
	run.Go(func() error { h.reclaim(ctx); return nil })
	run.Go(func() error { h.reconcile(ctx, run); return nil })
	return run.Wait()
}

func (d duties) Serves(id meta.ShardID, index uint64) (term uint64, ok bool) {
	return d.h.replica(id).servesFrom(index)
}

func (d duties) Progress() <-chan struct{} { return d.h.progress.Wait() }

func (d duties) Disk() any {
	if own := d.h.disks.own(); own != nil {
		return own
	}
	return nil
}

func (d duties) HasSpace(cause error) bool { return d.h.hasSpace(cause) }

func (d duties) UseSpare() { d.h.disks.useSpare() }

// ISR returns the nodes that are not behind, the preferred leader first.
func (h *Host) ISR(id meta.ShardID) []meta.NodeID {
	s := h.Image().Shard(id)
	if s == nil {
		return nil
	}
	if r := h.replica(id); r != nil {
		if term, ok := r.group.Serving(); ok && term >= s.Term {
			return r.isr(s)
		}
	}
	return h.reportedISR(s)
}

// reportedISR is what the shard's leader has said last, without the nodes that are gone since: there may be no leader that could say so.
func (h *Host) reportedISR(s *meta.Shard) []meta.NodeID {
	return slices.DeleteFunc(slices.Clone(s.ISR), func(id meta.NodeID) bool {
		n, ok := h.Image().Node(id)
		return !ok || n.Fenced
	})
}

// Local returns this node's replica of a partition and its group. ok is false when the node has none, or has not created it yet.
func (h *Host) Local(id meta.TopicID, index int32) (*partition.Partition, *shard.Group, bool) {
	t := h.Image().TopicByID(id)
	if t == nil || index < 0 || int(index) >= len(t.Partitions) {
		return nil, nil, false
	}
	r := h.replica(t.Partitions[index].Shard)
	if r == nil {
		return nil, nil, false
	}
	p, ok := r.set.Get(partition.Key{Topic: id, Index: index})
	return p, r.group, ok
}

// Sets returns the partitions of each shard that has a replica here, by shard.
func (h *Host) Sets() []*partition.Set {
	m := h.replicaMap()
	out := make([]*partition.Set, 0, len(m))
	for _, id := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[id].set)
	}
	return out
}

func (h *Host) replicaMap() map[meta.ShardID]*replica { return *h.replicas.Load() }

func (h *Host) replica(id meta.ShardID) *replica { return h.replicaMap()[id] }
