package history

import (
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload"
)

// Reasons for leaving a reading out. The others are those of payload.Budget.
var (
	errAhead  = errors.New("the reading's time is more than an hour in the future; check the device's clock")
	errTooOld = errors.New("the reading is older than the history's retention period; check the device's clock")
	errBad    = errors.New("the device reports a bad quality for the reading; check the sensor and its connection")
	errUnit   = errors.New("the reading is left out of its zone's history " +
		"because the zone's other readings use a different unit; convert the unit with a mapping")
)

// unitHold is how long a zone keeps its unit without a reading in that unit.
const unitHold = 24 * time.Hour

// LeftOut counts the readings that are not in the history, by reason.
type LeftOut struct {
	Text        int64 `json:"text"`
	Ahead       int64 `json:"time_ahead"`
	TooOld      int64 `json:"time_too_old"`
	SeriesLimit int64 `json:"series_limit"`
	BadQuality  int64 `json:"bad_quality,omitempty"`
	// ZoneUnit readings are in the history of their device, but not in that of their zone, which has another unit.
	ZoneUnit int64 `json:"zone_unit,omitempty"`
}

// origin is what the readings of a record have in common.
type origin struct {
	Arrival
	now   time.Time
	from  int64        // readings before this time are in the points already
	entry *ledgerEntry // of the record
}

// take counts the readings of a record.
func (h *History) take(r *kgo.Record, now time.Time) { h.takeFrom(r, math.MinInt64, now) }

// takeFrom counts the readings of a record whose time is at least from, and returns the number of earlier ones.
func (h *History) takeFrom(r *kgo.Record, from int64, now time.Time) (earlier int64) {
	mappings := h.o.Mappings.Decoder()
	if mappings != h.mappings {
		h.mappings = mappings
		h.omissions.Reset()
	}
	m, result := h.decoder.Decode(r)
	h.mu.Lock()
	defer h.mu.Unlock()
	o := origin{ArrivalOf(m, result, now), now, from, h.ledger.count(r, now)}
	if result.Err != nil {
		h.unrecognised++
	}
	var reason error
	for i := range result.Readings {
		if result.Readings[i].Time < from {
			earlier++
		}
		if err := h.addLocked(&result.Readings[i], &o); err != nil {
			h.leftOut.Inc()
			reason = err
		}
	}
	if reason != nil {
		h.omissions.Add(m, result, reason.Error(), now)
	}
	return earlier
}

// addLocked counts a reading for its device and its zone, or returns why it is left out.
func (h *History) addLocked(r *payload.Reading, o *origin) error {
	v, numeric := r.Value.Float()
	if !numeric {
		h.mu.leftOut.Text++
		h.text.Inc()
		return nil
	}
	if r.IsBad() {
		h.mu.leftOut.BadQuality++
		return errBad
	}
	device, err := h.deviceSeriesLocked(r, o.Sender)
	if err != nil {
		h.mu.leftOut.SeriesLimit++
		return err
	}
	all := append(make([]*series, 0, 2), device)
	var omitted error
	if r.Zone != "" { // devices without a zone have nothing in common
		zone, _ := h.seriesLocked(Series{Zone: r.Zone, Measure: r.Measure}, "") // never refused
		if h.admit(zone, device, r, o) {
			all = append(all, zone)
		} else {
			omitted = errUnit
		}
	}
	device.mappings = h.mappings
	delete(h.mu.retiring, device.Series)
	for _, s := range all {
		if s.retired {
			s.retired, s.latest = false, Latest{}
		}
		s.latest.Update(r, o.Arrival) // whatever its time, the reading shows that the device is alive
		s.changed = true
	}
	switch {
	case r.Time < o.from:
		return nil
	case r.Time > o.now.Add(aheadMax).UnixMilli():
		h.mu.leftOut.Ahead++
		return errAhead
	case r.Time < max(0, o.now.Add(-h.o.Limits.Days).UnixMilli()):
		h.mu.leftOut.TooOld++
		return errTooOld
	}
	values := cell{1, v, v, v}
	if w := r.Window; w != nil {
		values = cell{w.Count, w.Sum, w.Min, w.Max}
	}
	for _, s := range all {
		h.countLocked(s.ID, uint32(r.Time/minuteMs), values)
	}
	o.entry.cover(r.Time)
	h.taken.Inc()
	if omitted != nil {
		h.mu.leftOut.ZoneUnit++
	}
	return omitted
}

// admit reports whether a reading may be averaged with the others of its zone. The zone takes on the reading's unit if
// its own is no longer in use, or if new mappings have converted a device that had it.
func (h *History) admit(zone, device *series, r *payload.Reading, o *origin) bool {
	if zone.retired || !payload.UnitsConflict(zone.latest.Unit, r.Unit) {
		return true
	}
	converted := device.mappings != h.mappings && payload.UnitsConflict(device.latest.Unit, r.Unit) &&
		!payload.UnitsConflict(device.latest.Unit, zone.latest.Unit)
	if !converted && o.Time-zone.latest.Pace.Last < unitHold.Milliseconds() {
		return false
	}
	zone.latest = Latest{}
	return true
}

// seriesLocked finds or creates a series. Only those of devices are charged to the budget: each causes at most one
// series of a zone.
func (h *History) seriesLocked(name Series, sender string) (*series, error) {
	if s := h.mu.series[name]; s != nil {
		return s, nil
	}
	if name.Device != "" {
		if err := h.mu.budget.Add(payload.Owner{Sender: sender, Zone: name.Zone, Device: name.Device}); err != nil {
			return nil, err
		}
	}
	h.mu.lastID++
	s := &series{Series: name, ID: h.mu.lastID, sender: sender}
	h.mu.series[name] = s
	return s, nil
}

func (h *History) countLocked(id, minute uint32, values cell) {
	minutes := h.mu.minutes[id]
	if minutes == nil {
		minutes = map[uint32]*cell{}
		h.mu.minutes[id] = minutes
	}
	c := minutes[minute]
	if c == nil {
		c = &cell{}
		minutes[minute] = c
		h.mu.cells++
	}
	c.merge(values)
}
