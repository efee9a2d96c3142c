package editor

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/internal/archive"
	"sluice/core/inventory"
	"sluice/core/payload"
)

// find returns the id of a device that is or was in a scope. A device that was deleted from the registry, or never
// had room in it, is found by the name that it has in the history.
func (s *Service) find(v *archive.View, scope grant.Scope, name string) (string, error) {
	d, err := s.o.Registry.Find(name)
	missing := notFound("no device has the name or id %q", payload.Abbreviate(name))
	inScope := func(p archive.Placement) bool { return scope.Has(p.Device) }
	switch {
	case err == nil && slices.ContainsFunc(archive.Placements(&d), inScope):
		return d.ID, nil
	case !scope.All():
		return "", missing
	case !errors.Is(err, inventory.ErrNotFound):
		return "", err
	}
	var ids []string
	for row := range v.Devices(s.o.Mappings.Decoder()) {
		if name == row.DeviceID || name == row.Name || name == row.Name+"@"+row.Zone {
			ids = append(ids, row.DeviceID)
		}
	}
	plain, zone, _ := strings.Cut(name, "@")
	id := inventory.Address{Name: plain, Zone: zone}.ID()
	if _, deleted := s.o.Registry.Device(id); deleted && len(ids) == 0 && v.Corrections().ErasuresOf(id) == nil {
		return id, nil // its record still has the name
	}
	switch len(ids) {
	case 0:
		return "", missing
	case 1:
		return ids[0], nil
	}
	return "", invalid("several deleted devices have the name %q: use NAME@ZONE or an id, such as %s", name, ids[0])
}

// permits reports whether a device was in a scope during a whole range.
func (s *Service) permits(scope grant.Scope, id string, from, to int64) bool {
	d, registered := s.o.Registry.Device(id)
	if scope.All() || !registered || d.Deleted {
		return scope.All()
	}
	return !slices.ContainsFunc(archive.Placements(&d), func(p archive.Placement) bool {
		return p.During.Overlaps(from, to) && !scope.Has(p.Device)
	})
}

// matching returns the times at which a device that was moved has matched a selector, and whether there are any.
func (s *Service) matching(selector *inventory.Selector, id string) (during archive.During, found bool) {
	d, _ := s.o.Registry.Device(id)
	if len(d.Stays) == 0 {
		return nil, false
	}
	for _, p := range archive.Placements(&d) {
		if !selector.Matches(p.Device) {
			continue
		}
		if found {
			p.During = p.During.Union(during)
		}
		during, found = p.During, true
	}
	return during, found
}

// selected returns the ids of the devices in the registry or in the history that match a selector, or did before a
// move.
func (s *Service) selected(v *archive.View, selector *inventory.Selector) (ids []string) {
	for _, d := range s.o.Registry.Select(selector) {
		ids = append(ids, d.ID)
	}
	for row := range v.Devices(s.o.Mappings.Decoder()) {
		r := payload.Reading{DeviceID: row.FamilyID, Device: row.Name, Zone: row.Zone, Name: row.DisplayName}
		if _, matched := s.matching(selector, row.FamilyID); matched || s.o.Registry.Selects(selector, &r) {
			ids = append(ids, row.FamilyID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// seriesOf returns the series of some ids.
func seriesOf(v *archive.View, ids []string) (all []archive.Series) {
	for _, id := range ids {
		all = append(all, v.SeriesOfDevice(id)...)
	}
	return all
}

// namesOf returns the name and the place that the device with an id has now.
func (s *Service) namesOf(v *archive.View, id string) (name, place string) {
	d, _ := s.o.Registry.Device(id)
	var stored archive.Series
	if own := v.SeriesOfDevice(id); len(own) > 0 {
		stored = own[0]
	}
	return cmp.Or(d.Name, stored.Device, id), cmp.Or(d.Location(), stored.Zone)
}
