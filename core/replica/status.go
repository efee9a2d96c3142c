package replica

import (
	"io"
	"slices"

	"github.com/VictoriaMetrics/metrics"

	"sluice/core/controller"
	"sluice/core/meta"
	"sluice/core/partition"
)

type hostMetrics struct {
	set                    *metrics.Set
	dutyErrors, retentions *metrics.Counter
}

func newHostMetrics(h *Host) *hostMetrics {
	s := metrics.NewSet()
	m := &hostMetrics{
		set:        s,
		dutyErrors: s.NewCounter("sluice_controller_shard_duty_errors_total"),
		retentions: s.NewCounter("sluice_controller_retention_starts_total"),
	}
	disk := func(name string, f func(*DiskState) float64) {
		s.NewGauge(name, func() float64 {
			if own := h.disks.own(); own != nil {
				return f(own)
			}
			return 0
		})
	}
	disk("sluice_controller_free_bytes", func(d *DiskState) float64 { return float64(d.FreeBytes) })
	disk("sluice_controller_reserve_bytes", func(d *DiskState) float64 { return float64(d.ReserveBytes) })
	disk("sluice_controller_low_disk", func(d *DiskState) float64 {
		if d.Low {
			return 1
		}
		return 0
	})
	s.NewGauge("sluice_controller_low_disks", func() float64 { return float64(h.disks.count()) })
	return m
}

// WritePrometheus writes the metrics of the controller, of the shards on this node and of their partitions.
func (h *Host) WritePrometheus(w io.Writer) {
	h.Controller.WritePrometheus(w)
	h.metrics.set.WritePrometheus(w)
	h.scrub.Metrics().WritePrometheus(w)
	h.compact.set.WritePrometheus(w)
	h.tiering.writePrometheus(w)
	for _, s := range h.Sets() {
		s.WritePrometheus(w)
	}
}

// Status is what /status shows of the node's part in the cluster.
type Status struct {
	ClusterID   string
	Node        meta.NodeID
	Incarnation string
	Leader      meta.NodeID
	Index       uint64
	Topics      int
	Partitions  int
	Level       meta.Level // of the formats that the cluster writes; see meta.Level
	Finalized   bool       // it writes the newest that this release knows
	Ready       bool
	Nodes       []meta.Node
	Disks       []NodeDisk
	Scrub       partition.ScrubStatus
	Compaction  CompactionStatus
	Tiering     *TieringOverview `json:",omitempty"`
	// Healing are the replicas of this node that have stopped and are brought back.
	Healing  []controller.RecoveryStatus `json:",omitempty"`
	Shards   []ShardStatus
	Moves    []MoveStatus `json:",omitempty"`
	Metadata any
}

// ShardStatus is one shard as this node sees it. Replica is nil when it has none here.
type ShardStatus struct {
	ID         meta.ShardID
	Replicas   []meta.NodeID
	ISR        []meta.NodeID
	Leader     meta.NodeID
	Term       uint64
	Partitions int
	Lost       bool `json:",omitempty"`
	Replica    any  `json:",omitempty"`
	Data       any  `json:",omitempty"` // its partitions
}

// Status describes the metadata for /status.
func (h *Host) Status() any {
	image := h.Image()
	s := Status{
		ClusterID: h.ClusterID(), Node: h.Self(), Incarnation: h.Server().Incarnation, Leader: meta.NoNode,
		Level: image.Level(), Finalized: image.Level() >= meta.LevelNewest,
		Index: image.Index(), Topics: image.TopicCount(), Partitions: image.PartitionCount(), Nodes: slices.Clone(image.Nodes()),
	}
	if leader, ok := h.Leader(); ok {
		s.Leader = leader
	}
	s.Moves = h.Moves()
	s.Disks, s.Scrub = h.disks.all(), h.scrub.Status()
	s.Compaction = h.compact.status()
	s.Tiering, _ = h.tiering.overview()
	s.Healing = h.Recoveries().Status()
	select {
	case <-h.Ready():
		s.Ready = true
	default:
	}
	if g := h.Metadata(); g != nil {
		s.Metadata = g.Status()
	}
	for _, sh := range image.Shards() {
		s.Shards = append(s.Shards, h.shardStatus(sh))
	}
	return s
}

func (h *Host) shardStatus(s *meta.Shard) ShardStatus {
	out := ShardStatus{ID: s.ID, Replicas: s.Nodes(), ISR: h.ISR(s.ID), Leader: meta.NoNode, Partitions: s.Partitions, Lost: h.Image().HasLost(s)}
	if leader, term, ok := h.LeaderOf(s.ID); ok {
		out.Leader, out.Term = leader, term
	}
	if r := h.replica(s.ID); r != nil {
		out.Replica, out.Data = r.group.Status(), r.set.Status()
	}
	return out
}
