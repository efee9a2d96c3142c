package meta

//lint:file-ignore ST1005 CheckGroup uses Kafka's error texts, which people search for.

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Properties are the Kafka broker settings in a node's configuration file, by Kafka's names. Each node applies its
// own, so all nodes of a cluster should have the same. A missing name has its default; nil is valid.
type Properties map[string]string

// propertiesField is the field of the configuration file that holds the Properties.
const propertiesField = "properties"

// propertyKeys lists every name that Properties accept. They are part of BrokerConfigs.
var propertyKeys = slices.Concat([]*ConfigKey{
	property("transaction.max.timeout.ms", 900_000, 1,
		"The maximum transaction.timeout.ms that a producer may request. Flink requests 3600000 by default.",
	).alsoDynamic(),
	property("transactional.id.expiration.ms", 604_800_000, 1,
		"How long the coordinator keeps an unused transactional id.").alsoDynamic(),
	property("offsets.retention.minutes", 10_080, 1,
		"How long the committed offsets of an empty group are kept.").alsoDynamic(),
	property("offsets.retention.check.interval.ms", 600_000, 1,
		"How often expired offsets and empty groups are removed.").ofType(TypeLong),
	property("offset.metadata.max.bytes", 4096, 1,
		"The maximum size of the metadata of a committed offset.").limit(between(1, math.MaxInt16)),
	property("group.min.session.timeout.ms", 6000, 1,
		"The minimum session.timeout.ms of a member of a classic group."),
	property("group.max.session.timeout.ms", 1_800_000, 1,
		"The maximum session.timeout.ms of a member of a classic group."),
	property("group.initial.rebalance.delay.ms", 0, 0,
		"How long an empty classic group waits for more members before its first rebalance."),
	property("group.max.size", math.MaxInt32, 1, "The maximum number of members of a classic group."),
	property("group.consumer.max.size", math.MaxInt32, 1, "The maximum number of members of a consumer group."),
	property("group.streams.max.size", math.MaxInt32, 1, "The maximum number of members of a streams group."),
	property("group.share.max.size", 200, 1, "The maximum number of members of a share group."),
	property("group.share.max.share.sessions", 2000, 1, "The maximum number of share sessions on one node."),
	brokerKey("delete.topic.enable", TypeBoolean, "true", ReadOnly, "Whether topics can be deleted.").
		decidedBy(propertiesField),
}, groupLimitProperties())

// groupLimit is a numeric group setting. Properties give its default and the range in which a group may override it:
// for the group setting "share.x" they are "group.share.x", "group.share.min.x" and "group.share.max.x".
type groupLimit struct {
	name           string
	value          int64 // the default
	min, max       int64 // the default range; negative if there is no such property
	floor, ceiling int64 // no property widens the range beyond these
	doc            string
}

var groupLimits = []groupLimit{
	{"consumer.session.timeout.ms", 45_000, 45_000, 60_000, 1, math.MaxInt32,
		"The session timeout of the members of a consumer group (KIP-848)."},
	{"consumer.heartbeat.interval.ms", 5000, 1000, 15_000, 1, math.MaxInt32,
		"The heartbeat interval of the members of a consumer group (KIP-848)."},
	{"share.session.timeout.ms", 45_000, 45_000, 60_000, 1, math.MaxInt32,
		"The session timeout of the members of a share group."},
	{"share.heartbeat.interval.ms", 5000, 1000, 15_000, 1, math.MaxInt32,
		"The heartbeat interval of the members of a share group."},
	{"share.record.lock.duration.ms", 30_000, 15_000, 60_000, 1000, 3_600_000,
		"How long a member of a share group holds the lock on a record."},
	{"share.delivery.count.limit", 5, 2, 10, 2, 25,
		"The maximum number of delivery attempts for a record in a share group."},
	{"share.partition.max.record.locks", 2000, 100, 4000, 100, 10_000,
		"The maximum number of in-flight records of a share group in one partition."},
	{"streams.session.timeout.ms", 45_000, 45_000, 60_000, 1, math.MaxInt32,
		"The session timeout of the members of a streams group."},
	{"streams.heartbeat.interval.ms", 5000, 5000, 15_000, 1, math.MaxInt32,
		"The heartbeat interval of the members of a streams group."},
	{"streams.num.standby.replicas", 0, -1, 2, 0, math.MaxInt16,
		"The number of standby replicas of each task of a streams group."},
	{"streams.initial.rebalance.delay.ms", 3000, -1, -1, 0, math.MaxInt32,
		"How long an empty streams group waits for more members before its first assignment."},
}

