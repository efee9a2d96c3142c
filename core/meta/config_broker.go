package meta

// BrokerConfigs are the settings of a broker under Kafka's names (resource type BROKER;
// the name "" is the cluster's default). Those that a topic may override for itself take
// their type, limits and documentation from the topic's key. Names that Kafka's tools and
// clients look for and that mean nothing here are listed with the value that is true here,
// and another one is refused.
var BrokerConfigs = newConfigTable(brokerTopicDefaults(), brokerLogKeys, brokerNodeKeys, brokerNetworkKeys,
	brokerGroupKeys, brokerSecurityKeys, brokerRemoteKeys, propertyKeys)

// brokerTopicDefaults are the dynamic names behind the topics' settings: one for every
// first synonym, in the unit of the topic's key.
func brokerTopicDefaults() []*ConfigKey {
	var out []*ConfigKey
	for _, group := range [][]*ConfigKey{topicLogKeys, topicCleanKeys, topicRecordKeys, topicRemoteKeys} {
		for _, k := range group {
			if len(k.Synonyms) == 0 {
				continue
			}
			b := &ConfigKey{
				Name: k.Synonyms[0].Name, Type: k.Type, Default: k.Default, Update: ClusterWide, check: k.check, holds: k.holds, most: k.most,
				Doc: "The default of " + k.Name + " for topics that do not set it. " + k.Doc,
			}
			if len(k.Synonyms) > 1 {
				b.Synonyms, b.Default, b.Null = k.Synonyms, "", k.Synonyms[1].Scale > 1
				if !b.Null {
					b.Default = k.Default
				}
			}
			out = append(out, b)
		}
	}
	return out
}

func brokerKey(name string, t ConfigType, def string, u ConfigUpdate, doc string) *ConfigKey {
	return &ConfigKey{Name: name, Type: t, Default: def, Update: u, Doc: doc}
}

// nullKey has no value until somebody gives it one.
func nullKey(name string, t ConfigType, u ConfigUpdate, doc string) *ConfigKey {
	return &ConfigKey{Name: name, Type: t, Null: true, Update: u, Doc: doc}
}

func secretKey(name string, doc string) *ConfigKey {
	return &ConfigKey{Name: name, Type: TypePassword, Null: true, Update: ReadOnly, Sensitive: true, Doc: doc}
}

func (k *ConfigKey) limit(check func(string) string) *ConfigKey {
	k.check = check
	return k
}

// Names of settings of our own.
const (
	AutoBalanceEnable = "auto.balance.enable"
	AutoBalanceDeadMs = "auto.balance.dead.node.ms"
)

const (
	docKept   = "Accepted for compatibility with Kafka tools; has no effect. "
	docThread = docKept + "Sluice does not use thread pools."
	docRaft   = docKept + "Partitions are replicated with Raft."
	docRemote = docKept + "Tiered storage is configured in the node's tiering settings."
)

