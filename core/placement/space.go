package placement

import (
	"slices"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// logBytesMax is how much of a shard a new replica may hold twice, in its segments and in its Raft log, until its first
// checkpoint (shard.DefaultCheckpointBytes).
const logBytesMax = 64 << 20

// Space is a node's disk space for further replicas.
type Space struct {
	// Spare is the free space above the reserve that the node would need with more replicas. It can be negative.
	Spare int64 `cbor:"1,keyasint"`
	// Low is set if the disk has reached its present reserve.
	Low bool `cbor:"2,keyasint,omitempty"`
	// Held is the size of the segments that the node has of each shard.
	Held map[meta.ShardID]int64 `cbor:"3,keyasint,omitempty"`
}

// WithSpace has the balancer consider disk space. A node for which space returns nil, such as one of an earlier
// release, is assumed to have enough.
func (b *Balancer) WithSpace(space func(meta.NodeID) *Space) *Balancer {
	b.space, b.size = make(map[meta.NodeID]*Space), make(map[meta.ShardID]int64)
	for _, n := range b.Image.Nodes() {
		if s := space(n.ID); s != nil {
			b.space[n.ID] = s
			for id, bytes := range s.Held {
				b.size[id] = max(b.size[id], bytes)
			}
		}
	}
	return b
}

// cost returns the bytes that a node has yet to write for a replica of a shard.
func (b *Balancer) cost(id meta.ShardID, space *Space) int64 {
	lacks := b.size[id] - space.Held[id]
	return lacks + min(lacks, logBytesMax)
}

// spare returns a node's spare bytes after the copies that are under way or planned.
func (b *Balancer) spare(node meta.NodeID, space *Space) int64 {
	spare := space.Spare
	for id, voters := range b.voters {
		wanted := slices.ContainsFunc(voters, func(v meta.Server) bool { return v.Node == node })
		if wanted && !slices.Contains(b.Image.Shard(id).ISR, node) {
			spare -= b.cost(id, space)
		}
	}
	return spare
}

// fits reports whether a replica of a shard leaves a node above its reserve. A move that only improves the balance must
// fit twice, so that it does not leave the node without room for growth.
func (b *Balancer) fits(s *meta.Shard, node meta.NodeID) bool {
	space := b.space[node]
	if space == nil {
		return true
	}
	cost := b.cost(s.ID, space)
	if b.optional {
		cost *= 2
	}
	return !space.Low && cost <= b.spare(node, space)
}

// CheckSpace rejects new members of a shard whose disks cannot take it.
func (b *Balancer) CheckSpace(s *meta.Shard, voters []meta.Server) *kcode.Refusal {
	b.begin()
	for _, v := range voters {
		if s.Has(v) || slices.Contains(s.Leaving, v) || b.fits(s, v.Node) {
			continue
		}
		space := b.space[v.Node]
		return kcode.Refuse(kcode.StorageError,
			"Node %d has %d bytes of disk space above its reserve, but a replica of shard %d needs %d. "+
				"Free disk space, or choose another node.",
			v.Node, max(0, b.spare(v.Node, space)), s.ID, b.cost(s.ID, space))
	}
	return nil
}

// cancelMoves gives a replica back to the node that it is leaving, if the disk of its target reaches the reserve before
// the target votes. That node may be draining: the drain is then blocked, and the replica stays healthy.
func (b *Balancer) cancelMoves() {
	for _, s := range b.Image.Shards() {
		at := slices.IndexFunc(s.Voters, func(v meta.Server) bool {
			return b.space[v.Node] != nil && b.space[v.Node].Low && !slices.Contains(s.ISR, v.Node)
		})
		source := slices.IndexFunc(s.Leaving, func(v meta.Server) bool {
			n, ok := b.Image.Node(v.Node)
			return ok && n.Server() == v && b.Alive(v.Node) && slices.Contains(s.ISR, v.Node)
		})
		if at >= 0 && source >= 0 && !s.Lost {
			b.replace(s, at, s.Leaving[source])
		}
	}
}
