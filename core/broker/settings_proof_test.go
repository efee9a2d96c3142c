package broker

import (
	"bytes"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/record"
	"sluice/core/replica"
	"sluice/core/vfs"
)

// topicProofs show for each setting of a topic that a change of it has its effect.
var topicProofs = map[string]func(*proof){
	"confluent.key.schema.validation":       proveSchemaValidation("key"),
	"confluent.value.schema.validation":     proveSchemaValidation("value"),
	"confluent.key.subject.name.strategy":   proveSubjectStrategy("key"),
	"confluent.value.subject.name.strategy": proveSubjectStrategy("value"),

	"cleanup.policy": func(p *proof) {
		p.create("internal.segment.bytes=1024", "cleanup.policy=compact", "min.cleanable.dirty.ratio=1", "retention.ms=1")
		p.fill("k")
		p.settled()
		p.unchanged("the start", p.part().Start)
		p.alter("cleanup.policy", "delete")
		p.await("records to be deleted", func() bool { return p.part().Start() > 0 })
	},
	"retention.ms": func(p *proof) {
		p.create("internal.segment.bytes=1024")
		p.fill("k")
		p.alter("retention.ms", "1")
		p.await("records to be deleted", func() bool { return p.part().Start() > 0 })
	},
	"retention.bytes": func(p *proof) {
		p.create("internal.segment.bytes=1024")
		p.fill("k")
		p.alter("retention.bytes", "1")
		p.await("records to be deleted", func() bool { return p.part().Start() > 0 })
	},
	"segment.bytes": func(p *proof) {
		p.create()
		for range 3 {
			p.send(bigBatch(600_000), kcode.None)
		}
		p.segments(1)
		p.alter("segment.bytes", "1048576")
		p.send(bigBatch(600_000), kcode.None)
		p.send(bigBatch(600_000), kcode.None)
		p.segments(3)
	},
	"segment.ms": func(p *proof) {
		p.create()
		p.sendAt(-time.Hour, -time.Minute)
		p.segments(1)
		p.alter("segment.ms", "60000")
		p.sendAt(0)
		p.segments(2)
	},
	"segment.jitter.ms": func(p *proof) {
		p.create("segment.ms=1000000")
		p.alter("segment.jitter.ms", "500000")
		if ms := p.part().Config().SegmentMs; ms <= 500_000 || ms >= 1_000_000 {
			p.Errorf("the partition closes its segments after %d ms", ms)
		}
	},
	"index.interval.bytes": func(p *proof) {
		p.create()
		p.alter("index.interval.bytes", "100000")
		if n := p.part().Config().IndexIntervalBytes; n != 100_000 {
			p.Errorf("entries are %d bytes apart", n)
		}
	},
	"segment.index.bytes": func(p *proof) {
		p.create()
		p.alter("segment.index.bytes", "20000")
		if n := p.part().Config().IndexIntervalBytes; n != 1<<30/1000 {
			p.Errorf("entries are %d bytes apart", n)
		}
	},
	"delete.retention.ms": func(p *proof) {
		p.create("internal.segment.bytes=1024", "cleanup.policy=compact", "min.cleanable.dirty.ratio=0")
		p.keyed("kept", nil)
		p.fill("k")
		p.compacted() // which says when the tombstone may go
		p.alter("delete.retention.ms", "0")
		p.keyed("gone", nil)
		p.await("the later tombstone to go", func() bool {
			p.fill("k")
			keys := p.keys()
			return strings.Contains(keys, " kept ") && !strings.Contains(keys, " gone ")
		})
	},
	"min.compaction.lag.ms": func(p *proof) { p.compacts("min.compaction.lag.ms", "86400000", "0") },
	"max.compaction.lag.ms": func(p *proof) {
		p.create("cleanup.policy=compact", "min.cleanable.dirty.ratio=1")
		p.sendAt(-time.Hour, -time.Minute)
		p.alter("max.compaction.lag.ms", "60000")
		p.sendAt(0) // closes the segment, as it is so much younger
		p.segments(2)
		p.compacted()
	},
	"min.cleanable.dirty.ratio": func(p *proof) { p.compacts("min.cleanable.dirty.ratio", "1", "0.1") },
	"compression.type": func(p *proof) {
		p.create()
		p.alter("compression.type", "zstd")
		p.send(batch(record.Gzip, "k"), kcode.None)
		if b := p.fetch(0); b.Codec() != record.Zstd {
			p.Errorf("the batch is stored with the codec %v", b.Codec())
		}
	},
	"compression.gzip.level": func(p *proof) { p.levels("gzip", "1", "9") },
	"compression.lz4.level":  func(p *proof) { p.levels("lz4", "1", "17") },
	"compression.zstd.level": func(p *proof) { p.levels("zstd", "1", "22") },
	"max.message.bytes": func(p *proof) {
		p.create()
		p.alter("max.message.bytes", "2000")
		p.send(bigBatch(2000), kcode.MessageTooLarge)
		p.alter("max.message.bytes", strconv.Itoa(meta.MessageBytesMax))
		largest := bigBatch(meta.MessageBytesMax - 100)
		largest = bigBatch(meta.MessageBytesMax - 100 + meta.MessageBytesMax - len(largest))
		p.send(largest, kcode.None)
		if len(largest) != meta.MessageBytesMax {
			p.Errorf("the largest batch has %d bytes", len(largest))
		}
		p.refused(kmsg.ConfigResourceTypeTopic, p.topic, "max.message.bytes", "16777216", kcode.InvalidConfig, "no more than 16777185")
	},
	"message.timestamp.type": func(p *proof) {
		p.create()
		p.alter("message.timestamp.type", "LogAppendTime")
		p.sendAt(-time.Hour)
		if b := p.fetch(0); time.Since(time.UnixMilli(b.MaxTimestamp())) > 30*time.Minute {
			p.Errorf("the record has the time %d", b.MaxTimestamp())
		}
	},
	"message.timestamp.before.max.ms": func(p *proof) {
		p.create()
		p.alter("message.timestamp.before.max.ms", "60000")
		p.send(timed(time.Now().Add(-time.Hour).UnixMilli()), kcode.InvalidTimestamp)
	},
	"message.timestamp.after.max.ms": func(p *proof) {
		p.create()
		later := timed(time.Now().Add(2 * time.Hour).UnixMilli())
		p.send(later, kcode.InvalidTimestamp)
		p.alter("message.timestamp.after.max.ms", "86400000")
		p.send(later, kcode.None)
	},
	"min.insync.replicas": func(p *proof) {
		p.create()
		p.alter("min.insync.replicas", "2")
		p.send(batch(record.None, "k"), kcode.NotEnoughReplicas)
	},
	"flush.messages":                          survivesPowerCut,
	"flush.ms":                                survivesPowerCut,
	"leader.replication.throttled.replicas":   provenBy("move_test.go", "TestMoveIsHeldBackAndCancelled", "leader.replication.throttled.rate"),
	"follower.replication.throttled.replicas": provenBy("move_test.go", "TestMoveIsHeldBackAndCancelled", "follower.replication.throttled.rate"),
}

