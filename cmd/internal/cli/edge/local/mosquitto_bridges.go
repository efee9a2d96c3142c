package local

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sluice/edge/ingest"
)

// bridgeSettings are the settings of a connection that a source and a target have too, by our names.
var bridgeSettings = map[string]string{
	"remote_username": "user", "username": "user", "remote_password": "password", "password": "password",
	"bridge_cafile": "ca", "bridge_capath": "system", "bridge_certfile": "cert", "bridge_keyfile": "key",
	"address": "broker", "addresses": "broker", "bridge_protocol_version": "version",
	"remote_clientid": "clientId", "clientid": "clientId",
}

// bridgeIgnored are the settings of a connection that a gateway's own queue and retries replace.
var bridgeIgnored = strings.Fields("cleansession local_cleansession try_private start_type restart_timeout " +
	"local_clientid local_username local_password bridge_attempt_unsubscribe keepalive_interval")

// takeForBridge reports whether the line is a setting of a connection that needs no mention.
func (b *mosquittoSection) takeForBridge(line mosquittoLine) bool {
	switch name := bridgeSettings[line.key]; {
	case line.key == "topic":
		b.topics = append(b.topics, line)
	case name != "":
		b.settings[name] = line.value
	default:
		return slices.Contains(bridgeIgnored, line.key) || line.key == "notifications" && line.value == "false"
	}
	return true
}

// peer is an entry of mqttSources or mqttTargets.
type peer struct {
	Name     string            `yaml:"name"`
	Broker   string            `yaml:"broker"`
	Version  string            `yaml:"version"`
	ClientID string            `yaml:"clientId,omitempty"`
	User     string            `yaml:"user,omitempty"`
	Password string            `yaml:"password,omitempty"`
	TLS      map[string]string `yaml:"tls,omitempty"`
	Filters  []string          `yaml:"filters,omitempty"`
}

// bridgeRoute is an entry of routing.
type bridgeRoute struct {
	Filter  string              `yaml:"filter"`
	Topic   string              `yaml:"topic"`
	Publish []map[string]string `yaml:"publish"`
}

func (m *mosquittoImport) translateBridges() {
	var sources, targets []peer
	var routes []bridgeRoute
	for _, b := range m.bridges {
		if c := &m.config; len(c.Routing)+len(c.MQTTSources)+len(c.MQTTTargets) > 0 {
			m.omit(b.mosquittoLine, m.path+" already has routes, MQTT sources or MQTT targets, which are kept")
			continue
		}
		p, sends := m.peerOf(&b), false
		var filters []string
		for _, line := range b.topics {
			t := parseBridgeTopic(line.value)
			if !slices.Contains([]string{"in", "out", "both"}, t.direction) {
				m.omit(line, "the direction must be in, out or both: put a topic that has spaces in quotes")
				continue
			}
			if t.direction != "out" {
				filters = append(filters, t.remote+t.pattern)
				m.omit(line, "messages from "+p.Name+" reach Kafka under their remote topics, but no local subscriber")
			}
			if t.direction != "in" {
				routes, sends = m.addRoute(routes, line, p.Name), true
			}
		}
		if sends && len(filters) > 0 && p.Version != "5" {
			p.Version = "5"
			m.omit(b.mosquittoLine, p.Name+" now uses MQTT 5, which a connection in both directions requires")
		}
		if sends {
			targets, p.ClientID = append(targets, p), "" // each needs its own
		}
		if len(filters) > 0 {
			p.Filters = filters
			sources = append(sources, p)
		}
	}
	if len(sources) > 0 {
		m.set("mqttSources", sources)
	}
	if len(targets) > 0 {
		m.set("mqttTargets", targets)
		m.set("routing", routes)
	}
}

func (m *mosquittoImport) peerOf(b *mosquittoSection) peer {
	s := b.settings
	address, others := cutWord(s["broker"])
	if others != "" {
		m.omit(b.mosquittoLine, "only the first address is used")
	}
	p := peer{
		Name: b.value, Broker: "tcp://" + address, Version: "3.1.1", ClientID: s["clientId"], User: s["user"],
		Password: s["password"], TLS: map[string]string{},
	}
	if s["version"] == "mqttv50" {
		p.Version = "5"
	}
	if s["ca"]+s["system"] != "" {
		p.Broker = "ssl://" + address
	}
	for _, name := range []string{"ca", "cert", "key"} {
		if s[name] != "" {
			p.TLS[name] = s[name]
		}
	}
	return p
}

// bridgeTopic is "PATTERN [DIRECTION [QOS [LOCAL-PREFIX REMOTE-PREFIX]]]".
type bridgeTopic struct{ pattern, direction, local, remote string }

func parseBridgeTopic(text string) bridgeTopic {
	fields := strings.Fields(text)
	if parts := strings.SplitN(text, `"`, 3); len(parts) == 3 && parts[0] == "" { // quoted, so it may contain spaces
		fields = append([]string{parts[1]}, strings.Fields(parts[2])...)
	}
	var words [5]string
	for i, word := range fields {
		if i < len(words) && word != `""` {
			words[i] = word
		}
	}
	return bridgeTopic{words[0], cmp.Or(strings.ToLower(words[1]), "out"), words[3], words[4]}
}

// addRoute publishes a filter to a target. Only the first route that matches a message applies to it.
func (m *mosquittoImport) addRoute(routes []bridgeRoute, line mosquittoLine, target string) []bridgeRoute {
	t := parseBridgeTopic(line.value)
	filter, to := t.local+t.pattern, map[string]string{"target": target}
	switch {
	case t.local == t.remote:
	case t.pattern == "":
		to["topic"] = t.remote
	case t.local == "" || strings.HasSuffix(t.local, "/"):
		to["topic"] = fmt.Sprintf("%s${%d..}", t.remote, strings.Count(t.local, "/")+1)
	default:
		m.omit(line, "the local prefix must end with a slash")
		return routes
	}
	for i := range routes {
		if routes[i].Filter == filter {
			routes[i].Publish = append(routes[i].Publish, to)
			return routes
		}
	}
	if i := slices.IndexFunc(routes, func(r bridgeRoute) bool { return overlap(r.Filter, filter) }); i >= 0 {
		m.omit(line, "topics that also match "+routes[i].Filter+" follow only that route: edit routing")
	}
	return append(routes, bridgeRoute{filter, ingest.DefaultTopic, []map[string]string{to}})
}