// property returns the name of the property that holds the default ("") or one end of the range ("min", "max").
func (l groupLimit) property(end string) string {
	if end == "" {
		return "group." + l.name
	}
	protocol, rest, _ := strings.Cut(l.name, ".")
	// Kafka drops the "num": group.streams.max.standby.replicas.
	return "group." + protocol + "." + end + "." + strings.TrimPrefix(rest, "num.")
}

func groupLimitProperties() (keys []*ConfigKey) {
	for _, l := range groupLimits {
		add := func(end string, value int64, doc string) {
			if value >= 0 {
				keys = append(keys, property(l.property(end), value, l.floor, doc).limit(between(l.floor, l.ceiling)))
			}
		}
		add("", l.value, l.doc+" A group can override it with "+l.name+".")
		add("min", l.min, "The minimum "+l.name+" of a group.")
		add("max", l.max, "The maximum "+l.name+" of a group.")
	}
	return keys
}

// groupLimitKeys returns the groupLimits as keys of GroupConfigs.
func groupLimitKeys() (keys []*ConfigKey) {
	for _, l := range groupLimits {
		keys = append(keys, &ConfigKey{
			Name: l.name, Type: TypeInt, Default: strconv.FormatInt(l.value, 10), Update: PerBroker, Doc: l.doc,
			check: between(l.floor, l.ceiling), Synonyms: same(l.property("")),
		})
	}
	return keys
}

func property(name string, value, minimum int64, doc string) *ConfigKey {
	key := brokerKey(name, TypeInt, strconv.FormatInt(value, 10), ReadOnly, doc)
	return key.limit(atLeast(minimum)).decidedBy(propertiesField)
}

func (k *ConfigKey) ofType(t ConfigType) *ConfigKey {
	k.Type = t
	return k
}

// alsoDynamic lets a cluster-wide dynamic setting override the property.
func (k *ConfigKey) alsoDynamic() *ConfigKey {
	k.Update = ClusterWide
	return k
}

// IsProperty reports whether Properties accept the key.
func (k *ConfigKey) IsProperty() bool { return k.file == propertiesField }

// Validate rejects names that would have no effect, invalid values, and values that contradict each other.
func (p Properties) Validate() error {
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if err := validateProperty(name, p[name]); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if err := p.ordered("group.min.session.timeout.ms", "group.max.session.timeout.ms"); err != nil {
		return err
	}
	for _, l := range groupLimits {
		var err error
		if l.min >= 0 {
			err = p.ordered(l.property("min"), l.property(""))
		}
		if l.max >= 0 && err == nil {
			err = p.ordered(l.property(""), l.property("max"))
		}
		if err != nil {
			return err
		}
	}
	if protocol, ok := p.slowHeartbeat(nil); ok {
		return fmt.Errorf("group.%s.heartbeat.interval.ms must be less than group.%[1]s.session.timeout.ms", protocol)
	}
	return nil
}

func validateProperty(name, value string) error {
	k := BrokerConfigs.Key(name)
	switch {
	case k == nil:
		return errors.New(
			"unknown setting: check the spelling against docs/reference/broker-settings.md, or remove it")
	case k.IsProperty():
		reason := k.Type.reason(value)
		if reason == "" && k.check != nil {
			reason = k.check(value)
		}
		if reason != "" {
			return fmt.Errorf("invalid value %q: %s", value, reason)
		}
		return nil
	case k.file != "":
		return fmt.Errorf("remove this property, and set %s in the same configuration file instead", k.file)
	case k.Effect() == Works:
		return errors.New("this is a dynamic setting: remove it here and set it on the running cluster, " +
			"in the console or with kafka-configs.sh --entity-type brokers --entity-default")
	}
	millis := BrokerConfigs.Key(strings.NewReplacer(".hours", ".ms", ".minutes", ".ms").Replace(name))
	if millis != nil && millis.Effect() == Works {
		return fmt.Errorf("remove this property, and set %s on the running cluster instead", millis.Name)
	}
	return fmt.Errorf("this setting cannot be changed in Sluice: remove it. %s", strings.TrimPrefix(k.Doc, docKept))
}

