package replica

import (
	"sluice/core/placement"
	"sluice/core/vfs"
)

const (
	// partitionFiles is how many inodes a partition with records takes at least: its directory, its mark, a segment and its index.
	partitionFiles = 4
	// reservedFiles are left to the Raft logs and checkpoints of the shards that new partitions bring.
	reservedFiles = 64
	// partitionsBytes holds the directories of as many partitions as one request may ask for. A disk with so much free takes them, however large its reserve is.
	partitionsBytes = 80 << 20
)

// countPartitionsMax reads for how many partitions this node's file system has inodes, those that it holds included.
func (d *disks) countPartitionsMax() {
	var held, most int64
	for _, r := range d.h.replicaMap() { // before the inodes: a partition that is made in between must not count as held and as free
		held += int64(r.set.Len())
	}
	if free, bounded := vfs.FreeFiles(d.h.o.FS, d.h.o.DataDir); bounded {
		most = max(1, held+(free-reservedFiles)/partitionFiles)
	}
	d.partitionsMax.Store(most)
}

// Room implements controller.Replicas.
func (d duties) Room() placement.Room {
	own := d.h.disks.own()
	return placement.Room{
		Full: own != nil && own.Full && own.FreeBytes < partitionsBytes, Partitions: d.h.disks.partitionsMax.Load(),
		Space: d.h.space(),
	}
}