// groupProofs show the same for the settings of a group.
var groupProofs = map[string]func(*proof){
	"consumer.heartbeat.interval.ms": func(p *proof) {
		p.must(kmsg.ConfigResourceTypeGroupConfig, p.topic, "consumer.heartbeat.interval.ms", "2000")
		p.create()
		p.c.awaitCoordinator(p.topic)
		r := ask[*kmsg.ConsumerGroupHeartbeatResponse](p.conn, joinConsumers(p.topic, p.topic, "m"))
		if r.ErrorCode != kcode.None || r.HeartbeatIntervalMillis != 2000 {
			p.Errorf("%+v", r)
		}
	},
	"consumer.session.timeout.ms": func(p *proof) {
		p.must(kmsg.ConfigResourceTypeGroupConfig, p.topic, "consumer.session.timeout.ms", "50000")
		if got := p.c.nodes[0].broker.groupTimes(p.topic, "consumer").Session; got != 50*time.Second {
			p.Errorf("a member may be silent for %v", got)
		}
	},
	"streams.heartbeat.interval.ms": func(p *proof) {
		p.must(kmsg.ConfigResourceTypeGroupConfig, p.topic, "streams.heartbeat.interval.ms", "6000")
		p.create()
		p.c.awaitCoordinator(p.topic)
		r := ask[*kmsg.StreamsGroupHeartbeatResponse](p.conn, joinStreams(p.topic, p.topic, "m"))
		if r.ErrorCode != kcode.None || r.HeartbeatIntervalMillis != 6000 {
			p.Errorf("%+v", r)
		}
	},
	"streams.session.timeout.ms": func(p *proof) {
		p.must(kmsg.ConfigResourceTypeGroupConfig, p.topic, "streams.session.timeout.ms", "50000")
		if got := p.c.nodes[0].broker.streamsSettings(p.topic).Session; got != 50*time.Second {
			p.Errorf("a member may be silent for %v", got)
		}
	},
	"streams.num.standby.replicas": func(p *proof) {
		p.must(kmsg.ConfigResourceTypeGroupConfig, p.topic, "streams.num.standby.replicas", "1")
		if got := p.c.nodes[0].broker.streamsSettings(p.topic).Standbys; got != 1 {
			p.Errorf("each state has %d copies", got)
		}
	},
	"streams.initial.rebalance.delay.ms": provenBy("streams_groups_test.go", "TestStreamsGroups", "withoutDelay"),
}

