package shard

import (
	"context"
	"net"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
)

// DialAnonymous opens a connection of KindJoin for a process that is no running node. It uses only Dial, TLSClient
// and TLSOptional of o. All addresses belong to one node, whose certificate may be for any of them.
func DialAnonymous(ctx context.Context, o Options, addrs []string) (net.Conn, error) {
	o.Self = meta.Server{Node: meta.NoNode}
	return (&Node{o: o}).dial(ctx, addrs, preface{kind: KindJoin})
}

// LastEntry returns the term and the index of the newest entry that this replica has, committed or not.
func (g *Group) LastEntry() (term, index uint64) {
	index, term = g.points.current()
	var last raft.Log
	if known, _ := g.head(g.log.Info().Last, &last); known && last.Index > index {
		return last.Term, last.Index
	}
	return term, index
}
