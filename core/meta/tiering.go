package meta

import (
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice/core/kafka/kcode"
)

const (
	remoteEnable        = "remote.storage.enable"
	remoteCopyDisable   = "remote.log.copy.disable"
	remoteDelete        = "remote.log.delete.on.disable"
	localRetentionMs    = "local.retention.ms"
	localRetentionBytes = "local.retention.bytes"
	remoteCopyRate      = "remote.log.manager.copy.max.bytes.per.second"
	remoteFetchRate     = "remote.log.manager.fetch.max.bytes.per.second"
	// tierEverything is a hidden broker setting, with which third-party test suites run on tiered topics.
	tierEverything = "internal.tiering.segment.bytes"

	// asTotal is the local retention that means the same as the total retention.
	asTotal = -2
)

var topicRemoteKeys = []*ConfigKey{
	longKey(localRetentionMs, asTotal, atLeast(asTotal), func(s *TopicSettings) *int64 { return &s.LocalRetentionMs },
		"Time for which an uploaded segment of a tiered topic stays on disk, measured from the arrival of its last "+
			"record. -2 means retention.ms.",
		same("log.local.retention.ms")...),
	longKey(localRetentionBytes, asTotal, atLeast(asTotal),
		func(s *TopicSettings) *int64 { return &s.LocalRetentionBytes },
		"Size of a tiered partition on disk above which uploaded segments are deleted there. -2 means retention.bytes.",
		same("log.local.retention.bytes")...),
	boolKey(remoteEnable, func(s *TopicSettings) *bool { return &s.RemoteStorage },
		"Whether closed segments are uploaded to tiered storage. Compacted topics are not supported."),
	boolKey(remoteCopyDisable, func(s *TopicSettings) *bool { return &s.RemoteCopyDisabled },
		"Whether uploads are stopped. Records in tiered storage stay readable until they expire."),
	boolKey(remoteDelete, func(s *TopicSettings) *bool { return &s.RemoteDeleteOnDisable },
		"Must be true to turn remote.storage.enable off, which deletes the records that are only in tiered storage."),
}

var brokerRemoteKeys = []*ConfigKey{
	brokerKey("remote.log.storage.system.enable", TypeBoolean, "false", ReadOnly,
		"Whether the node has a store for tiered storage.").decidedBy("tiering.location"),
	brokerKey(remoteCopyRate, TypeLong, "9223372036854775807", ClusterWide,
		"Maximum rate at which each node uploads to tiered storage.").limit(atLeast(1)),
	brokerKey(remoteFetchRate, TypeLong, "9223372036854775807", ClusterWide,
		"Maximum rate at which each node downloads records from tiered storage for consumers.").limit(atLeast(1)),
	hidden(nullKey(tierEverything, TypeInt, ClusterWide,
		"For tests: tiers every topic that is not compacted, with segments of this size and no local retention.").
		limit(atLeast(1024))),
}

// tierForTests applies the setting tierEverything.
func (s *TopicSettings) tierForTests(broker map[string]string) {
	value, set := broker[tierEverything]
	if !set || s.Compact {
		return
	}
	if size, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil {
		s.RemoteStorage, s.LocalRetentionBytes, s.SegmentBytes = true, 0, min(s.SegmentBytes, size)
	}
}

// TieringSetting returns the first setting of a change that has an effect only with tiered storage, or "".
func (c ConfigChange) TieringSetting() string {
	for _, name := range slices.Sorted(maps.Keys(c.Set)) {
		switch strings.TrimPrefix(name, "log.") {
		case remoteEnable, remoteCopyDisable, remoteDelete, localRetentionMs, localRetentionBytes, remoteCopyRate,
			remoteFetchRate, tierEverything:
			if table := ConfigTableOf(c.Type); table != nil && table.Key(name) != nil &&
				!table.Key(name).Type.same(c.Set[name], table.Default(name)) {
				return name
			}
		}
	}
	return ""
}

