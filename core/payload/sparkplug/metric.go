package sparkplug

import (
	"fmt"
	"strconv"
	"strings"

	"sluice/core/payload"
)

// TemplateDepthMax limits the nesting of templates. Real data models have three or four levels.
// Limit: Nesting of Sparkplug B templates.
const TemplateDepthMax = 16

// metric is a metric of a payload, or a member of a template instance.
type metric struct {
	name       string // of a member: <instance>/<member>
	alias      uint64
	hasAlias   bool
	timestamp  uint64
	dataType   dataType
	historical bool
	transient  bool
	unit       string
	quality    string
	value      raw // has no slot if the value is null
}

// parseMetric parses a metric. A member inherits the time, quality and flags of its parent.
func parseMetric(data []byte, parent *metric) (_ metric, ok bool) {
	m := metric{timestamp: parent.timestamp, historical: parent.historical, transient: parent.transient,
		quality: parent.quality}
	r, null := reader{rest: data}, false
	for r.next() {
		switch r.number {
		case metricName:
			m.name = payload.CleanText(string(r.bytes))
		case metricAlias:
			m.alias, m.hasAlias = r.bits, true
		case metricTimestamp:
			if r.bits != 0 {
				m.timestamp = r.bits
			}
		case metricType:
			m.dataType = dataType(r.bits)
		case metricHistorical:
			m.historical = m.historical || r.bits != 0
		case metricTransient:
			m.transient = m.transient || r.bits != 0
		case metricNull:
			null = r.bits != 0
		case metricProperties:
			m.readProperties(r.bytes)
		default:
			m.value.take(r.field, metricScalar, templateSlot)
		}
	}
	if null {
		m.value = raw{}
	}
	if m.name != "" && parent.name != "" {
		m.name = parent.name + "/" + m.name
	}
	return m, !r.invalid
}

func (m *metric) readProperties(data []byte) {
	keys, values := reader{rest: data}, reader{rest: data}
	for keys.seek(propertyKeys) && values.seek(propertyValues) {
		switch v := parseScalar(values.bytes, propertyScalar); {
		case v.slot == stringSlot && len(v.bytes) > payload.UnitBytesMax:
		case v.slot == stringSlot && strings.EqualFold(string(keys.bytes), "engUnit"):
			m.unit = payload.CleanText(string(v.bytes))
		case v.slot != noSlot && strings.EqualFold(string(keys.bytes), "Quality"):
			m.quality = qualityName(v)
		}
	}
}

// qualityName returns the name of one of the specification's three codes, and otherwise the code.
func qualityName(v raw) string {
	if v.slot == stringSlot {
		return strings.ToLower(string(v.bytes))
	}
	switch code := int32(v.bits); code {
	case 0:
		return "bad"
	case 192:
		return "good"
	case 500:
		return "stale"
	default:
		return strconv.Itoa(int(code))
	}
}

// isControl reports whether the metric belongs to the protocol and is not a measurement.
func (m *metric) isControl() bool {
	return m.name == bdSeqName || strings.HasPrefix(m.name, "Node Control/") ||
		strings.HasPrefix(m.name, "Device Control/")
}

// bdSeqName is the metric that pairs a node's death with its birth.
const bdSeqName = "bdSeq"

// walker visits the metrics of a payload, and the members of template instances after their instance.
type walker struct {
	// visit may complete the metric's name. The members of a metric that still has no name are not visited.
	visit func(m *metric)
	// invalid receives the reason why a metric is not visited. It may be nil.
	invalid func(reason string)
}

func (w walker) walk(e *envelope) { w.members(e.data, &metric{timestamp: e.timestamp}, 0) }

// members visits the metrics of a payload or of a template, which use the same field number.
func (w walker) members(data []byte, parent *metric, depth int) {
	var m metric
	r := reader{rest: data}
	for r.seek(templateMetrics) {
		var ok bool
		switch m, ok = parseMetric(r.bytes, parent); {
		case !ok:
			w.reject("a metric is not valid Protobuf")
		case len(m.name) > payload.NameBytesMax:
			w.reject("metric %q: name is longer than %d bytes", payload.Abbreviate(m.name), payload.NameBytesMax)
		case m.value.slot != templateSlot:
			w.visit(&m)
		case isDefinition(m.value.bytes):
		case depth == TemplateDepthMax:
			w.reject("metric %q: more than %d levels of templates", payload.Abbreviate(m.name), TemplateDepthMax)
		default:
			if w.visit(&m); m.name != "" {
				w.members(m.value.bytes, &m, depth+1)
			}
		}
	}
	if r.invalid {
		w.reject("metric %q: the template is not valid Protobuf", payload.Abbreviate(parent.name))
	}
}

func (w walker) reject(format string, args ...any) {
	if w.invalid != nil {
		w.invalid(fmt.Sprintf(format, args...))
	}
}

// isDefinition reports whether a template declares a type. Its values are defaults, not measurements.
func isDefinition(template []byte) bool {
	r := reader{rest: template}
	return r.seek(templateIsDefinition) && r.bits != 0
}
