package dashboard

import (
	"cmp"
	"slices"

	"sluice/bridge/internal/site/current"
	"sluice/core/payload"
)

// currentChunk is how many devices are copied at a time, while the model is locked.
const currentChunk = 1000

// Current returns the current values, for the bridge's other parts.
func (d *Dashboard) Current() current.Source { return currentSource{d.model} }

type currentSource struct{ *model }

// Each implements current.Source.
func (m currentSource) Each(visit func(*current.Device)) {
	m.mu.Lock()
	all := slices.Clone(m.all)
	m.mu.Unlock()
	var out current.Device
	for chunk := range slices.Chunk(all, currentChunk) {
		m.mu.Lock()
		now := m.now().UnixMilli()
		for _, d := range chunk {
			if d.describe(&out, now); len(out.Values) > 0 { // otherwise it was removed meanwhile
				visit(&out)
			}
		}
		m.mu.Unlock()
	}
}

func (d *device) describe(out *current.Device, nowMs int64) {
	*out = current.Device{
		ID: d.registryID, Zone: d.zone, Name: d.id, Label: d.name, Gateway: d.message.Gateway, Received: d.last,
		ClockError: d.clock.Offset, Values: out.Values[:0],
	}
	for _, s := range d.series {
		silent := s.silent(nowMs)
		out.Silent, out.Position = out.Silent || silent && s.leads(), cmp.Or(out.Position, s.position)
		out.Values = append(out.Values, current.Value{Number: s.number, Measure: current.Measure{
			Name: s.measure(), Unit: s.unit(), Boolean: s.kind() == payload.Boolean, Text: !s.isNumeric(), Silent: silent,
		}})
	}
}

// Values implements current.Source.
func (m currentSource) Values(zone, name string, measures []string) (out []any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.devices[deviceKey{zone, name}]
	for _, measure := range measures {
		if d == nil {
			break
		}
		if i := slices.IndexFunc(d.series, func(s *series) bool { return s.measure() == measure }); i >= 0 {
			out = append(out, d.series[i].found(m.now().UnixMilli()))
		}
	}
	return out
}
