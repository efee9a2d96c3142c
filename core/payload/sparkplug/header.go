package sparkplug

import "encoding/json"

const (
	// Header is the record header in which a gateway adds what it knows from earlier messages. FORMAT.md specifies it.
	Header = "ingest.sparkplug"
	// HeaderBytesMax limits the header so that the record still fits in a batch. It holds about 3,000 metrics.
	HeaderBytesMax = 256 << 10
)

type header struct {
	Metrics   []definition `json:"metrics,omitempty"`
	Gap       *gap         `json:"gap,omitempty"`
	Stale     bool         `json:"stale,omitempty"`
	Devices   []string     `json:"devices,omitempty"`
	Truncated bool         `json:"truncated,omitempty"`
}

type gap struct {
	Expected uint8 `json:"expected"`
	Received uint8 `json:"received"`
}

// encode returns nil if the header is empty. It drops entries to stay within HeaderBytesMax.
func (h *header) encode() []byte {
	for {
		data, _ := json.Marshal(h) // every field encodes
		if string(data) == "{}" {
			return nil
		}
		if len(data) <= HeaderBytesMax {
			return data
		}
		h.Metrics, h.Devices, h.Truncated = h.Metrics[:len(h.Metrics)*3/4], h.Devices[:len(h.Devices)*3/4], true
	}
}

// definition is what a birth declares about a metric.
type definition struct {
	Alias *uint64  `json:"alias,omitempty"`
	Name  string   `json:"name"`
	Type  dataType `json:"type"`
	Unit  string   `json:"unit,omitempty"`
}

// index finds the definition of a metric.
type index struct {
	byName  map[string]*definition
	byAlias map[uint64]*definition // nil for an alias that several metrics claim
}

func newIndex(definitions []definition) index {
	if len(definitions) == 0 {
		return index{}
	}
	x := index{make(map[string]*definition, len(definitions)), make(map[uint64]*definition, len(definitions))}
	for i := range definitions {
		d := &definitions[i]
		if x.byName[d.Name] = d; d.Alias == nil {
			continue
		}
		if other, taken := x.byAlias[*d.Alias]; taken && (other == nil || other.Name != d.Name) {
			x.byAlias[*d.Alias] = nil
		} else {
			x.byAlias[*d.Alias] = d
		}
	}
	return x
}

// find returns nil if the metric is unknown.
func (x index) find(m *metric) *definition {
	if m.name == "" && m.hasAlias {
		return x.byAlias[m.alias]
	}
	return x.byName[m.name]
}

// complete fills in what the metric lacks, and reports whether it lacked anything.
func (d *definition) complete(m *metric) (changed bool) {
	if m.name == "" {
		m.name, changed = d.Name, true
	}
	if m.dataType == 0 && d.Type != 0 {
		m.dataType, changed = d.Type, true
	}
	if m.unit == "" && d.Unit != "" {
		m.unit, changed = d.Unit, true
	}
	return changed
}
