package dashboard

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"sluice/bridge/history"
	"sluice/bridge/reading"
	"sluice/bridge/skew"
	"sluice/core/inventory"
	"sluice/core/payload"
	"sluice/core/payload/devicelist"
)

const (
	// silentFor is how long a series is shown after its last reading, unless its device is registered.
	silentFor = 7 * 24 * time.Hour
	// forgetInterval separates two checks for such series.
	forgetInterval = time.Minute
	// seriesMax limits the measures of all devices. One sender may use three quarters: 15,000 devices of five measures.
	// Limit: Series (measures of devices) on the dashboard.
	seriesMax = 100_000
)

// model is the state behind the dashboard. Its mutex is held for one message or one frame, and never during a write to
// a browser.
type model struct {
	now      func() time.Time
	registry *inventory.Registry // may be nil
	history  *history.History    // may be nil

	mu         sync.Mutex
	looked     time.Time // when silent series were last forgotten
	generation int       // of the mappings, from 1
	created    int64     // numbers devices and zones in the order of their creation
	budget     *payload.Budget
	series     map[reading.Source]*series
	devices    map[deviceKey]*device
	zones      map[string]*zone
	total      int64 // readings
	refused    int64
	rawBytes   int // of the devices' last messages

	// These describe what has changed since the last frame.
	changed      map[*series]struct{}
	cardsChanged bool
	zonesChanged bool
	newCharts    int
	silent       int // devices

	charted []*zoneMeasure // in the order of frames
}

type deviceKey struct{ zone, id string }

// device groups the series of one device.
type device struct {
	deviceKey
	origin
	name   string // from the device list
	words  string // the zone, id and name folded for the search
	series []*series
	// heartbeat is the most regular series, and among those the one with the most messages. Its pace is the device's.
	heartbeat *series
	last      int64 // the last arrival, in milliseconds

	registryID string
	every      int64 // the expected interval from the registry, in milliseconds; 0 if the pace is learnt

	message lastMessage
	clock   skew.Clock
}

// series is one measure of one device.
type series struct {
	history.Latest
	device   *device
	measure  string
	words    string // the measure, folded for the search
	sender   string // who it is charged to
	quality  string
	window   *payload.Window // if the value is the mean of a window
	failed   int64           // the time of the last reading without a value
	topic    string          // with labels, decides which rules apply
	labels   []payload.Label
	position *payload.Position
	zone     *zoneMeasure // nil without a zone or a number

	generation int // of the mappings at its last reading; 0 if it is only known from the history
	messages   int64
	fresh      bool // created since the last frame
}

// message is a decoded record.
type message struct {
	readings []payload.Reading
	history.Arrival
	record   *payload.Message // valid only during add; may be nil
	topic    string           // the MQTT topic
	warnings []string         // of the decoder
	again    bool             // it was counted before a reload
	conflict string           // set by add if a unit differs from that of the zone
}

func newModel() *model {
	return &model{
		now: time.Now, generation: 1, budget: payload.NewBudget(seriesMax), series: map[reading.Source]*series{},
		devices: map[deviceKey]*device{}, zones: map[string]*zone{}, changed: map[*series]struct{}{},
	}
}

