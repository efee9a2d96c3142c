package broker

import (
	"context"
	"crypto/tls"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka"
	"sluice/core/meta"
)

// replicationDefaultMax is the default replication factor of a cluster that is large enough for it.
const replicationDefaultMax = 3

// configView works out what is in force for a resource, and where it comes from, as of one image.
type configView struct {
	image      *meta.Image
	most       int               // connections that this node can take
	perBroker  map[string]string // dynamic settings of this broker
	cluster    map[string]string // dynamic settings of all brokers
	static     map[string]string // how this node was started
	properties meta.Properties
}

func (b *Broker) configView() configView {
	image := b.ctl.Image()
	return configView{
		image:      image,
		most:       b.opts.ConnectionsMax,
		perBroker:  image.Config(meta.ResourceBroker, nodeName(b.self())),
		cluster:    image.Config(meta.ResourceBroker, ""),
		static:     b.staticConfigs(image),
		properties: b.opts.Properties,
	}
}

func nodeName(id meta.NodeID) string { return strconv.Itoa(int(id)) }

// staticConfigs are the broker settings that this node's start and the size of the cluster decide.
func (b *Broker) staticConfigs(image *meta.Image) map[string]string {
	nodes := len(image.Nodes())
	factor := min(replicationDefaultMax, max(nodes, 1))
	out := map[string]string{
		"node.id": nodeName(b.self()), "broker.id": nodeName(b.self()),
		"default.replication.factor": strconv.Itoa(factor),
		// A majority: 1 of 1, 2 of 2, 2 of 3.
		"min.insync.replicas": strconv.Itoa(factor/2 + 1), "transaction.state.log.min.isr": strconv.Itoa(factor/2 + 1),
		"log.dirs": b.ctl.DataDir(), "log.dir": b.ctl.DataDir(),
	}
	maps.Copy(out, b.opts.Properties)
	internal := strconv.Itoa(int(b.internalReplication(image)))
	out["offsets.topic.replication.factor"], out["transaction.state.log.replication.factor"] = internal, internal
	defaults := b.ctl.Defaults()
	out["num.partitions"] = strconv.Itoa(int(defaults.NumPartitions))
	for name, topic := range map[string]string{"offsets.topic.num.partitions": meta.OffsetsTopic, "transaction.state.log.num.partitions": meta.TransactionTopic} {
		out[name] = strconv.Itoa(int(defaults.OffsetsPartitions))
		if t := image.Topic(topic); t != nil { // it was made by what was configured then
			out[name] = strconv.Itoa(len(t.Partitions))
		}
	}
	if defaults.ReplicationFactor > 0 {
		out["default.replication.factor"] = strconv.Itoa(int(defaults.ReplicationFactor))
	}
	out["super.users"], out["allow.everyone.if.no.acl.found"] = strings.Join(b.opts.Rights.SuperUsers, ";"), strconv.FormatBool(!b.opts.Rights.Closed)
	out[maxConnections] = strconv.Itoa(b.opts.ConnectionsMax)
	if b.opts.ConnectionsPerHostMax > 0 {
		out["max.connections.per.ip"] = strconv.Itoa(b.opts.ConnectionsPerHostMax)
	}
	if b.opts.MemoryBytes > 0 {
		out["queued.max.request.bytes"] = strconv.FormatInt(b.opts.MemoryBytes, 10)
	}
	if b.ctl.HasTierStore() {
		out["remote.log.storage.system.enable"] = "true"
	}
	self, _ := image.Node(b.self())
	if self.Rack != "" {
		out["broker.rack"] = self.Rack
	}
	var listeners, advertised, mechanisms []string
	for _, l := range b.opts.Listeners {
		mechanisms = append(mechanisms, l.Mechanisms...)
		if asksForCertificate(l) {
			out["ssl.client.auth"] = "required"
		}
		listeners = append(listeners, l.Name+"://"+l.Addr().String())
		at, _ := b.endpoint(&self, l.Name)
		advertised = append(advertised, l.Name+"://"+at.String())
	}
	out["listeners"], out["advertised.listeners"] = strings.Join(listeners, ","), strings.Join(advertised, ",")
	if len(mechanisms) > 0 {
		slices.Sort(mechanisms)
		out["sasl.enabled.mechanisms"] = strings.Join(slices.Compact(mechanisms), ",")
	}
	if b.opts.LoginMax > 0 {
		out["connections.max.reauth.ms"] = strconv.FormatInt(b.opts.LoginMax.Milliseconds(), 10)
	}
	return out
}

