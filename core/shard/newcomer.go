package shard

import (
	"slices"

	"github.com/hashicorp/raft"
)

// candidateID returns the ID under which the library is to see a request for a vote or a pre-vote.
//
// The library rejects a candidate that is not a voter in this replica's configuration. A candidate with a newer log may
// have become one since, and may need this vote for its majority. It gets the ID of a known voter. The library uses the
// ID for this check only, and records the vote under the candidate's address.
func (g *Group) candidateID(id []byte, lastTerm, lastIndex uint64) []byte {
	servers := g.raft().GetConfiguration().Configuration().Servers
	candidate, _ := parseServer(string(id))
	var known, replaced bool
	for _, s := range servers {
		member, _ := parseServer(string(s.ID))
		if member == candidate && s.Suffrage == raft.Voter {
			return id
		}
		known, replaced = known || member == candidate, replaced || member.Node == candidate.Node
	}
	voter := slices.IndexFunc(servers, func(s raft.Server) bool { return s.Suffrage == raft.Voter })
	// The previous data directory of a member may have the longer log of a shard that has been recreated.
	if voter < 0 || replaced && !known || !g.isBehind(lastTerm, lastIndex) {
		return id
	}
	return []byte(servers[voter].ID)
}

// isBehind reports whether a log that ends with the given entry is newer than this replica's.
func (g *Group) isBehind(lastTerm, lastIndex uint64) bool {
	index, term := g.points.current()
	if last := g.raft().LastIndex(); last > index {
		var entry raft.Log
		if _, err := g.log.GetHead(last, &entry); err != nil {
			return false
		}
		index, term = last, entry.Term
	}
	return lastTerm > term || lastTerm == term && lastIndex > index
}
