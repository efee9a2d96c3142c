package shard

import "github.com/hashicorp/raft"

// skipCheckpointed returns a request without the part that this replica's checkpoint covers (guard 23 in DESIGN.md).
//
// The library rejects a request whose previous entry is no longer in the log, even if that is the checkpoint's last
// entry. The leader then goes back until it sends its own checkpoint, which is discarded as not newer (guard 1), and
// continues with the request that was rejected. Nothing ends this cycle while the shard is idle.
//
// Entries up to the checkpoint are committed, so a leader has the same; agrees has checked what can be checked.
func (g *Group) skipCheckpointed(a *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	index, term := g.points.current()
	if index == 0 || a.PrevLogEntry > index || a.PrevLogEntry == index && a.PrevLogTerm != term {
		return a
	}
	if first, err := g.log.FirstIndex(); err != nil || first != 0 && a.PrevLogEntry >= first {
		return a
	}
	rest := *a
	rest.Entries = a.Entries[min(index-a.PrevLogEntry, uint64(len(a.Entries))):]
	rest.PrevLogEntry, rest.PrevLogTerm = 0, 0 // the library does not look up a previous entry at index 0
	return &rest
}

// logCovers reports whether this replica's log contains the last entry of a leader's checkpoint, and therefore all
// entries before it (guard 25 in DESIGN.md). Installing the checkpoint would replace records that are here with the
// names of segment files, which the leader itself may still have to fetch.
//
// The log must already have matched a request of this leader. Otherwise an equal index and term prove too little
// after a start from outdated copies (lineage.go).
func (g *Group) logCovers(req *raft.InstallSnapshotRequest) bool {
	if g.lineage.term != req.Term || g.disputes(req.Term) {
		return false
	}
	var own raft.Log
	known, err := g.head(req.LastLogIndex, &own)
	return err == nil && known && own.Term == req.LastLogTerm
}