var brokerLogKeys = []*ConfigKey{
	brokerKey("log.dir", TypeString, "", ReadOnly, "The data directory if log.dirs is not set.").decidedBy("data"),
	brokerKey("log.dirs", TypeString, "", ReadOnly, "The data directory of the broker.").decidedBy("data"),
	brokerKey("log.retention.hours", TypeInt, "168", ReadOnly,
		"Retention time in hours if neither retention.ms nor log.retention.ms is set."),
	nullKey("log.retention.minutes", TypeInt, ReadOnly, "Like log.retention.hours, in minutes."),
	brokerKey("log.retention.check.interval.ms", TypeLong, "300000", ReadOnly,
		"Interval at which a partition's leader checks for expired segments."),
	brokerKey("log.roll.hours", TypeInt, "168", ReadOnly,
		"Segment roll time in hours if neither segment.ms nor log.roll.ms is set."),
	brokerKey("log.roll.jitter.hours", TypeInt, "0", ReadOnly,
		"Segment roll jitter in hours if neither segment.jitter.ms nor log.roll.jitter.ms is set."),
	brokerKey("log.flush.scheduler.interval.ms", TypeLong, "9223372036854775807", ReadOnly,
		docKept+"Records are synced before they are acknowledged."),
	brokerKey("log.flush.offset.checkpoint.interval.ms", TypeInt, "60000", ReadOnly,
		docKept+"Recovery checkpoints are triggered by the size of the Raft log."),
	brokerKey("log.flush.start.offset.checkpoint.interval.ms", TypeInt, "60000", ReadOnly,
		docKept+"Log start offsets are replicated through Raft."),
	brokerKey("log.cleaner.threads", TypeInt, "1", PerBroker,
		"Number of partitions that a node compacts concurrently. Each needs about 50 MiB of memory. "+
			"Compaction uses only spare disk bandwidth. At most 16.").
		limit(between(1, 16)).upTo(16),
	brokerKey("log.cleaner.enable", TypeBoolean, "true", ReadOnly, "Whether log compaction is enabled."),
	brokerKey("log.cleaner.io.max.bytes.per.second", TypeDouble, "1.7976931348623157E308", PerBroker,
		"Maximum compaction I/O of a node in bytes per second. Compaction uses only spare disk bandwidth.").
		limit(rate),
	brokerKey("log.cleaner.dedupe.buffer.size", TypeLong, "134217728", ClusterWide,
		docKept+"Compaction uses about 50 MiB of memory and handles a million keys per pass.").
		limit(atLeast(1)).stays(),
	brokerKey("log.cleaner.io.buffer.size", TypeInt, "524288", ClusterWide,
		docKept+"The I/O buffer is 256 KiB.").limit(atLeast(0)).stays(),
	brokerKey("log.cleaner.io.buffer.load.factor", TypeDouble, "0.9", ClusterWide,
		docKept+"The load factor is not configurable.").stays(),
	brokerKey("log.cleaner.backoff.ms", TypeLong, "15000", PerBroker,
		"Interval at which a node checks for partitions to compact; at least 100 ms.").limit(atLeast(0)),
	brokerKey("log.initial.task.delay.ms", TypeLong, "30000", ReadOnly, docKept+"Background tasks have no initial delay."),
	brokerKey("num.recovery.threads.per.data.dir", TypeInt, "2", ClusterWide, docThread).limit(atLeast(1)).stays(),
	brokerKey("num.replica.alter.log.dirs.threads", TypeInt, "1", ReadOnly, docKept+"A broker has one data directory."),
	brokerKey("log.dir.failure.timeout.ms", TypeLong, "30000", ReadOnly,
		docKept+"A replica stops as soon as a disk write fails."),
	brokerKey("producer.id.expiration.ms", TypeInt, "86400000", ClusterWide,
		docKept+"A partition keeps the state of its last 20,000 producers, regardless of idle time.").
		limit(atLeast(1)).within(atLeast(86_400_000),
		"A partition keeps the state of its last 20,000 producers, regardless of idle time, because gateways can retry "+
			"batches after weeks offline."),
	brokerKey("producer.id.expiration.check.interval.ms", TypeInt, "600000", ReadOnly,
		docKept+"Producer state does not expire by time."),
	brokerKey("remote.log.manager.copier.thread.pool.size", TypeInt, "10", ClusterWide, docRemote).stays(),
	brokerKey("remote.log.manager.expiration.thread.pool.size", TypeInt, "10", ClusterWide, docRemote).stays(),
	brokerKey("remote.log.reader.threads", TypeInt, "10", ClusterWide, docRemote).stays(),
	brokerKey("remote.log.index.file.cache.total.size.bytes", TypeLong, "1073741824", ClusterWide, docRemote).stays(),
	brokerKey("remote.fetch.max.wait.ms", TypeInt, "500", ClusterWide, docRemote).stays(),
	brokerKey("remote.list.offsets.request.timeout.ms", TypeLong, "30000", ClusterWide, docRemote).stays(),
}

