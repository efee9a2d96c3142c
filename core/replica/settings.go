package replica

import (
	"encoding/binary"
	"hash/fnv"
	"strconv"

	"sluice/core/meta"
	"sluice/core/partition"
)

// brokerNumber is a number of this node's dynamic configuration, the cluster's or its default; otherwise where it has none.
func (h *Host) brokerNumber(name string, otherwise float64) float64 {
	v, _ := h.Image().BrokerSetting(h.Self(), name)
	if n, err := strconv.ParseFloat(v, 64); err == nil {
		return n
	}
	return otherwise
}

// throttledRate returns how many bytes a second this node shall send or receive for moves and for replicas that catch up. Kafka's tool for reassignments
// sets these when it is told to throttle. What nobody has set is what live traffic leaves.
func (h *Host) throttledRate(name string) int64 {
	return int64(h.brokerNumber(name, float64(h.groups.SpareBytesPerSecond())))
}

// indexEntryBytes is the size of an entry of a segment's index (core/commitlog/FORMAT.md).
const indexEntryBytes = 20

// tieredSegmentMs replaces the default of segment.ms in tiered topics.
const defaultSegmentMs, tieredSegmentMs = 7 * 24 * 3_600_000, 3_600_000

// logConfig is what a partition's log needs of its topic's settings. The shard's leader proposes it, so that all replicas close their segments alike.
func logConfig(s meta.TopicSettings, k partition.Key, canTier bool) partition.LogConfig {
	age := s.SegmentMs
	if canTier && s.RemoteStorage && !s.Compact && age == defaultSegmentMs { // only closed segments are uploaded
		age = tieredSegmentMs
	}
	if s.Compact { // only closed segments are compacted
		age = min(age, s.MaxCompactionLagMs)
	}
	if spread := min(s.SegmentJitterMs, age); spread > 0 {
		h := fnv.New64a()
		h.Write(k.Topic[:])
		binary.Write(h, binary.BigEndian, k.Index)
		age -= int64(h.Sum64() % uint64(spread))
	}
	return partition.LogConfig{
		SegmentBytes: s.SegmentBytes, SegmentMs: max(age, 1),
		IndexIntervalBytes: max(s.IndexIntervalBytes, s.SegmentBytes/(s.SegmentIndexBytes/indexEntryBytes), 1),
	}
}
