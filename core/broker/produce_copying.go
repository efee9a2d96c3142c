package broker

import (
	"sluice/core/kafka/kcode"
	"sluice/core/partition"
	"sluice/core/record"
	"sluice/core/shard"
)

// checkCopies rejects batches that could not be acknowledged until a replica has copied or repaired its segments.
func (p *produce) checkCopies(g *shard.Group, key partition.Key, batches []byte) *kcode.Refusal {
	nodes := g.WritesWaitFor()
	if nodes == nil {
		return nil
	}
	epoch := p.b.localEpoch(g, key)
	if first, _, err := record.Next(batches); err == nil && !p.b.queues.behind(key, epoch, first) {
		p.b.queues.refused(key, epoch, first)
	}
	return kcode.Refuse(kcode.NotEnoughReplicas,
		"The replica on node %d is copying or repairing segments, and the other available replicas are not a majority. "+
			"The batch was not stored and can be retried. Start the nodes that are down, or wait for the copy.",
		nodes[0])
}
