package broker

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/group"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/quota"
	"sluice/core/replica"
	"sluice/core/shard"
	"sluice/core/telemetry"
	"sluice/core/vfs"
)

// proof is what the proof of a setting works with: a node of its own table's test, and a fresh topic.
type proof struct {
	*testing.T
	c     *testCluster
	conn  *rawConn
	topic string
}

// TestEverySettingHolds walks over the tables of all settings that DescribeConfigs lists of a topic, a broker, the cluster and a group. Each works, which its proof shows, or
// holds anyway, so that another value is refused with the reason, or is fixed, so that every request is.
func TestEverySettingHolds(t *testing.T) {
	beside(t)
	c := startClusterWith(t, 1, func(n *testNode) { n.retention = 50 * time.Millisecond; n.useBucket(vfs.NewMem()) })
	conn := dialRaw(t, c.nodes[0].kafka)
	p := &proof{T: t, c: c, conn: conn}
	p.must(kmsg.ConfigResourceTypeBroker, "", "log.cleaner.backoff.ms", "100")
	ofBroker := brokerProofs()
	for _, name := range []string{
		"transaction.max.timeout.ms", "transactional.id.expiration.ms", "offsets.retention.minutes",
	} {
		ofBroker[name] = provenBy("properties_test.go", "TestProperties", name)
	}
	for _, direction := range []string{"copy", "fetch"} {
		name := "remote.log.manager." + direction + ".max.bytes.per.second"
		ofBroker[name] = provenBy("tiered_test.go", "TestTieringRatesAreLimited", name)
	}
	proven := make(map[string]bool)
	for _, table := range []struct {
		kind   kmsg.ConfigResourceType
		name   string
		keys   *meta.ConfigTable
		proofs map[string]func(*proof)
	}{
		{kmsg.ConfigResourceTypeTopic, "listed", meta.TopicConfigs, topicProofs},
		{kmsg.ConfigResourceTypeBroker, "1", meta.BrokerConfigs, ofBroker},
		{kmsg.ConfigResourceTypeGroupConfig, "g", meta.GroupConfigs, groupProofs},
	} {
		if table.kind == kmsg.ConfigResourceTypeTopic {
			c.create(table.name, 1, nil)
		}
		listed := byName(t, describe(conn, 4, table.kind, table.name))
		for i, k := range table.keys.Keys() {
			if k.Hidden {
				continue
			}
			t.Run(k.Name, func(t *testing.T) {
				p := &proof{T: t, c: c, conn: dialRaw(t, c.nodes[0].kafka), topic: strings.Trim(k.Name, ".") + "." + strconv.Itoa(i)}
				prove, ok := table.proofs[k.Name]
				proven[k.Name] = ok
				switch {
				case k.Effect() == meta.Fixed:
					p.refused(table.kind, table.name, k.Name, "1", kcode.InvalidRequest, "Cannot update these configs dynamically")
				case ok:
					prove(p)
				case k.Effect() == meta.Holds:
					p.holds(table.kind, table.name, k, listed[k.Name].Value)
				default:
					t.Error("the setting has no proof that a change has its effect")
				}
			})
		}
		for name := range table.proofs {
			if !proven[name] {
				t.Errorf("the proof of %s is for no listed setting", name)
			}
		}
	}
}

// TestFixedSettingsAreTrue compares what is listed of fixed settings with what the code does.
func TestFixedSettingsAreTrue(t *testing.T) {
	for name, want := range map[string]int64{
		"max.incremental.fetch.session.cache.slots": sessionsMax,
		"max.request.partition.size.limit":          describedPartitionsMax,
		"fetch.max.bytes":                           fetchBytesMax,
		"group.min.session.timeout.ms":              group.DefaultMinSession.Milliseconds(),
		"group.max.session.timeout.ms":              group.DefaultMaxSession.Milliseconds(),
		"offset.metadata.max.bytes":                 group.DefaultMetadataBytes,
		"offsets.retention.minutes":                 int64(group.DefaultOffsetRetention.Minutes()),
		"log.retention.check.interval.ms":           replica.DefaultRetentionInterval.Milliseconds(),
		"leader.imbalance.check.interval.seconds":   int64(replica.DefaultPreferredDelay.Seconds()),
		"connections.max.idle.ms":                   kafka.IdleTimeoutDefault.Milliseconds(),
		"controller.quorum.election.timeout.ms":     shard.DefaultHeartbeat.Milliseconds(),
		"quota.window.num":                          quota.Samples,
		"quota.window.size.seconds":                 int64(quota.SampleLength.Seconds()),
		"telemetry.max.bytes":                       telemetry.MessageBytesMax,
	} {
		if got := meta.BrokerConfigs.Default(name); got != strconv.FormatInt(want, 10) {
			t.Errorf("%s is listed as %s, and is %d", name, got, want)
		}
	}
}

// set changes a setting and returns the answer.
func (p *proof) set(kind kmsg.ConfigResourceType, resource, name, value string) (code int16, message string) {
	p.Helper()
	return alterOne(p.conn, kind, resource, kmsg.IncrementalAlterConfigOpSet, name, value)
}

func (p *proof) must(kind kmsg.ConfigResourceType, resource, name, value string) {
	p.Helper()
	if code, message := p.set(kind, resource, name, value); code != 0 {
		p.Fatalf("set %s=%s: %s %s", name, value, errorName(code), message)
	}
}