func init() {
	for name, change := range map[string]struct {
		value string
		holds func(b *Broker, group string) bool
	}{
		"share.session.timeout.ms":         {"50000", func(b *Broker, g string) bool { return b.groupTimes(g, "share").Session == 50*time.Second }},
		"share.heartbeat.interval.ms":      {"2000", func(b *Broker, g string) bool { return b.groupTimes(g, "share").Heartbeat == 2*time.Second }},
		"share.record.lock.duration.ms":    {"15000", func(b *Broker, g string) bool { return b.shareSettings(g).Lock == 15*time.Second }},
		"share.partition.max.record.locks": {"100", func(b *Broker, g string) bool { return b.shareSettings(g).Locks == 100 }},
		"share.renew.acknowledge.enable": {"false", func(b *Broker, g string) bool {
			return !b.shareSettings(g).Renew
		}},
	} {
		groupProofs[name] = func(p *proof) {
			p.must(kmsg.ConfigResourceTypeGroupConfig, p.topic, name, change.value)
			if !change.holds(p.c.nodes[0].broker, p.topic) {
				p.Errorf("%s=%s has no effect", name, change.value)
			}
		}
	}
	groupProofs["share.auto.offset.reset"] = provenBy("shares_test.go", "TestShareGroupBegins", "share.auto.offset.reset")
	groupProofs["share.isolation.level"] = provenBy("shares_test.go", "TestShareGroupReadsCommitted", "share.isolation.level")
	groupProofs["errors.deadletterqueue.topic.name"] = provenBy("shares_test.go", "TestShareGroupGivesUp", "errors.deadletterqueue.topic.name")
	groupProofs["errors.deadletterqueue.copy.record.enable"] = func(p *proof) {
		p.must(kmsg.ConfigResourceTypeGroupConfig, p.topic, "errors.deadletterqueue.copy.record.enable", "false")
		if got := p.c.nodes[0].broker.groupSettings(p.topic).text("errors.deadletterqueue.copy.record.enable"); got != "false" {
			p.Errorf("records are copied: %s", got)
		}
	}
	groupProofs["share.delivery.count.limit"] = provenBy("shares_test.go", "TestShareGroupGivesUp", "share.delivery.count.limit")
}