var brokerNodeKeys = []*ConfigKey{
	brokerKey("node.id", TypeInt, "", ReadOnly, "The id of this broker in the cluster.").decidedBy("id"),
	brokerKey("broker.id", TypeInt, "", ReadOnly, "Legacy name of node.id.").decidedBy("id"),
	nullKey("broker.rack", TypeString, ReadOnly,
		"The rack of this broker. Replicas are spread across racks, and consumers that set client.rack fetch from a "+
			"replica in their rack.").decidedBy("rack"),
	brokerKey("process.roles", TypeList, "broker,controller", ReadOnly,
		"Every node serves clients and is a member of the Raft group that stores the cluster metadata."),
	brokerKey("num.partitions", TypeInt, "3", ReadOnly,
		"Default number of partitions of a new topic.").decidedBy("topics.partitions"),
	brokerKey("default.replication.factor", TypeInt, "3", ReadOnly,
		"Default replication factor of a new topic: 3, or the number of nodes if that is lower.").
		decidedBy("topics.replicationFactor"),
	brokerKey("auto.create.topics.enable", TypeBoolean, "true", ClusterWide, "Whether a topic is created when a client first asks for it."),
	nullKey("create.topic.policy.class.name", TypeClass, ReadOnly, docKept+"Plugins are not supported."),
	nullKey("alter.config.policy.class.name", TypeClass, ReadOnly, docKept+"Plugins are not supported."),
	brokerKey("auto.leader.rebalance.enable", TypeBoolean, "true", ReadOnly,
		"Leadership returns to the preferred replica once it is in sync."),
	brokerKey("leader.imbalance.check.interval.seconds", TypeLong, "5", ReadOnly,
		"Time that the preferred replica must be in sync before leadership returns to it."),
	brokerKey("leader.imbalance.per.broker.percentage", TypeInt, "0", ReadOnly,
		docKept+"Leadership returns to the preferred replica however small the imbalance is."),
	brokerKey(AutoBalanceEnable, TypeBoolean, "true", ClusterWide,
		"Whether to rebalance replicas and leaders when a node joins, returns, or is down for "+
			"longer than auto.balance.dead.node.ms. Draining a node works either way."),
	brokerKey(AutoBalanceDeadMs, TypeLong, "600000", ClusterWide,
		"Time after which the replicas of an unresponsive node are recreated on other nodes, if possible; "+
			"0 disables this.").limit(atLeast(0)),
	brokerKey("controlled.shutdown.enable", TypeBoolean, "true", ReadOnly,
		"A node transfers its leaderships before it stops."),
	brokerKey("replica.lag.time.max.ms", TypeLong, "30000", ReadOnly, docRaft),
	brokerKey("replica.fetch.min.bytes", TypeInt, "1", ReadOnly, docRaft),
	brokerKey("replica.fetch.max.bytes", TypeInt, "1048576", ReadOnly, docRaft),
	brokerKey("replica.fetch.response.max.bytes", TypeInt, "10485760", ReadOnly, docRaft),
	brokerKey("replica.fetch.wait.max.ms", TypeInt, "500", ReadOnly, docRaft),
	brokerKey("replica.fetch.backoff.ms", TypeInt, "1000", ReadOnly, docRaft),
	brokerKey("replica.high.watermark.checkpoint.interval.ms", TypeLong, "5000", ReadOnly, docRaft),
	brokerKey("replica.socket.timeout.ms", TypeInt, "30000", ReadOnly, docRaft),
	brokerKey("replica.socket.receive.buffer.bytes", TypeInt, "65536", ReadOnly, docRaft),
	brokerKey("replica.selector.class", TypeString, "org.apache.kafka.common.replica.RackAwareReplicaSelector",
		ReadOnly, "A consumer that sets client.rack is directed to a replica in that rack."),
	brokerKey("num.replica.fetchers", TypeInt, "1", ClusterWide, docRaft).limit(atLeast(0)).stays(),
	nullKey("leader.replication.throttled.rate", TypeLong, PerBroker,
		"Maximum bytes per second that a broker sends to out-of-sync or moving replicas. "+
			"The default varies with client traffic, from 8 to 64 MiB/s.").
		limit(atLeast(1)),
	nullKey("follower.replication.throttled.rate", TypeLong, PerBroker,
		"Maximum bytes per second that a broker receives for out-of-sync or moving replicas. "+
			"The default varies with client traffic, from 8 to 64 MiB/s.").
		limit(atLeast(1)),
	nullKey("replica.alter.log.dirs.io.max.bytes.per.second", TypeLong, PerBroker,
		docKept+"A broker has only one data directory.").limit(atLeast(1)).always(),
	brokerKey("broker.heartbeat.interval.ms", TypeInt, "500", ReadOnly,
		"Interval at which the metadata leader pings each node."),
	brokerKey("broker.session.timeout.ms", TypeInt, "3000", ReadOnly,
		"Time after which an unresponsive node is considered dead."),
	brokerKey("controller.quorum.election.timeout.ms", TypeInt, "500", ReadOnly,
		"Election timeout of the Raft group that stores the cluster metadata."),
	brokerKey("controller.quorum.fetch.timeout.ms", TypeInt, "500", ReadOnly, docRaft),
	brokerKey("controller.quorum.request.timeout.ms", TypeInt, "2000", ReadOnly, docRaft),
	brokerKey("controller.quorum.voters", TypeList, "", ReadOnly, docKept+"A node joins with --join."),
	brokerKey("controller.quorum.bootstrap.servers", TypeList, "", ReadOnly, docKept+"A node joins with --join."),
	nullKey("controller.listener.names", TypeString, ReadOnly,
		docKept+"Nodes use a dedicated listener for internal traffic."),
	nullKey("metadata.log.dir", TypeString, ReadOnly, "Metadata is stored in the data directory."),
	brokerKey("metadata.log.segment.bytes", TypeInt, "1073741824", ReadOnly,
		docKept+"The metadata log is truncated when a node saves a checkpoint (a snapshot of the metadata)."),
	brokerKey("metadata.max.retention.bytes", TypeLong, "104857600", ReadOnly,
		docKept+"The metadata log is truncated when a node saves a checkpoint (a snapshot of the metadata)."),
	brokerKey("metadata.max.idle.interval.ms", TypeInt, "500", ReadOnly, docKept+"Raft heartbeats are used instead."),
	brokerKey("background.threads", TypeInt, "10", ClusterWide, docThread).limit(atLeast(1)).stays(),

	brokerKey("unstable.api.versions.enable", TypeBoolean, "false", ReadOnly,
		"Whether unstable API versions are advertised."),
	brokerKey("metrics.num.samples", TypeInt, "2", ReadOnly, docKept+"Metrics are at /metrics of the HTTP port."),
	brokerKey("metrics.sample.window.ms", TypeLong, "30000", ReadOnly, docKept+"Metrics are at /metrics of the HTTP port."),
	brokerKey("metrics.recording.level", TypeString, "INFO", ReadOnly, docKept+"Metrics are at /metrics of the HTTP port."),
	brokerKey("metric.reporters", TypeList, "", ClusterWide, docKept+"Metrics are at /metrics of the HTTP port.").stays(),
	brokerKey("quota.window.num", TypeInt, "11", ReadOnly, "Number of samples over which quota usage is measured."),
	brokerKey("quota.window.size.seconds", TypeInt, "1", ReadOnly, "Duration of a quota sample."),
}
