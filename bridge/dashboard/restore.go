package dashboard

import (
	"cmp"
	"iter"

	"sluice/bridge/history"
	"sluice/bridge/internal/archive"
	"sluice/bridge/reading"
	"sluice/core/payload"
	"sluice/core/payload/devicelist"
)

// restore adds the devices of the history, each with the names of its first series. It removes the numeric series that
// neither the history nor the current mappings have, because a rebuild has found them outdated.
// Requests are served between two devices, because those of a city take seconds.
func (m *model) restore(devices iter.Seq[[]archive.Series], list *devicelist.List) {
	for known := range devices {
		m.restoreKnown(known, list)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.removeLocked(func(s *series) bool {
		outdated := !s.is(confirmed|mapped) && s.kind() != payload.Text
		s.set(confirmed, false)
		return outdated
	})
	m.sweepLocked(len(m.all))
	m.cardsChanged = true
}

// restoreKnown adds and confirms the series of one device.
func (m *model) restoreKnown(known []archive.Series, list *devicelist.List) {
	r := payload.Reading{DeviceID: known[0].DeviceID, Zone: known[0].Zone, Device: known[0].Device}
	if !m.registry.Rejoin(list, &r) {
		list.Apply(&r)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range known {
		s, err := m.seriesLocked(reading.Source{Zone: r.Zone, Kind: known[i].Measure, Device: r.Device}, "")
		if err != nil {
			continue // a series without room is counted with its next reading
		}
		if s.set(confirmed, true); !s.is(live) && s.last <= known[i].Pace.Last {
			m.adoptLocked(s, (*history.Latest)(&known[i].Latest), &r)
		}
	}
}

// adoptLocked gives a series a stored value, and the attributes of r.
func (m *model) adoptLocked(s *series, l *history.Latest, r *payload.Reading) {
	s.setLatest(l, nil)
	s.setPosition(cmp.Or(r.Position, s.position))
	s.set(fresh, false)
	s.device.setName(r.Name)
	m.identifyLocked(s.device, r.DeviceID)
	s.device.heard(s)
	m.joinZoneLocked(s)
	m.latest.add(s)
}

// reload begins a new generation of mappings, and applies the names and positions of its device list.
func (m *model) reload(list *devicelist.List) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cardsChanged = true
	for _, z := range m.zones {
		for _, measure := range z.measures {
			measure.clear() // the records are decoded again
		}
	}
	for _, d := range m.all {
		row, _ := list.Lookup(d.id)
		d.setName(row.Name)
		for _, s := range d.series {
			s.set(mapped, false)
			s.setPosition(cmp.Or(s.position, row.Position))
		}
	}
}

// retire removes the series of readings from earlier mappings, unless the current mappings have produced them too. It
// returns those that it removed.
func (m *model) retire(readings []payload.Reading) (gone []reading.Source) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range readings {
		key := reading.SourceOf(&readings[i])
		if s := m.findLocked(key); s != nil && !s.is(mapped) {
			m.deleteLocked(s)
			gone = append(gone, key)
		}
	}
	return gone
}
