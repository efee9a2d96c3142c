package placement

import (
	"errors"
	"maps"
	"slices"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

const (
	// partitionsPerRequestMax is Kafka's bound for one CreateTopics or CreatePartitions.
	// Limit: Partitions that one request creates.
	partitionsPerRequestMax = 10_000
	// offsetsSegmentBytes is Kafka's offsets.topic.segment.bytes: a coordinator reads the whole
	// partition when it takes over, so its segments are small and compacted early.
	offsetsSegmentBytes = "104857600"
)

// Defaults are the settings of new topics where the request leaves them open.
type Defaults struct {
	NumPartitions     int32 // 3
	ReplicationFactor int16 // 0 means min(3, registered nodes)
	OffsetsPartitions int32 // 10, of __consumer_offsets and __transaction_state
	ShardsPerNode     int   // 2: Raft groups that a node shall lead, for each replication factor
}

// WithDefaults fills in what is zero.
func (d Defaults) WithDefaults() Defaults {
	if d.NumPartitions == 0 {
		d.NumPartitions = 3
	}
	if d.OffsetsPartitions == 0 {
		d.OffsetsPartitions = 10
	}
	if d.ShardsPerNode == 0 {
		d.ShardsPerNode = 2
	}
	return d
}

// replicationFactor returns the default: three replicas, or as many as there are nodes. Nodes that
// are down for the moment count, for a topic keeps its factor.
func (d Defaults) replicationFactor(image *meta.Image) int16 {
	if d.ReplicationFactor > 0 {
		return d.ReplicationFactor
	}
	return int16(max(1, min(3, len(image.Nodes()))))
}

// Planner turns requests into commands. It runs on the metadata leader, one request at a time.
type Planner struct {
	image    *meta.Image
	place    *spreader
	defaults Defaults
	newID    func() meta.TopicID
	room     func(meta.NodeID) Room // nil: disks are not looked at
	held     map[meta.NodeID]int64  // partitions of each node, the planned ones included
}

// NewPlanner returns a planner over an image. Live tells which nodes answer; newID gives topics their ids.
func NewPlanner(image *meta.Image, live func(meta.NodeID) bool, d Defaults, newID func() meta.TopicID) *Planner {
	d = d.WithDefaults()
	return &Planner{image: image, place: newSpreader(image, live, d.ShardsPerNode), defaults: d, newID: newID}
}

// CreateTopics plans each topic for itself; those it refuses are in Refused.
func (p *Planner) CreateTopics(topics []meta.NewTopic) *meta.CreateTopics {
	c := &meta.CreateTopics{}
	seen := make(map[string]int)
	for i := range topics {
		seen[topics[i].Name]++
	}
	normalized := make(map[string]string)
	budget := partitionsPerRequestMax
	for i := range topics {
		t := &topics[i]
		mark := len(p.place.created)
		spec, err := p.createTopic(t, normalized, &budget)
		if seen[t.Name] > 1 {
			err = kcode.Refuse(kcode.InvalidRequest, "Duplicate topic name.")
		}
		if err == nil {
			err = p.takeRoom(spec.Shards)
		}
		if err != nil {
			p.place.undoTo(mark)
			c.Refused = append(c.Refused, meta.TopicResult{Name: t.Name, Partitions: t.Partitions, ReplicationFactor: t.ReplicationFactor, Err: err})
			continue
		}
		normalized[meta.NormalizedName(t.Name)] = t.Name
		c.Topics = append(c.Topics, *spec)
	}
	c.Shards = p.place.created
	return c
}

func (p *Planner) createTopic(t *meta.NewTopic, normalized map[string]string, budget *int) (*meta.TopicSpec, *kcode.Refusal) {
	if err := p.checkTopic(t, normalized); err != nil {
		return nil, err
	}
	spec := &meta.TopicSpec{ID: p.newID(), Name: t.Name, Internal: meta.IsInternal(t.Name), Configs: withInternalConfigs(t)}
	var err *kcode.Refusal
	if len(t.Assignments) > 0 {
		err = p.assignByHand(t, spec, budget)
	} else {
		err = p.assign(t, spec, budget)
	}
	return spec, err
}

func (p *Planner) checkTopic(t *meta.NewTopic, normalized map[string]string) *kcode.Refusal {
	if refused, ok := errors.AsType[*kcode.Refusal](meta.ValidateTopicName(t.Name)); ok {
		return refused
	}
	if p.image.Topic(t.Name) != nil {
		return kcode.Refuse(kcode.TopicAlreadyExists, "Topic '%s' already exists.", t.Name)
	}
	if refused := p.checkCollision(t.Name, normalized); refused != nil {
		return refused
	}
	for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
		if err := meta.ValidateTopicConfig(name, t.Configs[name]); err != nil {
			return kcode.Refuse(kcode.InvalidConfig, "%s", err.Error())
		}
	}
	if refused := p.image.CheckSchemaLevel(t.Name, t.Configs); refused != nil {
		return refused
	}
	change := meta.ConfigChange{Type: meta.ResourceTopic, Name: t.Name, Set: t.Configs}
	if refused := p.image.CheckTiering(change); refused != nil {
		return refused
	}
	return meta.CheckTopicChange(nil, change)
}