// brokerProofs show the same for the settings of a broker and of the cluster.
func brokerProofs() map[string]func(*proof) {
	proofs := map[string]func(*proof){
		"auto.create.topics.enable": func(p *proof) {
			p.broker("auto.create.topics.enable", "FALSE")
			resp := ask[*kmsg.MetadataResponse](p.conn, metadataRequest(9, p.topic))
			if code := resp.Topics[0].ErrorCode; code != kcode.UnknownTopicOrPartition {
				p.Errorf("an unknown topic is answered %s", errorName(code))
			}
		},
		"auto.balance.enable": func(p *proof) {
			p.broker("auto.balance.enable", "False")
			if p.c.nodes[0].ctl.AutoBalance() {
				p.Error("the cluster balances itself")
			}
		},
		"auto.balance.dead.node.ms":           provenBy("../replica/membership_test.go", "TestDeadNodeIsReplaced", "meta.AutoBalanceDeadMs"),
		"leader.replication.throttled.rate":   provenBy("move_test.go", "TestMoveIsHeldBackAndCancelled", "leader.replication.throttled.rate"),
		"follower.replication.throttled.rate": provenBy("move_test.go", "TestMoveIsHeldBackAndCancelled", "follower.replication.throttled.rate"),
		"replica.alter.log.dirs.io.max.bytes.per.second": func(p *proof) {
			if dirs := ask[*kmsg.DescribeLogDirsResponse](p.conn, kmsg.NewPtrDescribeLogDirsRequest()).Dirs; len(dirs) != 1 {
				p.Errorf("the node has %d directories, between which something could move", len(dirs))
			}
		},
		"sasl.kerberos.min.time.before.relogin": func(p *proof) {
			if got := *byName(p.T, describe(p.conn, 4, kmsg.ConfigResourceTypeBroker, "1"))["sasl.enabled.mechanisms"].Value; strings.Contains(got, "GSSAPI") {
				p.Errorf("the node offers %s", got)
			}
		},
		"log.cleaner.backoff.ms": func(p *proof) {
			p.broker("log.cleaner.backoff.ms", "86400000")
			p.dirty()
			p.must(kmsg.ConfigResourceTypeBroker, "", "log.cleaner.backoff.ms", "100")
			p.compacted()
		},
		"log.cleaner.io.max.bytes.per.second": func(p *proof) {
			p.broker("log.cleaner.io.max.bytes.per.second", "1") // it would take an hour
			p.dirty()
			p.await("a slow compaction", func() bool { return p.compacting() == p.topic+"-0" })
			p.must(kmsg.ConfigResourceTypeBroker, "", "log.cleaner.io.max.bytes.per.second", "1e9")
			p.compacted()
		},
		"log.cleaner.threads": func(p *proof) {
			p.broker("log.cleaner.threads", "2")
			p.broker("log.cleaner.io.max.bytes.per.second", "1")
			first := p.topic
			p.dirty()
			p.topic += ".second"
			p.dirty()
			p.await("two compactions at a time", func() bool {
				running := strings.Fields(p.compacting())
				return len(running) == 2 && strings.Contains(p.compacting(), first+"-0") && strings.Contains(p.compacting(), p.topic+"-0")
			})
			p.must(kmsg.ConfigResourceTypeBroker, "", "log.cleaner.io.max.bytes.per.second", "1e9")
			p.compacted()
		},
		"max.connections":                  func(p *proof) { p.turnsAway("max.connections", "1") },
		"max.connections.per.ip":           func(p *proof) { p.turnsAway("max.connections.per.ip", "1") },
		"max.connections.per.ip.overrides": func(p *proof) { p.turnsAway("max.connections.per.ip.overrides", "10.0.0.7:50,127.0.0.1:1") },
	}
	for _, k := range meta.TopicConfigs.Keys() {
		if len(k.Synonyms) > 0 && k.Effect() == meta.Works {
			proofs[k.Synonyms[0].Name] = func(p *proof) { p.reaches(k) }
		}
	}
	for _, name := range []string{"log.flush.interval.messages", "log.flush.interval.ms"} {
		proofs[name] = func(p *proof) { p.broker(name, "1") } // as for topics
	}
	return proofs
}

