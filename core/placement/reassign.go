package placement

import (
	"slices"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// Reassignment asks for the replicas of a partition to be on these nodes, the preferred leader first;
// nil cancels the move that is under way.
type Reassignment struct {
	Topic    string        `cbor:"1,keyasint"`
	Index    int32         `cbor:"2,keyasint"`
	Replicas []meta.NodeID `cbor:"3,keyasint,omitempty"`
	Cancel   bool          `cbor:"4,keyasint,omitempty"`
}

// ReassignRequest asks for several of them.
type ReassignRequest struct {
	Items []Reassignment `cbor:"1,keyasint"`
	// KeepFactor refuses another number of replicas (KIP-860).
	KeepFactor bool `cbor:"2,keyasint,omitempty"`
}

// Reassign plans each partition for itself; those it refuses are in Refused.
func (p *Planner) Reassign(r *ReassignRequest) *meta.ChangeMoves {
	c := &meta.ChangeMoves{Changes: make([]meta.MoveChange, len(r.Items)), Refused: make([]*kcode.Refusal, len(r.Items))}
	type named struct {
		topic string
		index int32
	}
	seen := make(map[named]bool, len(r.Items))
	for i := range r.Items {
		item := &r.Items[i]
		if key := (named{item.Topic, item.Index}); seen[key] {
			c.Refused[i] = kcode.Refuse(kcode.InvalidRequest, "Partition %d of topic %s is listed more than once.",
				item.Index, item.Topic)
			continue
		} else {
			seen[key] = true
		}
		c.Refused[i] = p.reassignOne(item, r.KeepFactor, &c.Changes[i])
	}
	c.Shards = p.place.created
	return c
}

func (p *Planner) reassignOne(item *Reassignment, keepFactor bool, change *meta.MoveChange) *kcode.Refusal {
	topic := p.image.Topic(item.Topic)
	if topic == nil {
		return kcode.Refuse(kcode.UnknownTopicOrPartition, "Unable to find a topic named %s.", item.Topic)
	}
	part := p.image.Partition(topic.ID, item.Index)
	if part == nil {
		return kcode.Refuse(kcode.UnknownTopicOrPartition, "Unable to find partition %s:%d.", item.Topic, item.Index)
	}
	change.Topic, change.Index = topic.ID, item.Index
	if item.Cancel {
		if part.Move == nil {
			return kcode.Refuse(kcode.NoReassignmentInProgress, "No partition reassignment is in progress.")
		}
		return nil
	}
	if err := p.checkAssignment(item.Replicas, len(item.Replicas)); err != nil {
		return err
	}
	here := p.image.Shard(part.Shard)
	if have := len(here.Voters); keepFactor && have != len(item.Replicas) {
		return kcode.Refuse(kcode.InvalidReplicationFactor,
			"The requested assignment would change the replication factor from %d to %d, "+
				"which is not allowed because AllowReplicationFactorChange is false.",
			have, len(item.Replicas))
	}
	if p.image.HasLost(here) {
		return kcode.Refuse(kcode.InvalidRequest, "Partition %s:%d has lost its data and cannot be moved.",
			item.Topic, item.Index)
	}
	if slices.Equal(here.Nodes(), item.Replicas) {
		change.To = here.ID
		return nil
	}
	id, ok := p.place.exactly(item.Replicas)
	if !ok {
		return kcode.Refuse(kcode.PolicyViolation,
			"The cluster has reached its limit of %d distinct replica assignments; "+
				"use a replica assignment that already exists.", shardsMax)
	}
	change.To = id
	return nil
}
