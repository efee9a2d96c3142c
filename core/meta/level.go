package meta

import "slices"

// Level numbers the formats that the nodes of a cluster must be able to read: kinds of metadata commands, of entries in the shards' logs, of records in
// internal topics, and layouts of files.
//
// A cluster has one level (see [Image.Level]). Whoever writes something that an older release cannot read gives it a level of its own, and writes it only
// once the cluster has that level. A new cluster begins with the newest one. An existing one gets it when its upgrade is finalised, which every registered
// node must be ready for; until then the older release can be started again.
type Level uint8

// The levels that have names. A command may have the next number in its line of the table (commands.go); what is no command needs a name here.
const (
	// LevelFirst is that of the first release, which does not know SetLevel: no cluster has a lower one.
	LevelFirst Level = 5
	// LevelFinalised is that of clusters that know SetLevel. They also remember the former directories of nodes ([Node.Former]) and the leader epochs of deleted
	// topics, and a member that is wanted again does not count as leaving.
	LevelFinalised Level = 6
	// LevelArrivals is that of clusters whose replicas know when records arrived: see EncodeArrived in package partition.
	LevelArrivals Level = 7
	// LevelAddresses is that of clusters that know nodes by name and by several listeners: see [Node.Name] and [Node.Listeners]. They also know RemoveShards.
	LevelAddresses Level = 8
	// LevelIdentities is that of clusters that know users, rights, quotas and delegation tokens.
	LevelIdentities Level = 9
	// LevelTransactions is that of clusters with transactions: coordinators write to __transaction_state, partitions remember who has ended a producer's
	// transaction, and groups keep offsets that a transaction has not committed yet.
	LevelTransactions Level = 10
	// LevelGroups is that of clusters with groups of the consumer protocol (KIP-848), which have records of their own in __consumer_offsets.
	LevelGroups Level = 11
	// LevelStreams is that of clusters with groups of Kafka Streams applications (KIP-1071), which have records of their own in __consumer_offsets.
	LevelStreams Level = 12
	// LevelShares is that of clusters with share groups (KIP-932), whose positions are in __share_group_state.
	LevelShares Level = 13
	// LevelCompressed is that of clusters whose shards' logs hold compressed entries: see EncodeAppend of a Partition in package partition.
	LevelCompressed Level = 14
	// LevelEpochs is that of clusters whose new topics begin with the leader epoch 0: see [Partition.Unled]. The epoch bases of their partitions can be negative.
	// Partitions also know the numbers of transactions (coordinator.Stamp), so that a late marker does not end the next one.
	LevelEpochs Level = 15
	// LevelLost is that of clusters in which a shard with several replicas can be lost: see [LoseShard].
	LevelLost Level = 16
	// LevelSchemas is that of clusters with a schema registry, whose state is in __schema_registry, and with topics
	// that can require a registered schema.
	LevelSchemas Level = 17
	// LevelRecovery is that of clusters that record where a recovery or a rescue truncated a partition:
	// see [Truncation].
	LevelRecovery Level = 18
	// LevelTiering is that of clusters with tiered storage: see EncodeTier in package partition, and [ConfirmPurge].
	LevelTiering Level = 19
	// LevelTierRepair is that of clusters that replace single objects of tiered storage: see OpReplace in package tier.
	LevelTierRepair Level = 20

	// levelNamed is the last of them.
	levelNamed = LevelTierRepair
)

// LevelNewest is the newest level that this release can read: the highest that has a name or that a command needs.
var LevelNewest = newestLevel(commands)

func newestLevel(commands []commandSpec) Level {
	newest := levelNamed
	for _, c := range commands {
		newest = max(newest, c.level)
	}
	return newest
}

// SetLevel raises the level of the cluster. A lower one changes nothing. Its proposer has made sure that every registered node can read the level.
type SetLevel struct {
	Level Level `cbor:"1,keyasint"`
}

func (c *SetLevel) apply(t *transition) Result {
	if c.Level <= t.Level() {
		return Result{}
	}
	t.level = c.Level
	for _, s := range t.shards {
		if slices.ContainsFunc(s.Leaving, s.Has) { // a lower level lets that happen
			t.changeShard(s.ID, func(s *Shard) { s.keepWanted(); s.ModIndex = t.index })
		}
	}
	return Result{}
}

// Level returns what all nodes of the cluster can read.
func (i *Image) Level() Level { return max(i.level, LevelFirst) }