// add takes the readings of a message. It reports whether one of them is the first of its series with the current
// mappings, and why readings were refused.
func (m *model) add(in *message) (first bool, refusal error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	if now.Sub(m.looked) >= forgetInterval {
		m.looked = now
		m.removeLocked(func(s *series) bool {
			return m.outdated(s.device.registryID, &s.Latest, s.device.last, now.UnixMilli())
		})
	}
	var offClock []*series // whose new value has a time outside the chart
	var previous *device
	refused := int64(0)
	for i := range in.readings {
		r := &in.readings[i]
		if r.DeviceID != "" && m.series[reading.SourceOf(r)] == nil && m.gone(r.DeviceID, in.Time) {
			continue
		}
		s, err := m.seriesLocked(reading.SourceOf(r), in.Sender)
		if err != nil {
			refused, refusal = refused+1, err
			continue
		}
		first = first || s.generation != m.generation
		if s.device != previous {
			previous = s.device
			m.keepMessageLocked(s.device, in)
			s.device.checkClock(in.readings[i:], in)
		}
		current := m.updateLocked(s, r, in)
		v, numeric := r.Value.Float()
		if s.zone == nil || !numeric {
			continue
		}
		if s.zone.revised = s.zone.revised || in.again; payload.UnitsConflict(s.zone.unit, cmp.Or(r.Unit, s.Unit)) {
			in.conflict = fmt.Sprintf("%q has the unit %s and is left out of the average of zone %q, whose unit is %s"+
				"; convert the unit with a mapping",
				payload.Abbreviate(r.Measure), cmp.Or(r.Unit, s.Unit), payload.Abbreviate(r.Zone), s.zone.unit)
			continue
		}
		if (time.Duration(r.Time-in.Time) * time.Millisecond).Abs() < clockTolerance {
			s.zone.add(min(r.Time, now.UnixMilli()), v, r.Window)
		} else if current && !r.Historical && !slices.Contains(offClock, s) {
			offClock = append(offClock, s)
		}
	}
	for _, s := range offClock {
		if v, numeric := s.Value.Float(); numeric {
			s.zone.add(in.Time, v, s.window)
		}
	}
	if !in.again {
		m.total, m.refused = m.total+int64(len(in.readings)), m.refused+refused
	}
	return first, refusal
}

// addFaults marks the current values of series whose device could not be read. Their age keeps growing.
func (m *model) addFaults(faults []payload.Reading, arrival int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range faults {
		if s := m.series[reading.SourceOf(&faults[i])]; s != nil && arrival >= s.Received {
			s.quality, s.failed = faults[i].Quality, faults[i].Time
		}
	}
}

// updateLocked applies a reading to its series and device, and reports whether it became the current value.
func (m *model) updateLocked(s *series, r *payload.Reading, in *message) bool {
	d := s.device
	if in.Time > s.Pace.Last {
		s.messages++
	}
	s.generation = m.generation
	current := s.Update(r, in.Arrival)
	if current {
		s.quality, s.topic, s.window = r.Quality, d.message.Topic, r.Window
		if r.Window != nil && r.Time <= s.failed && s.failed <= in.Time { // it closed after the device had failed
			s.quality = payload.QualityBad
		}
		if !slices.Equal(s.labels, r.Labels) {
			s.labels = slices.Clone(r.Labels)
		}
		if r.Position != nil {
			s.position = r.Position
		}
	}
	if r.Name != d.name {
		d.setName(r.Name)
	}
	m.identifyLocked(d, r.DeviceID)
	d.heard(s)
	m.joinZoneLocked(s)
	if current { // otherwise the latest readings would repeat the old value
		m.changed[s] = struct{}{}
	}
	m.cardsChanged = m.cardsChanged || d.zone == ""
	return current
}

func (m *model) seriesLocked(key reading.Source, sender string) (*series, error) {
	if s := m.series[key]; s != nil {
		return s, nil
	}
	if err := m.budget.Add(payload.Owner{Sender: sender, Zone: key.Zone, Device: key.Device}); err != nil {
		return nil, err
	}
	d := m.devices[deviceKey{key.Zone, key.Device}]
	if d == nil {
		d = &device{deviceKey: deviceKey{key.Zone, key.Device}, origin: m.originLocked(sender)}
		d.setName("")
		m.devices[d.deviceKey] = d
	}
	s := &series{device: d, measure: key.Kind, words: fold(key.Kind), sender: sender, fresh: true}
	m.series[key], d.series = s, append(d.series, s)
	return s, nil
}

func (d *device) setName(name string) {
	d.name, d.words = name, fold(d.zone+" "+d.id+" "+name)
}

func (d *device) heard(s *series) {
	d.last = max(d.last, s.Pace.Last)
	if b := d.heartbeat; b == nil || cmp.Or(cmp.Compare(s.regularity(), b.regularity()),
		cmp.Compare(s.messages, b.messages), cmp.Compare(s.Pace.Last, b.Pace.Last)) > 0 {
		d.heartbeat = s
	}
}

// regularity ranks how likely a measure is to be sent at intervals. It is 0 for a state, such as that of a door.
func (s *series) regularity() int {
	switch kind := s.Value.Kind(); {
	case s.Separate:
		return 2
	case kind == payload.Boolean || kind == payload.Text:
		return 0
	}
	return 1
}

