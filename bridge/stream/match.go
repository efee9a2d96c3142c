package stream

import (
	"slices"
	"strings"
)

const (
	// cacheBytesMax limits the memory for the results of pattern matching. It holds the keys of about 130,000 devices.
	cacheBytesMax = 64 << 20
	// cacheEntryBytes is the approximate size of a cache entry without its names and rules.
	cacheEntryBytes = 160
)

// route lists the rules whose keys patterns match a record key.
type route struct {
	names groupKey // see keyNames
	rules []*rule
	whole []*rule // the rules whose patterns all match names
	field bool    // some rule has a field

	// Most keys have one series. Keeping the first one here saves a lookup.
	first   groupKey
	matches []*match
}

// match is a rule whose zones, devices and keys patterns match a series.
type match struct {
	*rule
	measure bool   // its measures patterns match too
	whole   bool   // it is in route.whole
	last    *group // the group of its previous sample, which saves a lookup
}

// matcher matches names with the patterns of rules. Its caches depend only on the rules, so they stay valid when the
// mappings change.
type matcher struct {
	routes map[string]*route
	series map[groupKey][]*match
	bytes  int
}

func (c *matcher) route(key string, rules []*rule) *route {
	if to := c.routes[key]; to != nil {
		return to
	}
	to := &route{names: keyNames(key)}
	for _, r := range rules {
		if !Fits(r.Keys, to.names.Key) {
			continue
		}
		to.rules = append(to.rules, r)
		to.field = to.field || r.Field != ""
		if r.concerns(to.names) {
			to.whole = append(to.whole, r)
		}
	}
	c.reserve(len(key) + 16*len(to.rules))
	c.routes[key] = to
	return to
}

func (c *matcher) matches(to *route, n groupKey) []*match {
	if n == to.first {
		return to.matches
	}
	found, ok := c.series[n]
	if ok {
		return found
	}
	for _, r := range to.rules {
		if Fits(r.Zones, n.Zone) && (Fits(r.Devices, n.Device) || Fits(r.Devices, to.names.Device)) {
			whole := slices.Contains(to.whole, r)
			found = append(found, &match{rule: r, measure: Fits(r.Measures, n.Measure), whole: whole})
		}
	}
	c.reserve(len(n.Zone) + len(n.Measure) + len(n.Device) + len(n.Key) + 32*len(found))
	if to.first == (groupKey{}) {
		to.first, to.matches = n, found
	} else {
		c.series[n] = found
	}
	return found
}

// reserve accounts for a new entry, and empties the caches when they are full.
func (c *matcher) reserve(bytes int) {
	if c.bytes += bytes + cacheEntryBytes; c.bytes > cacheBytesMax || c.routes == nil {
		*c = matcher{routes: map[string]*route{}, series: map[groupKey][]*match{}}
	}
}

// seriesGroup returns the group for the values of a series. main is set if the topic names the measure.
func (mt *match) seriesGroup(n groupKey, main bool) groupKey {
	switch {
	case mt.By == "topic" && (mt.oneMeasure() || main && mt.whole):
		return groupKey{}
	case mt.By == "topic":
		return groupKey{Measure: n.Measure}
	case mt.By == "key":
		return groupKey{Key: n.Key, Measure: n.Measure}
	case mt.By == "device" || n.Zone == "":
		return groupKey{Zone: n.Zone, Measure: n.Measure, Device: n.Device}
	}
	return groupKey{Zone: n.Zone, Measure: n.Measure}
}

func (r *rule) oneMeasure() bool {
	return len(r.Measures) == 1 && !strings.ContainsAny(r.Measures[0], "*?[")
}

// messageGroup returns the group of a rule that counts messages, whatever measures they contain. A topic that carries
// one measure, such as plant/7/temperature, is a sensor that can fail by itself. It has its own group unless a mapping
// or the rule's patterns name the device.
func (mt *match) messageGroup(m *message, n groupKey) groupKey {
	n.Measure = ""
	switch {
	case m.isCity && (mt.whole || len(mt.Measures) == 0):
		n.Measure = m.city.Measure
	case !m.isCity && mt.whole && m.Mapping == "" && n.Device == parent(m.topic):
		n.Device = m.topic
	}
	return mt.of(n)
}

// parent returns a topic without its last level.
func parent(topic string) string { return topic[:max(0, strings.LastIndexByte(topic, '/'))] }
