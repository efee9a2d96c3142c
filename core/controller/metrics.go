package controller

import (
	"io"

	"github.com/VictoriaMetrics/metrics"

	"sluice/core/meta"
)

type controllerMetrics struct {
	set                              *metrics.Set
	commands, commandErrors, retries *metrics.Counter
	unsettled                        *metrics.Counter // answered before every node had come so far
}

func newControllerMetrics(c *Controller) *controllerMetrics {
	s := metrics.NewSet()
	m := &controllerMetrics{
		set:           s,
		commands:      s.NewCounter("sluice_controller_commands_total"),
		commandErrors: s.NewCounter("sluice_controller_command_errors_total"),
		retries:       s.NewCounter("sluice_controller_command_retries_total"),
		unsettled:     s.NewCounter("sluice_controller_unsettled_commands_total"),
	}
	gauge := func(name string, f func(*meta.Image) int) {
		s.NewGauge(name, func() float64 { return float64(f(c.Image())) })
	}
	gauge("sluice_controller_topics", (*meta.Image).TopicCount)
	gauge("sluice_controller_partitions", (*meta.Image).PartitionCount)
	gauge("sluice_controller_moving_partitions", (*meta.Image).MoveCount)
	gauge("sluice_controller_shards", func(i *meta.Image) int { return len(i.Shards()) })
	gauge("sluice_controller_nodes", func(i *meta.Image) int { return len(i.Nodes()) })
	gauge("sluice_controller_live_nodes", liveNodes)
	gauge("sluice_controller_under_replicated_partitions", underReplicated)
	gauge("sluice_controller_offline_partitions", c.offlinePartitions)
	gauge("sluice_controller_metadata_index", func(i *meta.Image) int { return int(i.Index()) })
	gauge("sluice_controller_format_level", func(i *meta.Image) int { return int(i.Level()) })
	s.NewGauge("sluice_controller_leader", func() float64 {
		if leader, ok := c.Leader(); ok && leader == c.Self() {
			return 1
		}
		return 0
	})
	s.NewGauge("sluice_controller_commands_applied", func() float64 { return float64(c.machine.applied.Load()) })
	return m
}

func liveNodes(i *meta.Image) int {
	n := 0
	for _, node := range i.Nodes() {
		if !node.Fenced {
			n++
		}
	}
	return n
}

func underReplicated(i *meta.Image) int {
	n := 0
	for _, s := range i.Shards() {
		inSync := 0
		for _, id := range s.ISR { // a shard without a leader cannot report that a node is gone
			if node, ok := i.Node(id); ok && !node.Fenced {
				inSync++
			}
		}
		if inSync < len(s.Voters) {
			n += s.Partitions
		}
	}
	return n
}

func (c *Controller) offlinePartitions(i *meta.Image) int {
	n := 0
	for _, s := range i.Shards() {
		if _, _, led := c.LeaderOf(s.ID); !led {
			n += s.Partitions
		}
	}
	return n
}

// WritePrometheus writes the metrics of the controller and of the Raft groups on this node.
func (c *Controller) WritePrometheus(w io.Writer) {
	c.metrics.set.WritePrometheus(w)
	c.groups.WritePrometheus(w)
}