// checkCollision refuses a name that differs from another only in '.' and '_'. Sluice's own topics count before they exist, or they could never be made.
func (p *Planner) checkCollision(name string, normalized map[string]string) *kcode.Refusal {
	other := normalized[meta.NormalizedName(name)]
	if c := p.image.Colliding(name); c != nil {
		other = c.Name
	}
	collides := other != "" && other != name
	switch own := meta.OwnTopicLike(name); {
	case collides && own == name:
		return kcode.Refuse(kcode.InvalidTopic,
			"Topic '%s' collides with existing topic: %s. Sluice needs '%[1]s' as an internal topic. "+
				"To free the name, copy the records of %[2]s to another topic and delete the existing topic.", name, other)
	case collides:
		return kcode.Refuse(kcode.InvalidTopic, "Topic '%s' collides with existing topic: %s", name, other)
	case own != "" && own != name:
		return kcode.Refuse(kcode.InvalidTopic,
			"Topic '%s' collides with the reserved topic %s, because '.' and '_' are equivalent in topic names. "+
				"Choose another name.", name, own)
	}
	return nil
}

// withInternalConfigs adds what the topics of coordinators need: they are compacted, as Kafka's.
func withInternalConfigs(t *meta.NewTopic) map[string]string {
	if !meta.IsInternal(t.Name) || t.Name == meta.AuditTopic {
		return t.Configs
	}
	c := map[string]string{"cleanup.policy": "compact", "segment.bytes": offsetsSegmentBytes, "compression.type": "producer"}
	maps.Copy(c, t.Configs)
	return c
}

func (p *Planner) assign(t *meta.NewTopic, spec *meta.TopicSpec, budget *int) *kcode.Refusal {
	partitions, rf := t.Partitions, t.ReplicationFactor
	if partitions == -1 {
		partitions = p.defaults.NumPartitions
		if spec.Internal {
			partitions = p.defaults.OffsetsPartitions
		}
	}
	if rf == -1 {
		rf = p.defaults.replicationFactor(p.image)
	}
	switch {
	case rf <= 0:
		return kcode.Refuse(kcode.InvalidReplicationFactor, "Replication factor must be larger than 0, or -1 to use the default value.")
	case partitions <= 0:
		return kcode.Refuse(kcode.InvalidPartitions, "Number of partitions was set to an invalid non-positive value.")
	}
	if err := takeBudget(budget, int(partitions)); err != nil {
		return err
	}
	if err := p.checkReplicationFactor(rf); err != nil {
		return err
	}
	spec.ReplicationFactor = rf
	if spec.Shards = p.place.spread(partitions, int(rf), nil); spec.Shards == nil {
		return noMajority(rf)
	}
	return nil
}

// takeBudget keeps one request from asking for more partitions than Kafka allows.
func takeBudget(budget *int, partitions int) *kcode.Refusal {
	if partitions > *budget {
		return kcode.Refuse(kcode.PolicyViolation, "Excessively large number of partitions per request.")
	}
	*budget -= partitions
	return nil
}

func (p *Planner) checkReplicationFactor(rf int16) *kcode.Refusal {
	if n := len(p.image.Nodes()); int(rf) > n {
		return kcode.Refuse(kcode.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): The target replication factor of %d cannot be reached because only %d broker(s) are registered.", rf, rf, n)
	}
	return nil
}

func noMajority(rf int16) *kcode.Refusal {
	return kcode.Refuse(kcode.InvalidReplicationFactor,
		"Unable to replicate the partition %d time(s): "+
			"too few brokers are alive to host a majority of the replicas.", rf)
}