// broker changes a setting of the cluster until the proof has ended.
func (p *proof) broker(name, value string) {
	p.Helper()
	before, was := p.c.nodes[0].ctl.Image().Config(meta.ResourceBroker, "")[name]
	p.must(kmsg.ConfigResourceTypeBroker, "", name, value)
	p.Cleanup(func() {
		op := kmsg.IncrementalAlterConfigOpDelete
		if was {
			op = kmsg.IncrementalAlterConfigOpSet
		}
		if code, message := alterOne(p.conn, kmsg.ConfigResourceTypeBroker, "", op, name, before); code != 0 {
			p.Errorf("take %s back: %s %s", name, errorName(code), message)
		}
	})
}

func (p *proof) refused(kind kmsg.ConfigResourceType, resource, name, value string, want int16, reason string) {
	p.Helper()
	if code, message := p.set(kind, resource, name, value); code != want || !strings.Contains(message, reason) {
		p.Errorf("%s=%s is answered %s %q", name, value, errorName(code), message)
	}
}

// holds shows that the listed value is accepted, and another one refused with the reason.
func (p *proof) holds(kind kmsg.ConfigResourceType, resource string, k *meta.ConfigKey, listed *string) {
	if listed != nil {
		p.must(kind, resource, k.Name, *listed)
	}
	for _, other := range []string{"true", "false", "1", "100000000", "2147483646", "45001", "15000", "0.5", "earliest", "read_committed", "a.Class"} {
		code, message := p.set(kind, resource, k.Name, other)
		if code == kcode.InvalidConfig && strings.Contains(message, ". ") { // what is wrong, and why
			return
		}
	}
	p.Error("no value is refused with a reason, and there is no proof that all hold")
}

// provenBy says which test of another cluster is the proof. It has to name the setting.
func provenBy(file, test, setting string) func(*proof) {
	return func(p *proof) {
		source, err := os.ReadFile(file)
		if err != nil {
			p.Fatal(err)
		}
		if text := string(source); !strings.Contains(text, "func "+test+"(") || !strings.Contains(text, setting) {
			p.Errorf("%s has no %s for %s", file, test, setting)
		}
	}
}

// TestStoredByAnotherRelease: what this release would refuse does not stop a start. What holds in its place is shown, and the stored value can be removed.
func TestStoredByAnotherRelease(t *testing.T) {
	beside(t)
	c := startCluster(t, 1)
	c.create("t", 1, nil)
	n := c.nodes[0]
	store := &meta.AlterConfigs{Refused: make([]*kcode.Refusal, 3), Changes: []meta.ConfigChange{
		{Type: meta.ResourceTopic, Name: "t", Set: map[string]string{"max.message.bytes": "33554432", "preallocate": "true"}},
		{Type: meta.ResourceBroker, Name: "1", Set: map[string]string{"log.retention.ms": "9000", "my.plugin": "x", "ssl.client.auth": "required"}},
		{Type: meta.ResourceBroker, Set: map[string]string{"num.io.threads": "16", "max.connections": "2000000000", "producer.id.expiration.ms": "1000"}},
	}}
	if _, err := n.ctl.Metadata().Propose(meta.Encode(meta.RequestID{1}, store)).Wait(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if err := n.stop(); err != nil {
		t.Fatal(err)
	}
	n.start()
	conn := dialRaw(t, n.kafka)
	for _, want := range []struct {
		kind                        kmsg.ConfigResourceType
		resource, name, holds, says string
	}{
		{kmsg.ConfigResourceTypeTopic, "t", "max.message.bytes", "16777185", "33554432"},
		{kmsg.ConfigResourceTypeTopic, "t", "preallocate", "false", "true"},
		{kmsg.ConfigResourceTypeTopic, "t", "retention.ms", "604800000", ""},
		{kmsg.ConfigResourceTypeBroker, "1", "log.retention.ms", "604800000", "9000"},
		{kmsg.ConfigResourceTypeBroker, "1", "ssl.client.auth", "none", "required"},
		{kmsg.ConfigResourceTypeBroker, "1", "num.io.threads", "8", "16"},
		{kmsg.ConfigResourceTypeBroker, "", "num.io.threads", "8", "16"},
		{kmsg.ConfigResourceTypeBroker, "", "producer.id.expiration.ms", "86400000", "1000"},
		{kmsg.ConfigResourceTypeBroker, "1", "max.connections", strconv.Itoa(n.broker.opts.ConnectionsMax), "2000000000"},
	} {
		got := byName(t, describe(conn, 4, want.kind, want.resource))[want.name]
		noted := strings.Contains(*got.Documentation, "The stored value "+want.says+" is not in effect")
		if got.Value == nil || *got.Value != want.holds || want.says != "" != noted {
			t.Errorf("%s of %q is %+v", want.name, want.resource, got)
		}
		if stored := got.ConfigSynonyms[0]; want.says != "" && *stored.Value != want.says {
			t.Errorf("%s of %q is stored as %s", want.name, want.resource, *stored.Value)
		}
	}
	if code, message := alterOne(conn, kmsg.ConfigResourceTypeBroker, "1", kmsg.IncrementalAlterConfigOpDelete, "my.plugin", ""); code != 0 {
		t.Errorf("remove it: %s %s", errorName(code), message)
	}
	if all := describe(conn, 4, kmsg.ConfigResourceTypeBroker, "1").Configs; slices.ContainsFunc(all, func(c kmsg.DescribeConfigsResponseResourceConfig) bool { return c.Name == "my.plugin" }) {
		t.Error("a setting that was removed is still there")
	}
}
