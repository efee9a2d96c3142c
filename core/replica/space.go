package replica

import (
	"cmp"
	"context"
	"slices"
	"time"

	"sluice/core/controller"
	"sluice/core/meta"
	"sluice/core/placement"
	"sluice/core/shard"
	"sluice/core/vfs"
	"sluice/core/wait"
)

const (
	// spaceInterval is how often a node measures its replicas. That visits every partition.
	spaceInterval = 2 * time.Second
	// arrivingReplicas is for how many further replicas the reported space leaves a reserve: as many as move at once.
	arrivingReplicas = 3
)

// watchSpace keeps the report of this node's space current.
func (h *Host) watchSpace(ctx context.Context) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, shard.UntilEven(spaceInterval)) {
		h.measureSpace()
	}
}

// measureSpace keeps the previous figures if the disk cannot be read, which disks.look logs.
func (h *Host) measureSpace() {
	replicas := h.replicaMap()
	held := make(map[meta.ShardID]int64, len(replicas))
	for id, r := range replicas {
		bytes := -r.set.Lacks()
		for p := range r.set.All() {
			bytes += p.Bytes()
		}
		held[id] = max(0, bytes)
	}
	size, err := vfs.Size(h.o.FS, h.o.DataDir)
	if err != nil {
		return
	}
	reserve := reserveOf(h.o.ReserveBytes, size, len(replicas)+arrivingReplicas)
	h.disks.space.Store(&measuredSpace{held: held, reserve: reserve})
}

// measuredSpace is the part of placement.Space that is too expensive to compute for each ping.
type measuredSpace struct {
	held    map[meta.ShardID]int64
	reserve uint64 // with arrivingReplicas
}

// space returns nil until the disk has been read.
func (h *Host) space() *placement.Space {
	own, m := h.disks.own(), h.disks.space.Load()
	if own == nil || m == nil {
		return nil
	}
	spare := int64(min(own.FreeBytes, 1<<62)) - int64(m.reserve)
	return &placement.Space{Spare: spare, Low: own.Low, Held: m.held}
}

// targetIsLow reports whether the target of a move must not get its vote, because its disk is at the reserve. The
// healthy source would be removed next, and the target would soon stop. The controller cancels such a move.
func (r *replica) targetIsLow(ctx context.Context, s *meta.Shard, target meta.NodeID) bool {
	if !slices.ContainsFunc(r.group.Replicas(), func(m shard.Replica) bool {
		return m.Voter && m.InSync && slices.Contains(s.Leaving, m.Server)
	}) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var pong struct {
		Disk DiskState `cbor:"3,keyasint"`
	}
	return r.h.Peers().Call(ctx, target, "ping", nil, &pong) != nil || pong.Disk.Low
}

// cancelOversized cancels the largest partition move to this node, if the copies would reach the disk's reserve.
func (s *stages) cancelOversized(ctx context.Context) {
	image, own := s.h.Image(), s.h.disks.own()
	copies := slices.DeleteFunc(s.all(), func(r *runningStage) bool {
		p := image.Partition(r.Key().Topic, r.Key().Index)
		return p == nil || p.Move == nil || p.Move.ID != r.Move() || r.Progress().Left == 0
	})
	var left uint64
	for _, r := range copies {
		left += uint64(r.Progress().Left)
	}
	if own == nil || len(copies) == 0 || own.FreeBytes >= own.ReserveBytes+left {
		return
	}
	key := slices.MaxFunc(copies, func(a, b *runningStage) int {
		return cmp.Or(cmp.Compare(a.Progress().Left, b.Progress().Left), cmp.Compare(a.Key().Index, b.Key().Index))
	}).Key()
	topic := image.TopicByID(key.Topic).Name
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	items := []controller.Reassignment{{Topic: topic, Index: key.Index, Cancel: true}}
	if s.h.Reassign(ctx, items, false)[0] == nil { // otherwise the next round tries again
		s.h.log.Warn("cancelled a partition move, because its copy would reach this node's disk reserve",
			"topic", topic, "partition", key.Index, "needed", left, "free", own.FreeBytes, "reserve", own.ReserveBytes)
	}
}