func (p Properties) ordered(lower, upper string) error {
	if p.Int(lower) > p.Int(upper) {
		return fmt.Errorf("%s (%d) is greater than %s (%d): change one of them", lower, p.Int(lower), upper, p.Int(upper))
	}
	return nil
}

// slowHeartbeat returns a protocol whose sessions would expire between two heartbeats in a group with these overrides.
func (p Properties) slowHeartbeat(overrides map[string]string) (protocol string, found bool) {
	for _, protocol := range []string{"consumer", "share", "streams"} {
		heartbeat := p.GroupValue(overrides, protocol+".heartbeat.interval.ms")
		if integer(heartbeat) >= integer(p.GroupValue(overrides, protocol+".session.timeout.ms")) {
			return protocol, true
		}
	}
	return "", false
}

// integer parses a value that has been validated.
func integer(value string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	return n
}

func (p Properties) text(name string) string {
	if value, ok := p[name]; ok {
		return strings.TrimSpace(value)
	}
	k := BrokerConfigs.Key(name)
	if k == nil || !k.IsProperty() {
		panic("BUG: " + name + " is not a property")
	}
	return k.Default
}

// Int returns a numeric property or its default.
func (p Properties) Int(name string) int { return int(min(integer(p.text(name)), math.MaxInt32)) }

// Bool returns a boolean property or its default.
func (p Properties) Bool(name string) bool { return strings.EqualFold(p.text(name), "true") }

// Duration returns a property whose name ends in its unit, ".ms" or ".minutes", or its default.
func (p Properties) Duration(name string) time.Duration {
	const longest = 200 * 365 * 24 * time.Hour // "never" is often written as the largest integer, which would overflow
	unit := time.Millisecond
	if strings.HasSuffix(name, ".minutes") {
		unit = time.Minute
	}
	return min(time.Duration(integer(p.text(name))), longest/unit) * unit
}

// groupRange returns the range in which a group may set name, or false if the setting has none.
func (p Properties) groupRange(name string) (lowest, highest int64, ok bool) {
	i := slices.IndexFunc(groupLimits, func(l groupLimit) bool { return l.name == name })
	if i < 0 {
		return 0, 0, false
	}
	l := groupLimits[i]
	lowest, highest = l.floor, l.ceiling
	if l.min >= 0 {
		lowest = integer(p.text(l.property("min")))
	}
	if l.max >= 0 {
		highest = integer(p.text(l.property("max")))
	}
	return lowest, highest, true
}

// GroupValue returns the effective value of a group setting: the group's override, limited to this node's range, or
// else this node's default.
func (p Properties) GroupValue(overrides map[string]string, name string) string {
	k := GroupConfigs.Key(name)
	value, set := overrides[name]
	if set {
		value, set = k.InForce(value)
	}
	switch {
	case !set && len(k.Synonyms) > 0:
		return p.text(k.Synonyms[0].Name)
	case !set:
		return k.Default
	}
	if lowest, highest, ok := p.groupRange(name); ok {
		return strconv.FormatInt(min(max(integer(value), lowest), highest), 10)
	}
	return strings.TrimSpace(value)
}

// CheckGroup checks well-formed new values for a group, whose present overrides are given, against this node's ranges.
func (p Properties) CheckGroup(overrides, set map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(set)) {
		lowest, highest, ok := p.groupRange(name)
		if reason := between(lowest, highest)(set[name]); ok && reason != "" {
			return fmt.Errorf("Invalid value %s for configuration %s: %s", set[name], name, reason)
		}
	}
	after := map[string]string{}
	maps.Copy(after, overrides)
	maps.Copy(after, set)
	if protocol, ok := p.slowHeartbeat(after); ok {
		return fmt.Errorf("%s.session.timeout.ms must be greater than %[1]s.heartbeat.interval.ms", protocol)
	}
	return nil
}