func (p *Planner) assignByHand(t *meta.NewTopic, spec *meta.TopicSpec, budget *int) *kcode.Refusal {
	switch {
	case t.ReplicationFactor != -1:
		return kcode.Refuse(kcode.InvalidRequest, "A manual partition assignment was specified, but replication factor was not set to -1.")
	case t.Partitions != -1:
		return kcode.Refuse(kcode.InvalidRequest, "A manual partition assignment was specified, but numPartitions was not set to -1.")
	}
	if err := takeBudget(budget, len(t.Assignments)); err != nil {
		return err
	}
	lists := make([][]meta.NodeID, len(t.Assignments))
	for i := range lists {
		list, ok := t.Assignments[int32(i)]
		if !ok {
			return kcode.Refuse(kcode.InvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence")
		}
		lists[i] = list
	}
	var err *kcode.Refusal
	spec.ReplicationFactor = int16(len(lists[0]))
	spec.Shards, err = p.placeByHand(lists, len(lists[0]))
	return err
}

func (p *Planner) placeByHand(lists [][]meta.NodeID, rf int) ([]meta.ShardID, *kcode.Refusal) {
	shards := make([]meta.ShardID, len(lists))
	for _, list := range lists {
		if err := p.checkAssignment(list, rf); err != nil {
			return nil, err
		}
	}
	for i, list := range lists {
		id, ok := p.place.exactly(list)
		if !ok {
			return nil, kcode.Refuse(kcode.PolicyViolation,
				"The cluster has reached its limit of %d distinct replica assignments; "+
					"use a replica assignment that already exists.", shardsMax)
		}
		shards[i] = id
	}
	return shards, nil
}

func (p *Planner) checkAssignment(list []meta.NodeID, rf int) *kcode.Refusal {
	if len(list) == 0 {
		return kcode.Refuse(kcode.InvalidReplicaAssignment, "The manual partition assignment includes an empty replica list.")
	}
	for i, id := range list {
		if _, ok := p.image.Node(id); !ok {
			return kcode.Refuse(kcode.InvalidReplicaAssignment, "The manual partition assignment includes broker %d, but no such broker is registered.", id)
		}
		if slices.Contains(list[:i], id) {
			return kcode.Refuse(kcode.InvalidReplicaAssignment, "The manual partition assignment includes the broker %d more than once.", id)
		}
	}
	if len(list) != rf {
		return kcode.Refuse(kcode.InvalidReplicaAssignment,
			"The manual partition assignment includes a partition with %d replica(s), but this is not consistent with previous partitions, which have %d replica(s).", len(list), rf)
	}
	return nil
}

// CreatePartitionsRequest asks for a topic to have Count partitions. Assignments are nil, or the replicas of each new one.
type CreatePartitionsRequest struct {
	Name         string          `cbor:"1,keyasint"`
	Count        int32           `cbor:"2,keyasint"`
	Assignments  [][]meta.NodeID `cbor:"3,keyasint,omitempty"`
	ValidateOnly bool            `cbor:"4,keyasint,omitempty"`
}

// CreatePartitions plans further partitions of a topic.
func (p *Planner) CreatePartitions(r *CreatePartitionsRequest) (*meta.CreatePartitions, *kcode.Refusal) {
	t := p.image.Topic(r.Name)
	if t == nil {
		return nil, kcode.Refuse(kcode.UnknownTopicOrPartition, "This server does not host this topic-partition.")
	}
	have := int32(len(t.Partitions))
	switch {
	case r.Count == have:
		return nil, kcode.Refuse(kcode.InvalidPartitions, "Topic already has %d partition(s).", have)
	case r.Count < have:
		return nil, kcode.Refuse(kcode.InvalidPartitions, "The topic %s currently has %d partition(s); %d would not be an increase.", r.Name, have, r.Count)
	case r.Count-have > partitionsPerRequestMax:
		return nil, kcode.Refuse(kcode.PolicyViolation, "Excessively large number of partitions per request.")
	}
	shards, err := p.placeFurther(t, r)
	if err == nil {
		err = p.takeRoom(shards)
	}
	if err != nil {
		return nil, err
	}
	return &meta.CreatePartitions{Topic: t.ID, From: have, Shards: shards, New: p.place.created}, nil
}

func (p *Planner) placeFurther(t *meta.Topic, r *CreatePartitionsRequest) ([]meta.ShardID, *kcode.Refusal) {
	more := r.Count - int32(len(t.Partitions))
	if r.Assignments != nil {
		if int(more) != len(r.Assignments) {
			return nil, kcode.Refuse(kcode.InvalidReplicaAssignment,
				"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.", more, len(r.Assignments))
		}
		return p.placeByHand(r.Assignments, int(t.ReplicationFactor))
	}
	have := make([]meta.ShardID, len(t.Partitions))
	for i, part := range t.Partitions {
		have[i] = part.Shard
	}
	shards := p.place.spread(more, int(t.ReplicationFactor), have)
	if shards == nil {
		return nil, noMajority(t.ReplicationFactor)
	}
	return shards, nil
}

// AlterConfigs marks the changes that are not valid.
func (p *Planner) AlterConfigs(changes []meta.ConfigChange) *meta.AlterConfigs {
	c := &meta.AlterConfigs{Changes: slices.Clone(changes), Refused: make([]*kcode.Refusal, len(changes))}
	for i := range changes {
		c.Changes[i] = changes[i].KeepingCompact()
		c.Refused[i] = p.checkChange(&c.Changes[i])
	}
	return c
}

func (p *Planner) checkChange(c *meta.ConfigChange) *kcode.Refusal {
	if c.Type == meta.ResourceTopic && p.image.Topic(c.Name) == nil {
		return kcode.Refuse(kcode.UnknownTopicOrPartition, "The topic '%s' does not exist.", c.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Set)) {
		if err := meta.ValidateConfig(c.Type, c.Name, name, c.Set[name]); err != nil {
			return kcode.Refuse(kcode.InvalidConfig, "%s", err.Error())
		}
	}
	if c.Type == meta.ResourceTopic {
		return p.image.CheckTopicChange(*c)
	}
	return p.image.CheckTiering(*c)
}