// asksForCertificate tells whether clients of a listener must show a certificate.
func asksForCertificate(l kafka.Listener) bool {
	c := l.TLS
	if c != nil && c.GetConfigForClient != nil { // certificates that follow their files
		if current, err := c.GetConfigForClient(&tls.ClientHelloInfo{}); err == nil && current != nil {
			c = current
		}
	}
	return c != nil && c.ClientAuth == tls.RequireAndVerifyClientCert
}

// synonym is one place that a value can come from, the most specific first.
type synonym struct {
	name   string
	value  string
	source kmsg.ConfigSource
	scale  int64
}

// chain lists every place that has a value for the key: own settings (of the topic, say),
// then for each name that gives it its default the broker's, the cluster's, how the node was
// started, and what is built in. What is stored for one broker and has no effect there is listed for that broker alone.
func (v configView) chain(k *meta.ConfigKey, own map[string]string, source kmsg.ConfigSource) []synonym {
	var out []synonym
	if value, ok := own[k.Name]; ok {
		out = append(out, synonym{k.Name, value, source, 1})
	}
	from, broker := k.Synonyms, meta.BrokerConfigs.Key(k.Name) == k
	if broker && len(from) == 0 {
		from = []meta.ConfigSynonym{{Name: k.Name, Scale: 1}}
	}
	for _, s := range from {
		for _, place := range v.brokerChain(s) {
			if broker || !place.idle() {
				out = append(out, place)
			}
		}
	}
	if len(from) == 0 && !k.Null {
		out = append(out, synonym{k.Name, k.Default, kmsg.ConfigSourceDefaultConfig, 1})
	}
	return out
}

func (v configView) brokerChain(s meta.ConfigSynonym) []synonym {
	var out []synonym
	for _, place := range []struct {
		values map[string]string
		source kmsg.ConfigSource
	}{
		{v.perBroker, kmsg.ConfigSourceDynamicBrokerConfig},
		{v.cluster, kmsg.ConfigSourceDynamicDefaultBrokerConfig},
		{v.static, kmsg.ConfigSourceStaticBrokerConfig},
	} {
		if value, ok := place.values[s.Name]; ok {
			out = append(out, synonym{s.Name, value, place.source, s.Scale})
		}
	}
	if k := meta.BrokerConfigs.Key(s.Name); k != nil && !k.Null {
		out = append(out, synonym{s.Name, k.Default, kmsg.ConfigSourceDefaultConfig, s.Scale})
	}
	return out
}

// idle tells whether a value is stored for one broker and holds only when it is set for all.
func (s synonym) idle() bool {
	return s.source == kmsg.ConfigSourceDynamicBrokerConfig && !meta.BrokerConfigs.Key(s.name).TakesFrom("one")
}

// entry is one configuration as DescribeConfigs and CreateTopics answer it.
type entry struct {
	key    *meta.ConfigKey
	value  *string // what holds
	source kmsg.ConfigSource
	chain  []synonym
}

