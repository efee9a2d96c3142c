package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/meta"
)

// successorWait bounds how long a refusal waits for the one that this node has handed a shard to.
const successorWait = 500 * time.Millisecond

// misdirected is a partition that was refused because this node does not lead it.
type misdirected struct {
	slot      *kmsg.ProduceResponseTopicPartition
	partition *meta.Partition
}

// nameLeaders tells the client who leads the partitions that it has sent here in vain (KIP-951). After a handover it waits until the successor serves: a client that is
// told of nobody waits for its next metadata, franz-go for up to five seconds. A node that has lost the lead in another way may be cut off, and does not hold its client up.
func (p *produce) nameLeaders(ctx context.Context) {
	if len(p.misdirected) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, successorWait)
	defer cancel()
	for _, m := range p.misdirected {
		if g, ok := p.b.ctl.Groups().Group(m.partition.Shard); ok && g.HandsOver() && ctx.Err() == nil {
			p.b.awaitLeader(ctx, m.partition.Shard)
		}
		node, epoch := p.b.leader(m.partition)
		m.slot.CurrentLeader.LeaderID, m.slot.CurrentLeader.LeaderEpoch = int32(node), epoch
		p.hint(node)
	}
}

// hint adds where to find a leader that the response names.
func (p *produce) hint(id meta.NodeID) {
	if slices.ContainsFunc(p.resp.Brokers, func(b kmsg.ProduceResponseBroker) bool { return b.NodeID == int32(id) }) {
		return
	}
	n, known := p.b.ctl.Image().Node(id)
	if at, ok := p.b.endpoint(&n, p.conn.ListenerName); known && ok {
		h := kmsg.NewProduceResponseBroker()
		h.NodeID, h.Host, h.Port, h.Rack = int32(n.ID), at.host, at.port, rack(n)
		p.resp.Brokers = append(p.resp.Brokers, h)
	}
}