// CheckTiering rejects a change of a topic, which may be a new one, or of the cluster's defaults, that tiered storage
// does not allow. Settings that an earlier release has stored do not block a change of others.
func (i *Image) CheckTiering(c ConfigChange) *kcode.Refusal {
	if name := c.TieringSetting(); name != "" && i.Level() < LevelTiering {
		return kcode.Refuse(kcode.InvalidConfig, "The setting %s requires a finalized upgrade: upgrade all nodes, "+
			"then run `sluice cluster finalize`.", name)
	}
	now, defaults := i.Config(c.Type, c.Name), i.Config(ResourceBroker, "")
	switch {
	case i.Level() < LevelTiering:
	case c.Type == ResourceTopic:
		return checkTiered(c.Name, NewTopicSettings(now, defaults), NewTopicSettings(c.over(now), defaults))
	case c.Type == ResourceBroker && c.Name == "":
		changed := c.over(now)
		for t := range i.Topics() {
			own := i.Config(ResourceTopic, t.Name)
			if own[remoteEnable] == "" {
				continue
			}
			if after := NewTopicSettings(own, changed); after.RemoteStorage && after.Compact &&
				!NewTopicSettings(own, now).Compact {
				return errTieredCompact(t.Name)
			}
		}
	}
	return nil
}

func errTieredCompact(topic string) *kcode.Refusal {
	return kcode.Refuse(kcode.InvalidConfig, "Tiered storage does not support compacted topics, such as %s: "+
		"%s=true requires cleanup.policy=delete.", topic, remoteEnable)
}

func checkTiered(topic string, before, after TopicSettings) *kcode.Refusal {
	switch {
	case before.RemoteStorage && !after.RemoteStorage && !after.RemoteDeleteOnDisable:
		return kcode.Refuse(kcode.InvalidConfig, "Turning tiered storage off deletes the records that are only there. "+
			"To keep them readable, set %s=true instead. To delete them, also set %s=true.",
			remoteCopyDisable, remoteDelete)
	case !after.RemoteStorage:
		return nil
	}
	problem := tieredProblem(topic, after)
	old := tieredProblem(topic, before)
	if before.RemoteStorage && problem != nil && old != nil && old.Message == problem.Message {
		return nil
	}
	return problem
}

// tieredProblem checks the settings of a tiered topic as Kafka does.
func tieredProblem(topic string, s TopicSettings) *kcode.Refusal {
	if s.Compact || ofCoordinators(topic) {
		return errTieredCompact(topic)
	}
	for _, limit := range []struct {
		name         string
		local, total int64
	}{
		{localRetentionMs, s.LocalRetentionMs, s.RetentionMs},
		{localRetentionBytes, s.LocalRetentionBytes, s.RetentionBytes},
	} {
		total := strings.TrimPrefix(limit.name, "local.")
		switch {
		case limit.local == asTotal || limit.local == limit.total:
		case s.RemoteCopyDisabled:
			return kcode.Refuse(kcode.InvalidConfig, "With %s=true, new records stay on disk, so %s (%d) must be -2 "+
				"or equal to %s (%d).", remoteCopyDisable, limit.name, limit.local, total, limit.total)
		case limit.total >= 0 && (limit.local == -1 || limit.local > limit.total):
			return kcode.Refuse(kcode.InvalidConfig,
				"%s (%d) must not exceed %s (%d), which limits both tiers together.",
				limit.name, limit.local, total, limit.total)
		}
	}
	return nil
}

// mayHaveObjects reports whether tiered storage is or ever was on for a topic.
func (i *Image) mayHaveObjects(t *Topic) bool {
	return i.Level() >= LevelTiering && (t.WasTiered || i.TopicSettings(t).RemoteStorage)
}

// Purges returns the deleted topics whose objects are still to be removed from tiered storage.
func (i *Image) Purges() iter.Seq[TopicID] {
	return func(yield func(TopicID) bool) {
		for _, id := range i.purges.all() {
			if !yield(id) {
				return
			}
		}
	}
}

func (t *transition) addPurge(id TopicID) { t.purges = t.purges.put(string(id[:]), id) }

// ConfirmPurge records that the objects of a deleted topic have been removed.
type ConfirmPurge struct {
	Topic TopicID `cbor:"1,keyasint"`
}

func (c *ConfirmPurge) apply(t *transition) Result {
	t.purges = t.purges.drop(string(c.Topic[:]))
	return Result{}
}
