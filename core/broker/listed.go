package broker

import (
	"slices"

	"sluice/core/meta"
)

// listedNodes returns the nodes that a Metadata response names.
//
// Clients forget all other nodes, and some never return to their bootstrap addresses. So a node that cannot learn
// whether fenced nodes are back must not leave its clients with only itself to ask.
func (b *Broker) listedNodes(image *meta.Image) []meta.Node {
	var live, others []meta.Node
	for _, n := range image.Nodes() {
		if b.ctl.Groups().Gone(n.ID) || b.ctl.Groups().GaveUp(n.Server()) {
			continue
		}
		if !n.Fenced {
			live = append(live, n)
		}
		if n.ID != b.self() {
			others = append(others, n)
		}
	}
	_, connected := b.ctl.Leader()
	stalled := b.ctl.Groups().DiskStalled()
	alone := !slices.ContainsFunc(live, func(n meta.Node) bool { return n.ID != b.self() })
	switch {
	case stalled && len(others) > 0 && !b.leadsAShard(image):
		return others // clients prefer a node to which they are connected, as long as it is listed
	case alone && (stalled || !connected):
		return append(live, others...)
	}
	return live
}

func (b *Broker) leadsAShard(image *meta.Image) bool {
	return slices.ContainsFunc(image.Shards(), func(s *meta.Shard) bool {
		leader, _, ok := b.ctl.LeaderOf(s.ID)
		return ok && leader == b.self()
	})
}
