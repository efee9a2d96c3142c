package source

import (
	"net/url"
	"strings"

	"sluice/core/payload"
	"sluice/edge/ingest"
)

// poolOf returns the pool of the gateways that share the subscription through which a topic arrives, or "" if it is
// not shared. The pool has the names of the group and of the broker's host, because sites often use one group name.
func (c *Config) poolOf(topic string) string {
	for _, filter := range c.Filters {
		rest, shared := strings.CutPrefix(filter, payload.PoolShared)
		if !shared {
			continue
		}
		group, filter, _ := strings.Cut(rest, "/")
		if ingest.Match(filter, topic) {
			return payload.PoolShared + group + "@" + hostOf(c.Broker)
		}
	}
	return ""
}

func hostOf(broker string) string {
	u, err := url.Parse(broker)
	if err != nil {
		return broker
	}
	return strings.ToLower(u.Hostname())
}
