package inventory

import (
	"iter"
	"maps"
	"slices"
)

// allChunk is how many devices All reads at a time, while readings wait to be resolved.
const allChunk = 500

// All yields every device, including the merged ones, in no order. Unlike Select, it neither holds them all in memory
// nor blocks the registry for long. The caller may use the registry meanwhile.
func (g *Registry) All() iter.Seq[Device] {
	return func(yield func(Device) bool) {
		g.mu.Lock()
		ids := slices.AppendSeq(make([]string, 0, len(g.index.byID)), maps.Keys(g.index.byID))
		g.mu.Unlock()
		var devices []Device
		for chunk := range slices.Chunk(ids, allChunk) {
			devices = devices[:0]
			g.mu.Lock()
			for _, id := range chunk {
				if e := g.index.get(id); e != nil {
					devices = append(devices, g.index.describe(e))
				}
			}
			g.index.repack()
			g.mu.Unlock()
			for i := range devices {
				if !yield(devices[i]) {
					return
				}
			}
		}
	}
}

// With returns the device as it would be after an Edit that sets these attributes.
func (d *Device) With(set map[string]string) (Device, error) {
	out := *d
	for _, field := range slices.Sorted(maps.Keys(set)) {
		if err := out.set(field, set[field]); err != nil {
			return Device{}, err
		}
	}
	return out, nil
}
