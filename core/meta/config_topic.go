package meta

import (
	"math"
	"strconv"
	"strings"

	"sluice/core/record"
)

const (
	hourMs = int64(3_600_000)
	dayMs  = 24 * hourMs
)

// TopicSettings are the effective settings of a topic: its own, else the cluster's
// (broker resource ""), else the defaults. Times are milliseconds, sizes bytes, -1 means
// without limit where Kafka says so.
type TopicSettings struct {
	SegmentBytes, SegmentMs, SegmentJitterMs int64
	SegmentIndexBytes, IndexIntervalBytes    int64
	RetentionMs, RetentionBytes              int64
	LocalRetentionMs, LocalRetentionBytes    int64
	Delete, Compact                          bool // cleanup.policy
	DeleteRetentionMs, FileDeleteDelayMs     int64
	MinCompactionLagMs, MaxCompactionLagMs   int64
	MinCleanableDirtyRatio                   float64
	CompressionType                          string // "producer" keeps what came; "uncompressed", "gzip", "snappy", "lz4", "zstd"
	GzipLevel, LZ4Level, ZstdLevel           int
	MaxMessageBytes                          int64 // of one batch, with its header
	LogAppendTime                            bool  // message.timestamp.type
	TimestampBeforeMaxMs                     int64
	TimestampAfterMaxMs                      int64
	MinInsyncReplicas                        int
	FlushMessages, FlushMs                   int64
	Preallocate, UncleanLeaderElection       bool
	KeySchema, ValueSchema                   SchemaValidation

	RemoteStorage, RemoteCopyDisabled, RemoteDeleteOnDisable bool
}

// CleanupPolicy returns the policy as it is written in a topic's configuration.
func (s TopicSettings) CleanupPolicy() string {
	switch {
	case s.Compact && s.Delete:
		return "compact,delete"
	case s.Compact:
		return "compact"
	case s.Delete:
		return "delete"
	}
	return ""
}

// CompressionLevel returns the level to use for s.CompressionType.
func (s TopicSettings) CompressionLevel() int {
	switch s.CompressionType {
	case "gzip":
		return s.GzipLevel
	case "lz4":
		return s.LZ4Level
	case "zstd":
		return s.ZstdLevel
	}
	return 0
}

// NewTopicSettings puts a topic's own settings over the cluster-wide broker settings over
// the defaults. Values that would be refused now are passed over, or lowered to what holds
// (see [ConfigKey.InForce]): only another release can have let them in.
func NewTopicSettings(topic, broker map[string]string) TopicSettings {
	s := defaultTopicSettings
	if len(broker) > 0 {
		s.applyBroker(broker)
	}
	for name, value := range topic {
		if k := TopicConfigs.Key(name); k != nil {
			if value, ok := k.InForce(value); ok {
				k.set(&s, value)
			}
		}
	}
	return s
}

// applyBroker takes over the cluster's settings; of several synonyms the first that is set.
func (s *TopicSettings) applyBroker(broker map[string]string) {
	for _, k := range TopicConfigs.keys {
		for _, syn := range k.Synonyms {
			value, ok := broker[syn.Name]
			if !ok {
				continue
			}
			if value, ok = k.InForce(syn.Convert(value)); ok {
				k.set(s, value)
				break
			}
		}
	}
}

// Convert turns the broker's value into the topic's unit.
func (c ConfigSynonym) Convert(v string) string {
	if c.Scale <= 1 {
		return v
	}
	n, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64)
	if err != nil || n < 0 {
		return v
	}
	return strconv.FormatInt(n*c.Scale, 10)
}

func same(names ...string) []ConfigSynonym {
	out := make([]ConfigSynonym, len(names))
	for i, n := range names {
		out[i] = ConfigSynonym{Name: n, Scale: 1}
	}
	return out
}

func longKey(name string, def int64, check func(string) string, field func(*TopicSettings) *int64, doc string, synonyms ...ConfigSynonym) *ConfigKey {
	return &ConfigKey{
		Name: name, Type: TypeLong, Default: strconv.FormatInt(def, 10), Doc: doc, Synonyms: synonyms, Update: ClusterWide, check: check,
		set: func(s *TopicSettings, v string) {
			if n, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64); err == nil {
				*field(s) = n
			}
		},
	}
}

