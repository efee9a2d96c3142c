package inventory

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// zones gives one spelling to the zones that differ only in case. It is derived from the records, like names.
type zones struct {
	devices  map[string]map[string]int // their number, by the zone in lower case and by its spelling
	spelling map[string]string         // by the zone in lower case, if it has several
	number   map[string]int            // of spellings at the last respell, likewise
	changed  map[string]bool           // zones with several spellings whose devices have changed
}

func newZones() zones {
	return zones{map[string]map[string]int{}, map[string]string{}, map[string]int{}, map[string]bool{}}
}

func (z *zones) count(zone string, n int) {
	lower := strings.ToLower(zone)
	all := z.devices[lower]
	if all == nil {
		all = map[string]int{}
		z.devices[lower] = all
	}
	if len(all) == 1 && all[zone] == 0 && z.spelling[lower] == "" {
		for first := range all {
			z.spelling[lower] = first // so that the first reading with the second spelling already gets it
		}
	}
	if all[zone] += n; all[zone] == 0 {
		delete(all, zone)
	}
	if len(all) == 0 {
		delete(z.devices, lower)
	}
	if z.spelling[lower] != "" {
		z.changed[lower] = true
	}
}

// spell returns the spelling that readings get.
func (z *zones) spell(zone string) string {
	if len(z.spelling) == 0 {
		return zone
	}
	return cmp.Or(z.spelling[strings.ToLower(zone)], zone)
}

// respell chooses the spellings of the changed zones, and reports whether any differ. That of the first device to
// report the zone counts, so neither a new device nor a place in other case renames a zone.
func (x *index) respell() (changed bool) {
	z := &x.zones
	if len(z.changed) == 0 {
		return false
	}
	first := map[string]*Device{}
	inChangedZone := func(_, text string) bool {
		for lower := range z.changed {
			for spelling := range z.devices[lower] {
				if strings.Contains(text, spelling) {
					return true
				}
			}
		}
		return false
	}
	for e := range x.scan(inChangedZone) {
		lower := strings.ToLower(e.zone())
		if !e.Deleted && z.changed[lower] && (first[lower] == nil || precedes(e.Device, first[lower])) {
			first[lower] = e.Device
		}
	}
	for lower := range z.changed {
		spelling, number := z.spelling[lower], z.number[lower]
		delete(z.spelling, lower)
		if delete(z.number, lower); len(z.devices[lower]) > 1 {
			z.spelling[lower], z.number[lower] = first[lower].zone(), len(z.devices[lower])
		}
		changed = changed || z.spelling[lower] != spelling || z.number[lower] != number
	}
	clear(z.changed)
	return changed
}

// Spellings returns the spellings that devices have for a zone. They differ only in case, and readings get one of them.
func (g *Registry) Spellings(zone string) []string {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Keys(g.index.zones.devices[strings.ToLower(zone)]))
}
