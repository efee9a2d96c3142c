package dashboard

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"sluice/bridge/history"
	"sluice/bridge/internal/archive"
	"sluice/bridge/reading"
	"sluice/core/payload"
	"sluice/core/payload/devicelist"
)

// overdueMin spares a device with an expected interval whose link fails for a moment.
const overdueMin = 2 * time.Minute

// reading returns the names of a device.
func (d *device) reading() *payload.Reading {
	return &payload.Reading{DeviceID: d.registryID, Zone: d.zone, Device: d.id, Name: d.name}
}

// overdue reports whether a device with an expected interval has missed a message by half an interval.
func (d *device) overdue(s *series, nowMs int64) bool {
	last := d.last
	if s.is(separate) {
		last = s.last
	}
	return nowMs-last > d.every+max(d.every/2, overdueMin.Milliseconds())+s.pauses.Held
}

func (m *model) identifyLocked(d *device, id string) {
	if id != "" && id != d.registryID {
		registered, _ := m.registry.Device(id)
		d.registryID, d.every = id, registered.IntervalSeconds*time.Second.Milliseconds()
	}
}

// gone reports whether a device was retired or deleted after a message that arrived at a time.
func (m *model) gone(id string, arrival int64) bool {
	d, _ := m.registry.Device(id)
	return d.GoneSince(arrival)
}

// outdated reports whether a series has been silent for too long to be shown. A registered device stays until it is
// retired, with the measures that it had at the end.
func (m *model) outdated(id string, l *history.Latest, deviceLast, nowMs int64) bool {
	if nowMs-l.Pace.Last < silentFor.Milliseconds() {
		return false
	}
	d, registered := m.registry.Device(id)
	return !registered || d.GoneSince(l.Pace.Last) ||
		!l.Separate && deviceLast-l.Pace.Last >= max(silentFor.Milliseconds(), 2*l.Pace.Every, 2*l.Pace.Sleep)
}

// stillShown yields the history's numeric series that are not outdated, device by device.
func (m *model) stillShown(catalog archive.Catalog) iter.Seq[[]archive.Series] {
	return func(yield func([]archive.Series) bool) {
		var all []archive.Series // of one device
		now, last := m.now().UnixMilli(), int64(0)
		flush := func() bool {
			all = slices.DeleteFunc(all, func(s archive.Series) bool {
				return m.outdated(s.DeviceID, (*history.Latest)(&s.Latest), last, now)
			})
			if len(all) == 0 || m.gone(all[0].DeviceID, last) {
				return true
			}
			if id := all[0].DeviceID; catalog.DeviceID(all[0].Zone, all[0].Device) != id {
				all[0].Device += "#" + id // another device has taken the name
			}
			return yield(all)
		}
		for s := range catalog.AllSeries() {
			if _, numeric := s.Value.Float(); !numeric || s.Retired {
				continue
			}
			if len(all) > 0 && all[0].DeviceID != s.DeviceID {
				if !flush() {
					return
				}
				all, last = all[:0], 0
			}
			all, last = append(all, s), max(last, s.Pace.Last)
		}
		flush()
	}
}

// rejoin gives all registered devices their current names and attributes, and removes the retired ones.
func (m *model) rejoin(list *devicelist.List) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// All devices that move leave first, because one may take over the name of another.
	moved := map[*series]*payload.Reading{}
	for _, d := range slices.Clone(m.all) {
		registered, ok := m.registry.Device(d.registryID)
		if !ok {
			continue
		}
		r := d.reading()
		m.registry.Rejoin(list, r)
		d.setName(r.Name)
		d.every, m.cardsChanged = registered.IntervalSeconds*time.Second.Milliseconds(), true
		gone, stays := registered.GoneSince(d.last), d.deviceKey == deviceKey{r.Zone, r.Device}
		for _, s := range slices.Clone(d.series) {
			if s.position == nil || registered.Lat != nil {
				s.setPosition(r.Position)
			}
			if gone || !stays {
				m.deleteLocked(s)
			}
			if !gone && !stays {
				moved[s] = r
			}
		}
	}
	for s, r := range moved {
		m.arriveLocked(s, r)
	}
	m.sweepLocked(len(m.all))
}

// arriveLocked adds a removed series under the names of r, unless that device has a newer value of the measure.
func (m *model) arriveLocked(old *series, r *payload.Reading) {
	s, err := m.seriesLocked(reading.Source{Zone: r.Zone, Kind: old.measure(), Device: r.Device}, old.sender)
	if err != nil || s.last > old.last {
		return // a series without room is counted with its next reading
	}
	d, was := s.device, old.device
	const lists = pooled | removed | inChanged | inLatest
	sender, listed := s.sender, s.flags&lists
	*s = *old
	s.device, s.flags = d, s.flags&^lists|listed
	s.setSource(source{sender, old.topic, old.labels, old.position})
	if was.message.Received > d.message.Received {
		m.rawBytes += len(was.message.Payload) - len(d.message.Payload)
		d.message, d.clock = was.message, was.clock
		d.message.Payload = slices.Clone(was.message.Payload)
	}
	d.setName(r.Name)
	d.registryID, d.every = cmp.Or(d.registryID, was.registryID), was.every
	d.heard(s)
	m.joinZoneLocked(s)
	m.latest.add(s)
}