// intKey is a key of Kafka's type INT whose field is as wide as the sizes it is compared with.
func intKey(name string, def int64, check func(string) string, field func(*TopicSettings) *int64, doc string, synonyms ...ConfigSynonym) *ConfigKey {
	k := longKey(name, def, check, field, doc, synonyms...)
	k.Type = TypeInt
	return k
}

func levelKey(name string, def int, check func(string) string, field func(*TopicSettings) *int, doc string, synonyms ...ConfigSynonym) *ConfigKey {
	return &ConfigKey{
		Name: name, Type: TypeInt, Default: strconv.Itoa(def), Doc: doc, Synonyms: synonyms, Update: ClusterWide, check: check,
		set: func(s *TopicSettings, v string) {
			if n, err := strconv.Atoi(strings.TrimSpace(v)); err == nil {
				*field(s) = n
			}
		},
	}
}

func boolKey(name string, field func(*TopicSettings) *bool, doc string, synonyms ...ConfigSynonym) *ConfigKey {
	return &ConfigKey{
		Name: name, Type: TypeBoolean, Default: "false", Doc: doc, Synonyms: synonyms, Update: ClusterWide,
		set: func(s *TopicSettings, v string) {
			if field != nil {
				*field(s) = strings.EqualFold(strings.TrimSpace(v), "true")
			}
		},
	}
}

func textKey(name string, t ConfigType, def string, check func(string) string, set func(*TopicSettings, string), doc string, synonyms ...ConfigSynonym) *ConfigKey {
	if set == nil {
		set = func(*TopicSettings, string) {}
	}
	return &ConfigKey{Name: name, Type: t, Default: def, Doc: doc, Synonyms: synonyms, Update: ClusterWide, check: check, set: set}
}

var defaultTopicSettings = func() TopicSettings {
	var s TopicSettings
	for _, k := range TopicConfigs.keys {
		if k.Default != "" {
			k.set(&s, k.Default)
		}
	}
	s.SegmentBytes = 1 << 30 // the hidden key of the same field has no default of its own
	return s
}()

// MessageBytesMax is the largest record batch that a partition accepts.
// Limit: Largest `max.message.bytes`: the size of a record batch after compression.
const MessageBytesMax = record.StoredBatchBytesMax

// Topics' settings change the core's behaviour through TopicSettings only. What a change of each
// does is its [ConfigKey.Effect].
var TopicConfigs = newConfigTable(topicLogKeys, topicCleanKeys, topicRecordKeys, topicRemoteKeys,
	schemaKeys("key", func(s *TopicSettings) *SchemaValidation { return &s.KeySchema }),
	schemaKeys("value", func(s *TopicSettings) *SchemaValidation { return &s.ValueSchema }))

var topicLogKeys = []*ConfigKey{
	intKey("segment.bytes", 1<<30, atLeast(1<<20), func(s *TopicSettings) *int64 { return &s.SegmentBytes },
		"Maximum size of a segment file. Compaction and retention.bytes apply only to closed segments.",
		same("log.segment.bytes")...),
	hidden(intKey("internal.segment.bytes", 1<<30, atLeast(1024), func(s *TopicSettings) *int64 { return &s.SegmentBytes },
		"Like segment.bytes without its lower limit, for tests.")),
	longKey("segment.ms", 7*dayMs, atLeast(1), func(s *TopicSettings) *int64 { return &s.SegmentMs },
		"Maximum time span of a segment, measured from its first record. "+
			"A record beyond that span starts a new segment. For a tiered topic, the default value means one hour.",
		ConfigSynonym{"log.roll.ms", 1}, ConfigSynonym{"log.roll.hours", hourMs}),
	longKey("segment.jitter.ms", 0, atLeast(0), func(s *TopicSettings) *int64 { return &s.SegmentJitterMs },
		"Maximum jitter subtracted from segment.ms per partition, so that partitions do not all roll at once.",
		ConfigSynonym{"log.roll.jitter.ms", 1}, ConfigSynonym{"log.roll.jitter.hours", hourMs}),
	intKey("segment.index.bytes", 10<<20, atLeast(4096), func(s *TopicSettings) *int64 { return &s.SegmentIndexBytes },
		"Maximum size of a segment's index. "+
			"To stay within this size, index entries are spaced further apart than index.interval.bytes if necessary.",
		same("log.index.size.max.bytes")...),
	intKey("index.interval.bytes", 4096, atLeast(0), func(s *TopicSettings) *int64 { return &s.IndexIntervalBytes },
		"Approximate number of log bytes between two offset index entries. "+
			"A lower value makes lookups more precise and the index larger.",
		same("log.index.interval.bytes")...),
	longKey("flush.messages", math.MaxInt64, atLeast(1), func(s *TopicSettings) *int64 { return &s.FlushMessages },
		docKept+
			"Every record is synced to disk on a majority of replicas before it is acknowledged.",
		same("log.flush.interval.messages")...).always(),
	longKey("flush.ms", math.MaxInt64, atLeast(0), func(s *TopicSettings) *int64 { return &s.FlushMs },
		docKept+
			"Every record is synced to disk on a majority of replicas before it is acknowledged.",
		same("log.flush.interval.ms", "log.flush.scheduler.interval.ms")...).always(),
	boolKey("preallocate", func(s *TopicSettings) *bool { return &s.Preallocate },
		docKept+"Segment files are never preallocated.", same("log.preallocate")...).stays(),
	longKey("file.delete.delay.ms", 60_000, atLeast(0), func(s *TopicSettings) *int64 { return &s.FileDeleteDelayMs },
		docKept+"A deleted segment's file is removed when its readers finish, "+
			"or at the next Raft snapshot at the latest.",
		same("log.segment.delete.delay.ms")...).within(between(0, 60_000),
		"A deleted segment's file is removed at the next checkpoint (snapshot) of the partition's Raft group."),
}