// silent reports whether a message is overdue. Many devices send some measures only when they change, so a measure is
// silent only together with its device, unless it is separate.
func (s *series) silent(nowMs int64) bool {
	if d := s.device; d.every > 0 {
		return d.overdue(s, nowMs)
	}
	if s.Separate {
		return s.Pace.Silent(nowMs)
	}
	pace := reading.Pace{Last: s.device.last, Held: s.device.heartbeat.Pace.Held}
	if b := s.device.heartbeat; b.regularity() > 0 {
		pace.Every, pace.Sleep = b.Pace.Every, b.Pace.Sleep
	}
	return pace.Silent(nowMs)
}

// leads reports whether the series stands for a device where devices are counted. City keys with the same last level
// and different measures count as different devices.
func (s *series) leads() bool { return s.Separate || s == s.device.heartbeat }

// count returns how many devices d counts as, and how many of them are silent.
func (d *device) count(nowMs int64) (devices, silent int) {
	for _, s := range d.series {
		if !s.leads() {
			continue
		}
		if devices++; s.silent(nowMs) {
			silent++
		}
	}
	return devices, silent
}

// restore adds the series of the history. It removes the numeric series that neither the history nor the current
// mappings have, because a rebuild has found them outdated.
func (m *model) restore(known []history.Device, list *devicelist.List) {
	m.mu.Lock()
	defer m.mu.Unlock()
	valid := map[*series]bool{}
	for _, h := range known {
		r := payload.Reading{Zone: h.Zone, Device: h.Device, Measure: h.Kind}
		if r.DeviceID = m.history.DeviceID(h.Source); !m.registry.Rejoin(list, &r) {
			list.Apply(&r)
		}
		s, err := m.seriesLocked(reading.SourceOf(&r), "")
		if valid[s] = true; err != nil || s.generation > 0 || s.Pace.Last > h.Pace.Last {
			continue // a series without room is counted with its next reading
		}
		s.Latest, s.position, s.fresh = h.Latest, cmp.Or(r.Position, s.position), false
		s.device.setName(r.Name)
		m.identifyLocked(s.device, r.DeviceID)
		s.device.heard(s)
		m.joinZoneLocked(s)
	}
	m.removeLocked(func(s *series) bool {
		return !valid[s] && s.generation != m.generation && s.Value.Kind() != payload.Text
	})
	m.cardsChanged = true
}

// reload begins a new generation of mappings, and applies the names and positions of its device list.
func (m *model) reload(list *devicelist.List) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.generation, m.cardsChanged = m.generation+1, true
	for _, z := range m.zones {
		for _, measure := range z.measures {
			measure.clear() // the records are decoded again
		}
	}
	for _, d := range m.devices {
		row, _ := list.Lookup(d.id)
		d.setName(row.Name)
		for _, s := range d.series {
			if s.position == nil {
				s.position = row.Position
			}
		}
	}
}

// retire removes the series of readings from earlier mappings, unless the current mappings have produced them too. It
// returns those that it removed.
func (m *model) retire(readings []payload.Reading) (removed []reading.Source) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range readings {
		key := reading.SourceOf(&readings[i])
		if s := m.series[key]; s != nil && s.generation != m.generation {
			m.deleteLocked(key, s)
			removed = append(removed, key)
		}
	}
	return removed
}

func (m *model) removeLocked(remove func(*series) bool) {
	for key, s := range m.series {
		if remove(s) {
			m.deleteLocked(key, s)
		}
	}
}

func (m *model) deleteLocked(key reading.Source, s *series) {
	d := s.device
	delete(m.series, key)
	delete(m.changed, s)
	m.budget.Remove(payload.Owner{Sender: s.sender, Zone: d.zone, Device: d.id})
	m.leaveZoneLocked(s)
	m.cardsChanged = true
	if d.series = slices.DeleteFunc(d.series, func(o *series) bool { return o == s }); len(d.series) == 0 {
		delete(m.devices, d.deviceKey)
		m.rawBytes -= len(d.message.Payload)
	}
	if d.heartbeat == s {
		d.heartbeat = nil
		for _, other := range d.series {
			d.heard(other)
		}
	}
}