// reaches shows that a topic which does not set k itself gets what the cluster says, with the effect that the proof of k shows.
func (p *proof) reaches(k *meta.ConfigKey) {
	value := map[string]string{
		"cleanup.policy": "compact", "compression.type": "gzip", "message.timestamp.type": "LogAppendTime", "min.cleanable.dirty.ratio": "0.25",
		"compression.gzip.level": "3", "compression.lz4.level": "3", "compression.zstd.level": "5",
	}[k.Name]
	if value == "" {
		value = "2000000"
	}
	p.create()
	p.broker(k.Synonyms[0].Name, value)
	image := p.c.nodes[0].ctl.Image()
	got, want, usual := image.TopicSettings(image.Topic(p.topic)), meta.NewTopicSettings(map[string]string{k.Name: value}, image.Config(meta.ResourceBroker, "")), meta.NewTopicSettings(nil, nil)
	if got != want || got == usual {
		p.Errorf("the topic has %+v, not %+v", got, want)
	}
	if shown := describeTopicConfigs(p.T, p.conn, p.topic)[k.Name]; *shown.Value != value {
		p.Errorf("the topic shows %s", *shown.Value)
	}
	p.refused(kmsg.ConfigResourceTypeBroker, "1", k.Synonyms[0].Name, value, kcode.InvalidConfig, "--entity-default")
}

// create creates the proof's topic.
func (p *proof) create(settings ...string) {
	p.Helper()
	configs := make(map[string]string)
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		configs[name] = value
	}
	p.c.create(p.topic, 1, configs)
}

func (p *proof) alter(name, value string) {
	p.Helper()
	p.must(kmsg.ConfigResourceTypeTopic, p.topic, name, value)
}

func (p *proof) await(what string, ok func() bool) {
	p.Helper()
	p.c.await(what, ok)
}

func (p *proof) part() *partition.Partition {
	p.Helper()
	n := p.c.nodes[0]
	part, _, ok := n.ctl.Local(n.ctl.Image().Topic(p.topic).ID, 0)
	if !ok {
		p.Fatalf("%s has no partition here", p.topic)
	}
	return part
}

func (p *proof) send(b record.Batch, want int16) {
	p.Helper()
	if r := p.conn.produce(produceRequest(9, p.topic, [16]byte{}, 0, b)); r.ErrorCode != want {
		p.Fatalf("produce to %s: %s", p.topic, errorName(r.ErrorCode))
	}
}

// sendAt sends records whose times lie so far from now.
func (p *proof) sendAt(ages ...time.Duration) {
	p.Helper()
	for _, d := range ages {
		p.send(timed(time.Now().Add(d).UnixMilli()), kcode.None)
	}
}

func (p *proof) keyed(key string, value []byte) {
	p.Helper()
	b := record.NewBuilder(record.BuilderOptions{ProducerID: record.NoProducer})
	b.Add(time.Now().UnixMilli(), []byte(key), value, nil)
	p.send(b.Build(nil), kcode.None)
}

// fill writes several segments of 1 KiB.
func (p *proof) fill(key string) {
	p.Helper()
	for range 10 {
		p.keyed(key, make([]byte, 400))
	}
}

func (p *proof) segments(want int) {
	p.Helper()
	if got := len(closedSegments(p.c.nodes[0], p.topic+"-0")) + 1; got != want {
		p.Errorf("the partition has %d segments, not %d", got, want)
	}
}

// fetch returns the batch at an offset.
func (p *proof) fetch(offset int64) record.Batch {
	p.Helper()
	b, _, err := record.Next(p.conn.fetch(fetchOne(12, p.topic, [16]byte{}, 0, offset)).RecordBatches)
	if err != nil {
		p.Fatal(err)
	}
	return b
}

// keys returns the keys of all records, with blanks around them.
func (p *proof) keys() string {
	p.Helper()
	var keys strings.Builder
	for at, end := p.part().Start(), p.part().End(); at < end; {
		b := p.fetch(at)
		if err := b.Each(func(r record.Record) error {
			fmt.Fprintf(&keys, " %s ", r.Key)
			return nil
		}); err != nil {
			p.Fatal(err)
		}
		at = b.LastOffset() + 1
	}
	return keys.String()
}