// entry shows what holds, and where the first value is stored. The two differ where another release has stored what would be refused.
func (v configView) entry(k *meta.ConfigKey, own map[string]string, source kmsg.ConfigSource) entry {
	e := entry{key: k, source: kmsg.ConfigSourceDefaultConfig, chain: v.chain(k, own, source)}
	if len(e.chain) > 0 {
		e.source = e.chain[0].source
	}
	for _, s := range e.chain {
		if value, ok := v.inForce(k, s); ok {
			e.value = &value
			break
		}
	}
	if k.Sensitive {
		e.value = nil
	}
	return e
}

// inForce returns what a value comes to, false where it has no effect.
func (v configView) inForce(k *meta.ConfigKey, s synonym) (string, bool) {
	value := meta.ConfigSynonym{Name: s.name, Scale: s.scale}.Convert(s.value)
	if s.source == kmsg.ConfigSourceStaticBrokerConfig || s.source == kmsg.ConfigSourceDefaultConfig {
		return value, true
	}
	value, ok := k.InForce(value)
	if ok && s.source == kmsg.ConfigSourceGroupConfig {
		value = v.properties.GroupValue(map[string]string{k.Name: value}, k.Name)
	}
	if n, err := strconv.Atoi(strings.TrimSpace(value)); k.Name == maxConnections && err == nil && n > v.most {
		value = strconv.Itoa(v.most)
	}
	return value, ok && !s.idle()
}

// unheeded returns the value that is stored and does not hold, false where all is as stored.
func (e entry) unheeded() (stored string, ok bool) {
	if len(e.chain) == 0 {
		return "", false
	}
	first := e.chain[0]
	switch first.source {
	case kmsg.ConfigSourceStaticBrokerConfig, kmsg.ConfigSourceDefaultConfig, kmsg.ConfigSourceClientMetricsConfig:
		return "", false
	}
	if e.key.Sensitive {
		return "", true
	}
	value := meta.ConfigSynonym{Name: first.name, Scale: first.scale}.Convert(first.value)
	return first.value, e.value == nil || *e.value != value
}

// table lists all names of a table, with those that only the resource itself has set.
func (v configView) table(t *meta.ConfigTable, own map[string]string, source kmsg.ConfigSource) []entry {
	out := make([]entry, 0, len(t.Keys()))
	for _, k := range t.Keys() {
		if _, set := own[k.Name]; k.Hidden && !set {
			continue
		}
		out = append(out, v.entry(k, own, source))
	}
	return out
}

// topic lists the configuration of a topic with those settings.
func (v configView) topic(own map[string]string) []entry {
	return v.table(meta.TopicConfigs, own, kmsg.ConfigSourceDynamicTopicConfig)
}

// set lists only what is set, also names that no table knows.
func (v configView) set(t *meta.ConfigTable, own map[string]string, source kmsg.ConfigSource) []entry {
	var out []entry
	for _, name := range slices.Sorted(maps.Keys(own)) {
		k := t.Key(name)
		if k == nil {
			k = &meta.ConfigKey{
				Name: name, Type: meta.TypeString, Update: meta.PerBroker, Sensitive: true,
				Doc: "This setting is unknown to this release.",
			}
		}
		stored := synonym{name, own[name], source, 1}
		e := entry{key: k, source: source, chain: []synonym{stored}}
		if !k.Sensitive {
			switch value, ok := v.inForce(k, stored); {
			case ok:
				e.value = &value
			case !k.Null:
				e.value = &k.Default
			}
		}
		out = append(out, e)
	}
	return out
}

// logger lists the one logger of the node: ROOT, with the level it was started with.
func (b *Broker) loggerEntries() []entry {
	level := "ERROR"
	for _, l := range []slog.Level{slog.LevelWarn, slog.LevelInfo, slog.LevelDebug} {
		if b.log.Enabled(context.Background(), l) {
			level = l.String()
		}
	}
	k := &meta.ConfigKey{
		Name: "ROOT", Type: meta.TypeString, Doc: "The log level, from log.level in the node's configuration.",
	}
	return []entry{{key: k, value: &level, source: kmsg.ConfigSourceDynamicBrokerLoggerConfig}}
}
