package broker

import (
	"strconv"
	"strings"

	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// maxConnections is the setting that the files of each node bound.
const maxConnections = "max.connections"

// connectionLimits puts max.connections, max.connections.per.ip and their overrides over what the node was started with. The first can only lower it, as it follows
// from the files that the node may open.
func (b *Broker) connectionLimits(l kafka.ConnectionLimits) kafka.ConnectionLimits {
	if n, ok := b.intSetting(maxConnections); ok {
		l.Total = min(l.Total, n)
	}
	if n, ok := b.intSetting("max.connections.per.ip"); ok {
		l.PerHost = n
	}
	overrides, _ := b.ctl.Image().BrokerSetting(b.self(), "max.connections.per.ip.overrides")
	l.Hosts, _ = meta.ParseHostLimits(overrides) // it was checked when it was set
	return l
}

// checkConnections refuses a max.connections that this node could not keep.
func (b *Broker) checkConnections(value string) *kcode.Refusal {
	if n, err := strconv.Atoi(strings.TrimSpace(value)); err == nil && n > b.opts.ConnectionsMax {
		return kcode.Refuse(kcode.InvalidConfig,
			"Invalid value %d for configuration max.connections: Value must be no more than %d. "+
				"To allow more, raise the limits.connections setting or the open file limit on node %d.",
			n, b.opts.ConnectionsMax, b.self())
	}
	return nil
}

// intSetting returns a dynamic setting of this node, false when nobody has set it.
func (b *Broker) intSetting(name string) (int, bool) {
	v, set := b.ctl.Image().BrokerSetting(b.self(), name)
	n, err := strconv.Atoi(v)
	return n, set && err == nil
}
