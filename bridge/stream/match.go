package stream

import (
	"slices"
	"strings"
	"unique"

	"sluice/core/payload"
	"sluice/core/payload/decode"
)

const (
	// cacheBytesMax limits the memory for the results of pattern matching. It holds about 750,000 names.
	cacheBytesMax = 64 << 20
	// cacheEntryBytes is the approximate size of a cache entry without its names and rules.
	cacheEntryBytes = 64
)

// route lists the rules whose keys patterns and filters match a record, and that decode it in the same way. The records
// that match the same patterns share it.
type route struct {
	device string // of the first of these records; see keyNames
	rules  []*rule
	whole  []*rule // the rules whose patterns all match the names of the key
	field  bool    // some rule has a field
	// text is set for rules with a condition, which also use text that no mapping keeps. They decode the record by
	// themselves, because further readings would change which one is the main value for the other rules.
	text *textDecoder
}

// match is a rule whose zones, devices and keys patterns match a series.
type match struct {
	*rule
	measure bool // its measures patterns match too
	whole   bool // it is in route.whole
}

// matcher matches names with the patterns of rules. Its caches depend only on the rules and the spellings of zones, so
// they stay valid when the mappings change. They have an entry for each device only if a rule names devices or
// keys.
type matcher struct {
	rules []*rule
	used  [nameKinds]bool // some rule has patterns for the kind

	classes [nameKinds]map[string]nameClass
	routes  map[[nameKinds]nameClass][]*route
	series  map[seriesKey][]*match
	texts   map[string]*textDecoder // by the rules' measures
	bytes   int
}

// The kinds of names for which a rule has patterns.
const (
	zoneName = iota
	measureName
	deviceName
	keyName
	sourceName
	nameKinds
)

// nameClass is the set of rules that a name fits, with one bit for each.
type nameClass = unique.Handle[string]

type seriesKey struct {
	*route
	zone, measure, device nameClass
}

func (r *rule) patterns(kind int) []string {
	return [nameKinds][]string{r.Zones, r.Measures, r.Devices, r.Keys, r.Filter}[kind]
}

func (r *rule) fits(kind int, name string) bool {
	switch kind {
	case sourceName:
		return r.selectsSource(name)
	case zoneName:
		return r.fitsZone(name)
	}
	return Fits(r.patterns(kind), name)
}

func newMatcher(rules []*rule) matcher {
	c := matcher{rules: rules}
	for kind := range nameKinds {
		c.used[kind] = slices.ContainsFunc(rules, func(r *rule) bool { return len(r.patterns(kind)) > 0 })
	}
	c.clear()
	return c
}

func (c *matcher) classOf(kind int, name string) nameClass {
	if !c.used[kind] {
		return nameClass{}
	}
	class, ok := c.classes[kind][name]
	if ok {
		return class
	}
	fitting := make([]byte, (len(c.rules)+7)/8)
	for i, r := range c.rules {
		if r.fits(kind, name) {
			fitting[i/8] |= 1 << (i % 8)
		}
	}
	c.reserve(len(name))
	class = unique.Make(string(fitting))
	c.classes[kind][strings.Clone(name)] = class
	return class
}

// textDecoder derives a decoder that keeps the text of some fields.
type textDecoder struct {
	fields        []string
	byTopic       bool // the topic names the field
	base, derived *decode.Decoder
}

// decoder returns the decoder for the route's rules, given that of the mappings.
func (to *route) decoder(base *decode.Decoder) *decode.Decoder {
	t := to.text
	if t == nil {
		return base
	}
	if t.base != base && t.byTopic {
		t.base, t.derived = base, base.WithTopicText()
	} else if t.base != base {
		t.base, t.derived = base, base.WithText(t.fields)
	}
	return t.derived
}

// routesOf returns the routes of a record of a topic. The one without text comes last, so that it confirms the groups
// of silence rules that a text reading seemed to rename.
func (c *matcher) routesOf(r *Record, topic string, names groupKey) []*route {
	source := ""
	if c.used[sourceName] {
		source = decode.SourceOf(&payload.Message{Topic: topic, Key: []byte(r.Key), Headers: r.Headers})
	}
	var classes [nameKinds]nameClass
	for kind, name := range [nameKinds]string{names.Zone, names.Measure, names.Device, names.Key, source} {
		classes[kind] = c.classOf(kind, name)
	}
	routes, ok := c.routes[classes]
	if !ok {
		routes = c.newRoutes(names, source)
		c.routes[classes] = routes
	}
	return routes
}

func (c *matcher) newRoutes(names groupKey, source string) (routes []*route) {
	bytes := len(names.Key)
	for _, r := range c.rules {
		if !Fits(r.Keys, names.Key) || !r.selectsSource(source) {
			continue
		}
		text := c.textDecoder(r)
		i := slices.IndexFunc(routes, func(to *route) bool { return to.text == text })
		if i < 0 {
			if i = 0; text == nil {
				i = len(routes)
			}
			routes = slices.Insert(routes, i, &route{device: names.Device, text: text})
		}
		to := routes[i]
		to.rules, to.field, bytes = append(to.rules, r), to.field || r.Field != "", bytes+16
		if r.concerns(names) {
			to.whole = append(to.whole, r)
		}
	}
	c.reserve(bytes + 2*len(routes)*cacheEntryBytes)
	return routes
}

// textDecoder returns nil for a rule without a condition.
func (c *matcher) textDecoder(r *rule) *textDecoder {
	if !r.hasCondition() {
		return nil
	}
	// With *, every time, id and label would become a reading.
	fields := slices.DeleteFunc(slices.Clone(r.Measures), func(p string) bool { return p == "*" })
	name := strings.Join(fields, "\x00")
	byTopic := len(r.Measures) == 0 && r.condition.hasWords()
	if byTopic {
		name = "*" // which is never among the fields
	}
	if c.texts == nil {
		c.texts = map[string]*textDecoder{}
	}
	if c.texts[name] == nil {
		c.texts[name] = &textDecoder{fields: fields, byTopic: byTopic}
	}
	return c.texts[name]
}

func (c *matcher) matches(to *route, n groupKey) []*match {
	key := seriesKey{
		to, c.classOf(zoneName, n.Zone), c.classOf(measureName, n.Measure), c.classOf(deviceName, n.Device),
	}
	found, ok := c.series[key]
	if ok {
		return found
	}
	for _, r := range to.rules {
		if r.fitsZone(n.Zone) && (Fits(r.Devices, n.Device) || Fits(r.Devices, to.device)) {
			whole := slices.Contains(to.whole, r)
			found = append(found, &match{rule: r, measure: Fits(r.Measures, n.Measure), whole: whole})
		}
	}
	c.reserve(24 * len(found))
	c.series[key] = found
	return found
}

// reserve accounts for a new entry, and empties the caches when they are full.
func (c *matcher) reserve(bytes int) {
	if c.bytes += bytes + cacheEntryBytes; c.bytes > cacheBytesMax {
		c.clear()
	}
}

func (c *matcher) clear() {
	c.routes, c.series, c.bytes = map[[nameKinds]nameClass][]*route{}, map[seriesKey][]*match{}, 0
	for kind := range c.classes {
		c.classes[kind] = map[string]nameClass{}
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
