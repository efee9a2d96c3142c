package placement

import (
	"maps"
	"slices"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// Room is what a node's disk has for new partitions. A replica that cannot make a partition's directory stops, with all partitions of its shard.
// The zero value has room for all.
type Room struct {
	// Full says that the disk has hardly any space or inodes left.
	Full bool `cbor:"1,keyasint,omitempty"`
	// Partitions is for how many partitions the file system has inodes, those that the node holds included; 0 where it sets no bound.
	Partitions int64 `cbor:"2,keyasint,omitempty"`
	// Space is nil if the node has not reported it.
	Space *Space `cbor:"3,keyasint,omitempty"`
}

// WithRoom has the planner avoid disks that are short of space, and refuse partitions that the disks of their replicas
// cannot take.
func (p *Planner) WithRoom(room func(meta.NodeID) Room) *Planner {
	for _, n := range p.image.Nodes() {
		r := room(n.ID)
		p.place.short[n.ID] = r.Full || r.Space != nil && (r.Space.Low || r.Space.Spare < logBytesMax)
	}
	p.room, p.held = room, make(map[meta.NodeID]int64)
	for _, s := range p.image.Shards() {
		for _, v := range s.Voters {
			p.held[v.Node] += int64(s.Partitions)
		}
	}
	return p
}

// takeRoom counts new partitions, given by their shards, against the disks. A minority of full disks refuses nothing, as with records.
func (p *Planner) takeRoom(shards []meta.ShardID) *kcode.Refusal {
	if p.room == nil {
		return nil
	}
	counts := make(map[meta.ShardID]int64)
	for _, id := range shards {
		counts[id]++
	}
	more := make(map[meta.NodeID]int64)
	for _, id := range slices.Sorted(maps.Keys(counts)) {
		var full []meta.NodeID
		voters := p.place.voters[id]
		for _, v := range voters {
			if more[v.Node] += counts[id]; p.room(v.Node).Full {
				full = append(full, v.Node)
			}
		}
		if len(full) > (len(voters)-1)/2 {
			return kcode.Refuse(kcode.StorageError,
				"The disk of node %d has no space or no inodes left for new partitions. "+
					"Free disk space or delete topics, then retry.", full[0])
		}
	}
	for _, node := range slices.Sorted(maps.Keys(more)) {
		if room := p.room(node); !room.Full && room.Partitions > 0 && p.held[node]+more[node] > room.Partitions {
			return kcode.Refuse(kcode.StorageError,
				"The file system of node %d has inodes for %d more partitions, but %d are needed (df -i). "+
					"Free inodes, or create fewer partitions.",
				node, max(0, room.Partitions-p.held[node]), more[node])
		}
	}
	for node, n := range more {
		p.held[node] += n
	}
	return nil
}