var topicCleanKeys = []*ConfigKey{
	textKey("cleanup.policy", TypeList, "delete", listOf("compact", "delete"), setCleanupPolicy,
		`Retention policy: "delete", "compact", or both. An empty list keeps everything. `+
			`"delete" applies retention.ms and retention.bytes. "compact" keeps the last record of each key.`,
		same("log.cleanup.policy")...),
	longKey("retention.ms", 7*dayMs, atLeast(-1), func(s *TopicSettings) *int64 { return &s.RetentionMs },
		"Retention time if cleanup.policy includes delete, measured from a record's arrival and not from its "+
			"timestamp. A segment, even the active one, is deleted when all its records have expired. -1 means "+
			"no limit.",
		ConfigSynonym{"log.retention.ms", 1}, ConfigSynonym{"log.retention.minutes", 60_000}, ConfigSynonym{"log.retention.hours", hourMs}),
	longKey("retention.bytes", -1, atLeast(-1), func(s *TopicSettings) *int64 { return &s.RetentionBytes },
		"Maximum size of a partition before its oldest segments are deleted, if cleanup.policy includes "+
			"delete. -1 means no limit. A partition can exceed it by one segment.",
		same("log.retention.bytes")...),
	longKey("delete.retention.ms", dayMs, atLeast(0), func(s *TopicSettings) *int64 { return &s.DeleteRetentionMs },
		"Time for which a compacted topic keeps a tombstone (a record with a null value), so that a consumer reading "+
			"from the start still sees it.",
		same("log.cleaner.delete.retention.ms")...),
	longKey("min.compaction.lag.ms", 0, atLeast(0), func(s *TopicSettings) *int64 { return &s.MinCompactionLagMs },
		"Minimum age of a record before compaction can remove it.", same("log.cleaner.min.compaction.lag.ms")...),
	longKey("max.compaction.lag.ms", math.MaxInt64, atLeast(1), func(s *TopicSettings) *int64 { return &s.MaxCompactionLagMs },
		"Maximum time for which a record stays uncompacted. When it has passed, the next write closes the "+
			"active segment.",
		same("log.cleaner.max.compaction.lag.ms")...),
	textKey("min.cleanable.dirty.ratio", TypeDouble, "0.5", ratio, setDirtyRatio,
		"Minimum ratio of uncompacted data that triggers compaction. "+
			"A lower value compacts more often and wastes less space.",
		same("log.cleaner.min.cleanable.ratio")...),
}

