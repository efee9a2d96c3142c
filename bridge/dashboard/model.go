package dashboard

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
	"unique"

	"sluice/bridge/history"
	"sluice/bridge/internal/access/grant"
	"sluice/bridge/internal/aggregate"
	"sluice/bridge/reading"
	"sluice/bridge/skew"
	"sluice/core/inventory"
	"sluice/core/payload"
)

const (
	// silentFor is how long a series is shown after its last reading, unless its device is registered.
	silentFor = 7 * 24 * time.Hour
	// forgetInterval separates two checks for such series.
	forgetInterval = time.Minute
	// seriesDefault is the default limit on the measures of all devices. One sender may use three quarters: 300,000
	// devices of five measures.
	seriesDefault = 2_000_000
)

// model is the state behind the dashboard. Its mutex is held for one message or one frame, and never during a write to
// a browser.
type model struct {
	now      func() time.Time
	registry *inventory.Registry // may be nil
	scopes   grant.Cache[visible]

	mu       sync.Mutex
	looked   time.Time // when silent series were last forgotten
	created  int64     // numbers devices and zones in the order of their creation
	budget   *payload.Budget
	size     int // the number of series
	devices  map[deviceKey]*device
	all      []*device // the same, in no order
	areas    map[string]*area
	zones    map[string]*zone // those with numbers
	measures int              // of all zones
	total    int64            // readings
	refused  int64
	leftOut  bool // a series has found no room since the start
	rawBytes int  // of the devices' last messages

	// See tally.go.
	tally  tally
	newest int64 // the last arrival
	swept  int   // an index of all
	latest recent

	// These describe what has changed since the last frame.
	changed       recent
	cardsChanged  bool
	layoutChanged bool
	newCharts     int

	charted      []*zoneMeasure // in the order of frames
	selectCharts chore
	summarised   int // an index of charted
	overdrawn    int // members that were summarised beyond the share of a frame
	cards        []*device
	selectCards  chore
}

type deviceKey struct{ zone, id string }

// device groups the series of one device.
type device struct {
	deviceKey
	origin
	area   *area
	name   string // from the device list
	words  string // the id and the name, folded for the search
	series []*series
	// heartbeat is the most regular series, and among those the one with the most messages. Its pace is the device's.
	heartbeat *series
	last      int64 // the last arrival, in milliseconds

	registryID string
	every      int64 // the expected interval from the registry, in milliseconds; 0 if the pace is learnt

	message lastMessage
	clock   skew.Clock

	tally  tally // as it is counted
	index  int32 // in model.all
	cursor int32 // the index of the series that was found last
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
		now: time.Now, budget: payload.NewBudget(seriesDefault), devices: map[deviceKey]*device{},
		areas: map[string]*area{}, zones: map[string]*zone{},
		changed: recent{flag: inChanged}, latest: recent{flag: inLatest},
	}
}

// add takes the readings of a message. It reports whether one of them is the first of its series with the current
// mappings, and why readings were refused.
func (m *model) add(in *message) (first bool, refusal error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	m.forgetLocked(now)
	var offClock []*series // whose new value has a time outside the chart
	var previous *device
	refused := int64(0)
	for i := range in.readings {
		r := &in.readings[i]
		s, err := m.findLocked(reading.SourceOf(r)), error(nil)
		if s == nil && r.DeviceID != "" && m.gone(r.DeviceID, in.Time) {
			continue
		} else if s == nil {
			if s, err = m.seriesLocked(reading.SourceOf(r), in.Sender); err != nil {
				refused, refusal = refused+1, err
				continue
			}
		}
		first = first || !s.is(mapped)
		if s.device != previous {
			if previous != nil {
				m.recountLocked(previous, now.UnixMilli())
			}
			previous = s.device
			m.keepMessageLocked(s.device, in)
			s.device.checkClock(in.readings[i:], in)
		}
		current := m.updateLocked(s, r, in)
		if m.chartLocked(s, r, in, now.UnixMilli()) && current && !r.Historical && !slices.Contains(offClock, s) {
			offClock = append(offClock, s)
		}
	}
	if previous != nil {
		m.recountLocked(previous, now.UnixMilli())
	}
	for _, s := range offClock {
		if s.isNumeric() {
			m.zoneOf(s).add(in.Time, s.number, s.window)
		}
	}
	if !in.again {
		m.total, m.refused = m.total+int64(len(in.readings)), m.refused+refused
	}
	return first, refusal
}

// forgetLocked removes the series that have been silent for too long.
func (m *model) forgetLocked(now time.Time) {
	if now.Sub(m.looked) < forgetInterval {
		return
	}
	m.looked = now
	old := now.Add(-silentFor).UnixMilli()
	m.removeLocked(func(s *series) bool {
		return s.last <= old && m.outdated(s.device.registryID, new(s.latest()), s.device.last, now.UnixMilli())
	})
}

// chartLocked adds a reading to the live chart of its zone. It reports whether the reading's time prevented that.
func (m *model) chartLocked(s *series, r *payload.Reading, in *message, nowMs int64) (offClock bool) {
	z := m.joinZoneLocked(s)
	v, numeric := r.Value.Float()
	if z == nil || !numeric {
		return false
	}
	z.revised = z.revised || in.again
	unit, window := cmp.Or(r.Unit, s.unit()), r.Window
	converted, ok := aggregate.Convert(v, unit, z.unit)
	if converted != v {
		window = nil
	}
	if !ok {
		in.conflict = fmt.Sprintf("%q has the unit %s and is left out of the average of zone %q, whose unit is %s"+
			"; convert the unit with a mapping",
			payload.Abbreviate(r.Measure), unit, payload.Abbreviate(r.Zone), z.unit)
		return false
	}
	if (time.Duration(r.Time-in.Time) * time.Millisecond).Abs() >= clockTolerance {
		return true
	}
	z.add(min(r.Time, nowMs), converted, window)
	return false
}

