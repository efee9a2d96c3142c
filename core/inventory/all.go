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
		x, last := g.index, slot(len(g.index.list))
		g.mu.Unlock()
		var devices []Device
		for from := slot(1); from <= last; from += allChunk {
			devices = devices[:0]
			g.mu.Lock()
			for s := from; s < from+allChunk && s <= last; s++ {
				if e := x.at(s); !e.Deleted {
					devices = append(devices, x.describe(e))
				}
				x.repack()
			}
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