// dirty makes the proof's topic one that is due to be compacted.
func (p *proof) dirty() {
	p.Helper()
	p.create("internal.segment.bytes=1024", "cleanup.policy=compact")
	p.fill("k")
}

func (p *proof) compacted() {
	p.Helper()
	p.await(p.topic+" to be compacted", func() bool { return p.part().Dirty() > 0 })
}

func (p *proof) compacting() string {
	return p.c.nodes[0].ctl.Status().(replica.Status).Compaction.Running
}

// settled waits for two passes of the compaction: what was due is compacted then.
func (p *proof) settled() {
	p.Helper()
	for i := range 2 {
		other := *p
		other.topic = fmt.Sprint(p.topic, ".control", i)
		other.dirty()
		other.compacted()
	}
}

func (p *proof) unchanged(what string, value func() int64) {
	p.Helper()
	if n := value(); n != 0 {
		p.Errorf("%s is %d already", what, n)
	}
}

// compacts shows that a topic is compacted with one value of a setting and not with another.
func (p *proof) compacts(name, never, now string) {
	p.Helper()
	p.create("internal.segment.bytes=1024", "cleanup.policy=compact", name+"="+never)
	p.fill("k")
	p.settled()
	p.unchanged("what is compacted", p.part().Dirty)
	p.alter(name, now)
	p.compacted()
}

// levels shows that a codec's level changes what is stored of the same records.
func (p *proof) levels(codec, low, high string) {
	p.Helper()
	p.create("compression.type="+codec, "compression."+codec+".level="+low)
	var text bytes.Buffer
	for i := range 5000 {
		fmt.Fprintf(&text, "reading %d of sensor %d: %d\n", i, i*i%97, i*7919%1009)
	}
	sizes := make([]int, 2)
	for i := range sizes {
		b := record.NewBuilder(record.BuilderOptions{ProducerID: record.NoProducer})
		b.Add(time.Now().UnixMilli(), []byte("k"), text.Bytes(), nil)
		p.send(b.Build(nil), kcode.None)
		sizes[i] = len(p.fetch(int64(i)))
		p.alter("compression."+codec+".level", high)
	}
	if sizes[1] >= sizes[0] {
		p.Errorf("%d bytes with level %s, %d with %s", sizes[0], low, sizes[1], high)
	}
}

// turnsAway shows that a setting has the node refuse another connection, and that the next one is served when it is gone.
func (p *proof) turnsAway(name, value string) {
	p.Helper()
	ready := ask[*kmsg.ApiVersionsResponse]
	p.Run("full", func(t *testing.T) {
		inner := *p
		inner.T = t
		inner.broker(name, value)
		other := dialRaw(t, p.c.nodes[0].kafka)
		if _, err := other.br.ReadByte(); err != io.EOF {
			t.Errorf("another connection: %v", err)
		}
	})
	other := dialRaw(p.T, p.c.nodes[0].kafka)
	other.t = p.T
	ready(other, kmsg.NewPtrApiVersionsRequest())
}

// survivesPowerCut shows that what was acknowledged is on the disk, whatever the setting says.
func survivesPowerCut(p *proof) {
	disk := vfs.NewMem()
	c := startClusterWith(p.T, 1, func(n *testNode) { n.fs = disk })
	c.create("t", 1, nil)
	n := c.nodes[0]
	if r := dialRaw(p.T, n.kafka).produce(produceRequest(9, "t", [16]byte{}, 0, batch(record.None, "k"))); r.ErrorCode != 0 {
		p.Fatal(errorName(r.ErrorCode))
	}
	n.fs = disk.CrashClone(func() bool { return false })
	if err := n.stop(); err != nil {
		p.Fatal(err)
	}
	n.start()
	conn := dialRaw(p.T, n.kafka)
	c.await("the record", func() bool { return len(conn.fetch(fetchOne(12, "t", [16]byte{}, 0, 0)).RecordBatches) > 0 })
}
