package sim

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/node"
	"sluice/core/meta"
	"sluice/core/replica"
	"sluice/core/vfs"
)

const dataDir = "/data"

// addNode adds a machine to the members. The caller starts it.
func (w *world) addNode() *machine {
	id := 1
	for _, m := range w.machines {
		id = max(id, m.id+1)
	}
	m := w.newMachine(fmt.Sprint("node", id), fmt.Sprint("10.0.0.", id))
	m.id = id
	m.program = func(ctx context.Context, fs vfs.FS, logger *slog.Logger) error {
		on := node.Machine{FS: fs, Listen: m.host.Listen, Dial: m.host.Dial, Tune: func(o *replica.Options) {
			if w.tune(o); w.tierBucket != nil {
				o.TierStore, o.TierCacheBytes = w.tierBucket.open(m), pick[int64](w, 16<<10, 1<<20)
			}
		}}
		return on.Run(ctx, w.nodeConfig(m), logger, func(node.Addresses) { m.ready, m.replacing = true, false })
	}
	w.nodes = append(w.nodes, m)
	return m
}

func (w *world) nodeConfig(m *machine) coreconf.Core {
	s, c := &w.settings, coreconf.DefaultCore()
	c.ID, c.Data, c.Replace, c.Rack = int32(m.id), dataDir, m.replacing, fmt.Sprint("rack", m.id)
	c.Kafka, c.Node, c.HTTP = address(m.host, kafkaPort), address(m.host, nodePort), address(m.host, httpPort)
	if len(w.nodes) > 1 {
		c.Join = w.addresses(nodePort)
	}
	c.Limits.Connections = 10_000 // the default depends on the real machine
	c.Topics.OffsetsPartitions = s.internalPartitions
	c.Scrub.Interval = 20 * time.Second
	c.Properties = coreconf.Properties{
		"group.initial.rebalance.delay.ms":         "100",
		"group.consumer.min.session.timeout.ms":    "6000",
		"group.consumer.session.timeout.ms":        "6000",
		"group.consumer.min.heartbeat.interval.ms": "500",
		"group.consumer.heartbeat.interval.ms":     "500",
		"group.share.min.session.timeout.ms":       "6000",
		"group.share.session.timeout.ms":           "6000",
		"group.share.min.heartbeat.interval.ms":    "500",
		"group.share.heartbeat.interval.ms":        "500",
		"group.share.min.record.lock.duration.ms":  "5000",
		"group.share.record.lock.duration.ms":      "5000",
	}
	for _, l := range w.workloads {
		if l, ok := l.(interface{ configureNode(*coreconf.Core, string) }); ok {
			l.configureNode(&c, m.host.IP())
		}
	}
	check(c.Validate())
	return c
}

func (w *world) tune(o *replica.Options) {
	s := &w.settings
	o.CheckpointBytes, o.LogFileBytes, o.PreferredDelay = s.checkpointBytes, s.logFileBytes, s.preferredDelay
	o.JoinStable, o.RetentionInterval, o.CompactionInterval = time.Second, 2*time.Second, 2*time.Second
	o.UnusedAfter = 4 * time.Second // idle shards take most of a run's CPU time
}

// requireHealthy waits until every program serves, every replica is in sync, and nothing moves.
func (w *world) requireHealthy(ctx context.Context) {
	if err := retry(ctx, func() error { return w.health(ctx) }); err != nil {
		w.failf("unhealthy", "%v", err)
	}
}

func (w *world) health(ctx context.Context) error {
	for _, m := range w.nodes {
		if !m.ready {
			return fmt.Errorf("%s has not started", m.name)
		}
	}
	if g := w.gateway; g != nil && !g.started.IsZero() && !g.ready {
		return fmt.Errorf("%s has not started", g.name)
	}
	o, err := w.operator.overview(ctx)
	if err != nil {
		return err
	}
	if err := w.judge(o); err != nil {
		return err
	}
	for _, m := range w.nodes {
		if err := w.operator.call(ctx, m, "/healthz", nil, nil); err != nil {
			return err
		}
	}
	return w.operator.movesEnded(ctx)
}

func (w *world) judge(o *replica.Overview) error {
	if len(o.Nodes) != len(w.nodes) {
		return fmt.Errorf("the cluster has %d nodes instead of %d", len(o.Nodes), len(w.nodes))
	}
	voters := 0
	for _, n := range o.Nodes {
		if n.State != "live" || n.DiskLow {
			return fmt.Errorf("node %d is not healthy: its state is %s; low disk: %v", n.ID, n.State, n.DiskLow)
		}
		if n.Metadata == "leader" || n.Metadata == "voter" {
			voters++
		}
	}
	if voters < min((len(w.nodes)-1)|1, 3) {
		return fmt.Errorf("the metadata quorum has only %d voters", voters)
	}
	if i := slices.IndexFunc(o.Shards, func(s replica.ShardOverview) bool {
		return s.Leader == meta.NoNode || s.Lost || len(s.InSync) != int(s.ReplicationFactor) ||
			len(s.Adding)+len(s.Removing)+len(s.Copies)+len(s.Hopeless) > 0
	}); i >= 0 {
		return fmt.Errorf("the replicas of a shard (Raft group) are not all in sync: %+v", o.Shards[i])
	}
	return nil
}