// addFaults marks the current values of series whose device could not be read. Their age keeps growing.
func (m *model) addFaults(faults []payload.Reading, arrival int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range faults {
		if s := m.findLocked(reading.SourceOf(&faults[i])); s != nil && arrival >= s.received() {
			u := *s.unusual
			u.failed = faults[i].Time
			s.setUnusual(u)
			s.setQuality(faults[i].Quality)
		}
	}
}

// updateLocked applies a reading to its series and device, and reports whether it became the current value.
func (m *model) updateLocked(s *series, r *payload.Reading, in *message) bool {
	d, l, window := s.device, s.latest(), s.window
	if in.Time > s.last {
		s.countMessage()
	}
	s.set(live|mapped, true)
	current := l.Update(r, in.Arrival)
	if current {
		quality := r.Quality
		if window = r.Window; window != nil && r.Time <= s.failed && s.failed <= in.Time {
			quality = payload.QualityBad // the window closed after the device had failed
		}
		s.setQuality(quality)
		s.setSource(source{s.sender, d.message.Topic, r.Labels, cmp.Or(r.Position, s.position)})
	}
	s.setLatest(&l, window)
	d.setName(r.Name)
	m.identifyLocked(d, r.DeviceID)
	d.heard(s)
	if current { // otherwise the latest readings would repeat the old value
		m.changed.add(s)
		m.latest.add(s)
	}
	m.cardsChanged = m.cardsChanged || d.zone == ""
	return current
}

// findLocked returns a series, or nil. Messages repeat the order of their measures, so it usually takes one step.
func (m *model) findLocked(key reading.Source) *series {
	d := m.devices[deviceKey{key.Zone, key.Device}]
	if d == nil {
		return nil
	}
	for range d.series {
		if d.cursor = (d.cursor + 1) % int32(len(d.series)); d.series[d.cursor].measure() == key.Kind {
			return d.series[d.cursor]
		}
	}
	return nil
}

// seriesLocked finds or creates a series.
func (m *model) seriesLocked(key reading.Source, sender string) (*series, error) {
	if s := m.findLocked(key); s != nil {
		return s, nil
	}
	name := deviceKey{key.Zone, key.Device}
	d := m.devices[name]
	if d != nil { // the budget keeps the strings that it is given
		if name = d.deviceKey; sender == d.sender {
			sender = d.sender
		}
	}
	if err := m.budget.Add(payload.Owner{Sender: sender, Zone: name.zone, Device: name.id}); err != nil {
		m.leftOut = m.leftOut || !errors.Is(err, payload.ErrTooManyMeasures)
		return nil, err
	}
	if d == nil {
		d = m.newDeviceLocked(name, sender)
	}
	names := unique.Make(seriesNames{measure: key.Kind, words: fold(key.Kind)})
	s := &series{device: d, names: names, unusual: usual, flags: fresh}
	s.setSource(source{sender: sender})
	m.size, d.series = m.size+1, append(d.series, s)
	return s, nil
}

func (m *model) newDeviceLocked(key deviceKey, sender string) *device {
	a := m.areas[key.zone]
	if a == nil {
		a = &area{name: key.zone, words: fold(key.zone)}
		m.areas[key.zone] = a
	}
	d := &device{deviceKey: deviceKey{a.name, key.id}, origin: m.originLocked(sender), area: a}
	d.words, d.index, a.size = fold(d.id), int32(len(m.all)), a.size+1
	m.devices[d.deviceKey], m.all = d, append(m.all, d)
	m.selectCards.needed = m.selectCards.needed || d.zone == ""
	return d
}

func (d *device) setName(name string) {
	if name != d.name {
		d.name, d.words = name, fold(d.id+" "+name)
	}
}

func (d *device) heard(s *series) {
	d.last = max(d.last, s.last)
	if b := d.heartbeat; b == nil || cmp.Or(cmp.Compare(s.regularity(), b.regularity()),
		cmp.Compare(s.messages, b.messages), cmp.Compare(s.last, b.last)) > 0 {
		d.heartbeat = s
	}
}

// removeLocked goes backwards, because a removal changes only the later parts of the lists.
func (m *model) removeLocked(remove func(*series) bool) {
	for _, d := range slices.Backward(m.all) {
		for _, s := range slices.Backward(d.series) {
			if remove(s) {
				m.deleteLocked(s)
			}
		}
	}
}

func (m *model) deleteLocked(s *series) {
	d := s.device
	s.set(removed, true)
	m.budget.Remove(payload.Owner{Sender: s.sender, Zone: d.zone, Device: d.id})
	m.leaveZoneLocked(s)
	m.size, m.cardsChanged = m.size-1, true
	if d.series = slices.DeleteFunc(d.series, func(o *series) bool { return o == s }); d.heartbeat == s {
		d.heartbeat = nil
		for _, other := range d.series {
			d.heard(other)
		}
	}
	if m.recountLocked(d, m.now().UnixMilli()); len(d.series) == 0 {
		m.deleteDeviceLocked(d)
	}
}

func (m *model) deleteDeviceLocked(d *device) {
	end := len(m.all) - 1
	m.all[d.index], m.all[end].index = m.all[end], d.index
	m.all = slices.Delete(m.all, end, end+1)
	delete(m.devices, d.deviceKey)
	if d.area.size--; d.area.size == 0 {
		delete(m.areas, d.zone)
	}
	m.rawBytes -= len(d.message.Payload)
	if slices.Contains(m.cards, d) {
		m.selectCards = chore{needed: true}
	}
}