var topicRecordKeys = []*ConfigKey{
	textKey("compression.type", TypeString, "producer", oneOf("uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"),
		func(s *TopicSettings, v string) { s.CompressionType = strings.TrimSpace(v) },
		"Compression codec of stored batches. With the value 'producer', batches are stored as sent; "+
			"otherwise batches in another codec are recompressed.",
		same("compression.type")...),
	levelKey("compression.gzip.level", -1, gzipLevel, func(s *TopicSettings) *int { return &s.GzipLevel },
		"The level used when compression.type is gzip: 1 (fastest) to 9, or -1 for the default.",
		same("compression.gzip.level")...),
	levelKey("compression.lz4.level", 9, between(1, 17), func(s *TopicSettings) *int { return &s.LZ4Level },
		"The level used when compression.type is lz4.", same("compression.lz4.level")...),
	levelKey("compression.zstd.level", 3, between(-131072, 22), func(s *TopicSettings) *int { return &s.ZstdLevel },
		"The level used when compression.type is zstd.", same("compression.zstd.level")...),
	intKey("max.message.bytes", 1048588, messageBytes, func(s *TopicSettings) *int64 { return &s.MaxMessageBytes },
		"Maximum size of a record batch, including its header and after compression. At most 16777185.",
		same("message.max.bytes")...).upTo(MessageBytesMax),
	textKey("message.timestamp.type", TypeString, "CreateTime", oneOf("CreateTime", "LogAppendTime"),
		func(s *TopicSettings, v string) { s.LogAppendTime = strings.TrimSpace(v) == "LogAppendTime" },
		"Whether record timestamps are set by the producer (CreateTime) or by the leader (LogAppendTime).",
		same("log.message.timestamp.type")...),
	longKey("message.timestamp.before.max.ms", math.MaxInt64, atLeast(0), func(s *TopicSettings) *int64 { return &s.TimestampBeforeMaxMs },
		"Maximum time by which a record's timestamp may precede the leader's clock; older records are rejected. "+
			"Ignored with LogAppendTime.",
		same("log.message.timestamp.before.max.ms")...),
	longKey("message.timestamp.after.max.ms", hourMs, atLeast(0), func(s *TopicSettings) *int64 { return &s.TimestampAfterMaxMs },
		"Maximum time by which a record's timestamp may be ahead of the leader's clock; later records are rejected. "+
			"Ignored with LogAppendTime.",
		same("log.message.timestamp.after.max.ms")...),
	levelKey("min.insync.replicas", 1, atLeast(1), func(s *TopicSettings) *int { return &s.MinInsyncReplicas },
		"Minimum number of in-sync replicas for a write with acks=all. A majority of the replicas is always "+
			"required, even if this value is lower. If the value exceeds the replication factor, such writes are "+
			"rejected.",
		same("min.insync.replicas")...),
	boolKey("unclean.leader.election.enable", func(s *TopicSettings) *bool { return &s.UncleanLeaderElection },
		docKept+"A replica that lacks acknowledged records is never elected.", same("unclean.leader.election.enable")...).stays(),
	textKey("leader.replication.throttled.replicas", TypeList, "", throttledReplicas, nil,
		docKept+"All out-of-sync or moving replicas are throttled by leader.replication.throttled.rate.").always(),
	textKey("follower.replication.throttled.replicas", TypeList, "", throttledReplicas, nil,
		docKept+"All out-of-sync or moving replicas are throttled by follower.replication.throttled.rate.").always(),
}

func hidden(k *ConfigKey) *ConfigKey {
	k.Hidden = true
	return k
}

// messageBytes checks max.message.bytes.
func messageBytes(v string) string {
	if reason := between(0, MessageBytesMax)(v); reason != "" {
		return reason + ", the maximum batch size of this cluster"
	}
	return ""
}

// throttledReplicas checks a list as Kafka's reassignment tool writes it.
func throttledReplicas(v string) string {
	for _, e := range SplitList(v) {
		partition, broker, _ := strings.Cut(e, ":")
		_, badPartition := strconv.ParseUint(partition, 10, 31)
		_, badBroker := strconv.ParseUint(broker, 10, 31)
		if strings.TrimSpace(v) != "*" && (badPartition != nil || badBroker != nil) {
			return "Must be * or a list of partition:broker pairs such as 0:1,1:2"
		}
	}
	return ""
}

func setCleanupPolicy(s *TopicSettings, v string) {
	s.Delete, s.Compact = false, false
	for _, p := range SplitList(v) {
		s.Delete = s.Delete || p == "delete"
		s.Compact = s.Compact || p == "compact"
	}
}

func setDirtyRatio(s *TopicSettings, v string) {
	if f, err := strconv.ParseFloat(strings.TrimSpace(v), 64); err == nil {
		s.MinCleanableDirtyRatio = f
	}
}

func gzipLevel(v string) string {
	if strings.TrimSpace(v) == "-1" {
		return ""
	}
	return between(1, 9)(v)
}
