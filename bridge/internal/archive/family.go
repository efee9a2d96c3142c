package archive

import (
	"slices"

	"sluice/core/inventory"
	"sluice/core/payload"
	"sluice/core/payload/decode"
)

// Family returns the ids under which the rows of a device are stored: its own first, then those of the devices that it
// was merged with. Rows from before the registry have an id that follows from their names, and belong to it too.
func (v *View) Family(id string) []string {
	registry, ids := inventory.Of(v.a.o.Mappings.Decoder()), []string{id}
	for _, member := range registry.Family(id) {
		if member.ID != id {
			ids = append(ids, member.ID)
		}
	}
	for _, other := range v.namesakes(ids) {
		if _, registered := registry.Device(other); !registered {
			ids = append(ids, other)
		}
	}
	return ids
}

// namesakes returns the other devices whose id follows from a name that one of some devices has had.
func (c Catalog) namesakes(ids []string) (others []string) {
	c.table.mu.RLock()
	defer c.table.mu.RUnlock()
	for _, id := range ids {
		d := c.table.data.byID(id)
		if !d.exists() {
			continue
		}
		for _, n := range append(d.former(), d.name()) {
			other := c.table.data.byName(n).id()
			if other != "" && !slices.Contains(ids, other) && !slices.Contains(others, other) &&
				other == (inventory.Address{Name: n.Device, Zone: n.Zone}).ID() {
				others = append(others, other)
			}
		}
	}
	return others
}

// Named returns the Family of the device that has a name now, or else had it. With the name "" it returns that of each
// device in the zone.
func (v *View) Named(zone, device string) (devices [][]string) {
	mappings := v.a.o.Mappings.Decoder()
	if device != "" {
		id := inventory.Of(mappings).Holder(mappings.Devices(), zone, device)
		if id == "" {
			id = v.DeviceID(zone, device)
		}
		if id == "" {
			return nil
		}
		return [][]string{v.Family(id)}
	}
	if zone == "" { // devices without a zone have nothing in common
		return nil
	}
	return v.Families(v.zoneIndex(mappings).ids[zone])
}

// Families returns the Family of each id, once, ordered by id.
func (v *View) Families(ids []string) (devices [][]string) {
	taken := map[string]bool{}
	for _, id := range slices.Sorted(slices.Values(ids)) {
		if taken[id] {
			continue
		}
		family := v.Family(id)
		for _, other := range family[1:] {
			taken[other] = true
		}
		devices = append(devices, family)
	}
	// An id from before the registry does not lead to its device, and so may have come first on its own.
	return slices.DeleteFunc(devices, func(family []string) bool { return len(family) == 1 && taken[family[0]] })
}

// zoneIndex has the ids of the devices that are now in each zone.
type zoneIndex struct {
	zoneSource
	ids map[string][]string
}

// zoneSource is what a zoneIndex was derived from.
type zoneSource struct {
	series         *seriesTable
	mappings       *decode.Decoder
	shape, changes int64
	loading        bool
}

// zoneIndex saves a zone's query from looking up each device of the city in the registry.
func (v *View) zoneIndex(mappings *decode.Decoder) *zoneIndex {
	registry := inventory.Of(mappings)
	_, shape := v.table.size()
	source := zoneSource{v.table, mappings, shape, registry.Changes(), registry.Loading()}
	if index := v.a.zones.Load(); index != nil && index.zoneSource == source {
		return index
	}
	index := &zoneIndex{source, map[string][]string{}}
	for r := range scan(v.table, func(all []payload.Reading, d device) []payload.Reading {
		return append(all, payload.Reading{DeviceID: d.id(), Zone: d.name().Zone, Device: d.name().Device})
	}) {
		id := r.DeviceID
		if !registry.Rejoin(mappings.Devices(), &r) {
			mappings.Devices().Apply(&r)
		}
		index.ids[r.Zone] = append(index.ids[r.Zone], id)
	}
	v.a.zones.Store(index)
	return index
}
