package history

import (
	"slices"

	"sluice/bridge/reading"
	"sluice/core/inventory"
	"sluice/core/payload"
)

// deviceSeriesLocked finds or creates the series of a reading. A series belongs to the first device that reports under
// its names, so two devices never share one. A device has one series for each name and zone that it has had.
func (h *History) deviceSeriesLocked(r *payload.Reading, sender string) (*series, error) {
	name := Series{r.Zone, r.Measure, r.Device}
	if s := h.mu.series[name]; s != nil && s.deviceID != "" && r.DeviceID != "" && s.deviceID != r.DeviceID {
		name.Device += "#" + r.DeviceID
	}
	s, err := h.seriesLocked(name, sender)
	if err == nil && s.deviceID == "" {
		h.assignLocked(s, r.DeviceID)
	}
	return s, err
}

func (h *History) assignLocked(s *series, deviceID string) {
	if s.deviceID = deviceID; deviceID != "" && !slices.Contains(h.mu.byDevice[deviceID], s.Series) {
		h.mu.byDevice[deviceID] = append(h.mu.byDevice[deviceID], s.Series)
	}
}

// relatedLocked returns all series of a measure of the device that has a name now, or else had it first. They include
// those of the devices that were merged into it.
func (h *History) relatedLocked(name Series) (all []*series) {
	mappings, named := h.o.Mappings.Decoder(), h.mu.series[name]
	registry := inventory.Of(mappings)
	id := registry.Holder(mappings.Devices(), name.Zone, name.Device)
	if named != nil && named.deviceID == "" {
		all = append(all, named)
	} else if named != nil && id == "" {
		id = named.deviceID
	}
	ids := []string{id}
	for _, member := range registry.Family(id) {
		if member.ID != id {
			ids = append(ids, member.ID)
		}
		// A measure that the device has not sent since there is a registry has no id yet.
		earlier := h.mu.series[Series{member.Seen.Zone, name.Measure, member.Address.Name}]
		if earlier != nil && earlier.deviceID == "" && !slices.Contains(all, earlier) {
			all = append(all, earlier)
		}
	}
	for _, id := range ids {
		for _, other := range h.mu.byDevice[id] {
			if s := h.mu.series[other]; s != nil && s.deviceID == id && other.Measure == name.Measure {
				all = append(all, s)
			}
		}
	}
	return all
}

// DeviceID returns the id that the readings of a series had in the device registry, or "". h may be nil.
func (h *History) DeviceID(source reading.Source) string {
	if h == nil {
		return ""
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	if s := h.mu.series[Series{source.Zone, source.Kind, source.Device}]; s != nil {
		return s.deviceID
	}
	return ""
}
