package influx

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"

	"sluice/core/payload"
)

// joinedBytesMax limits the tag values in a name, and leaves room for the topic or the field. Container metrics can
// have more.
const joinedBytesMax = 256

// deviceTags identify a device, from the outermost to the innermost. They are compared without case and underscores.
var deviceTags = []string{
	"host", "hostname", "node", "nodeid", "device", "deviceid", "devicename", "deveui", "sensor", "sensorid",
}

// series is what a point's measurement and tags give to each of its readings.
type series struct {
	zone, device, unit string
	prefix             string // of the measures
	tagSet             string // all tags with their names
	labels             []payload.Label
}

func (p *point) series() series {
	var s series
	var identifiers, others, pairs []string
	for _, name := range deviceTags {
		for _, tag := range p.tags {
			if isNamed(tag, name) {
				identifiers = append(identifiers, tag.Value)
			}
		}
	}
	for _, tag := range p.tags {
		pairs = append(pairs, tag.Name+"="+tag.Value)
		switch {
		case tag.Name == "zone" && s.zone == "" && len(tag.Value) <= payload.NameBytesMax:
			s.zone = tag.Value
			continue
		case tag.Name == "unit" && s.unit == "" && isUnit(tag.Value):
			s.unit = tag.Value
			continue
		case !slices.ContainsFunc(deviceTags, func(name string) bool { return isNamed(tag, name) }):
			others = append(others, tag.Value)
		}
		s.labels = payload.WithLabel(s.labels, tag.Name, tag.Value)
	}
	if len(identifiers) == 0 {
		identifiers, others = others, nil
	}
	s.device, s.prefix, s.tagSet = join(identifiers, "/"), dotted(p.measurement, join(others, ".")), join(pairs, ",")
	return s
}

// isNamed compares a tag's name with one in lower case, ignoring case and underscores.
func isNamed(tag payload.Label, name string) bool {
	for _, c := range []byte(tag.Name) {
		switch {
		case c == '_':
		case name == "" || c|0x20 != name[0]:
			return false
		default:
			name = name[1:]
		}
	}
	return name == ""
}

// isUnit reports false for the number of a machine or of a Modbus unit, and for the name of a systemd unit.
func isUnit(value string) bool {
	return len(value) <= payload.UnitBytesMax && strings.Trim(value, "0123456789") != "" &&
		!strings.HasSuffix(value, ".service")
}

// join gives different results for different lists of the same length. It modifies values.
func join(values []string, separator string) string {
	for i, v := range values {
		if len(values) > 1 && (strings.Contains(v, separator) || v[0] == '"') {
			values[i] = strconv.Quote(v)
		}
	}
	joined := strings.Join(values, separator)
	if len(joined) <= joinedBytesMax {
		return joined
	}
	hash := fnv.New64a()
	hash.Write([]byte(joined))
	suffix := fmt.Sprintf("~%016x", hash.Sum64())
	return strings.ToValidUTF8(joined[:joinedBytesMax-len(suffix)], "") + suffix
}

// measure returns the name of a field's measure.
func measure(prefix, field string) string {
	if field == "value" {
		return prefix
	}
	return dotted(prefix, field)
}

func dotted(a, b string) string {
	if b == "" {
		return a
	}
	return a + "." + b
}

type seriesKey struct{ zone, device, prefix, field string }

// collisions returns the series that several tag sets of one message would share, because they differ only in the
// names of their tags or in their unit.
func collisions(points []point, all []series) map[seriesKey]bool {
	if len(points) < 2 {
		return nil
	}
	first, shared := map[seriesKey]string{}, map[seriesKey]bool{}
	for i, s := range all {
		for _, f := range points[i].fields {
			key := seriesKey{s.zone, s.device, s.prefix, f.name}
			if tagSet, seen := first[key]; !seen {
				first[key] = s.tagSet
			} else if tagSet != s.tagSet {
				shared[key] = true
			}
		}
	}
	return shared
}
