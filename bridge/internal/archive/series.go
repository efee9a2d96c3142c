package archive

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"unique"

	"sluice/bridge/reading"
	"sluice/core/inventory"
	"sluice/core/payload"
)

const (
	minuteMs = 60_000
	hourMs   = 60 * minuteMs
	dayMs    = 24 * hourMs

	// formerMax limits the earlier names of a device that links to its charts may still use.
	formerMax = 8
	// copyMax is about how many series an iteration copies while it holds the lock.
	copyMax = 1000
)

// Series is one measure of one device. Times are in milliseconds.
type Series struct {
	DeviceID, Measure string
	// Zone and Device are the names in the device's last reading. The registry may have newer ones.
	Zone, Device string
	// Latest has no value if all readings were bad.
	Latest
	// From and To enclose the times of the readings that were stored; To is exclusive. Both are 0 if there are none.
	From, To int64
	// Retired is set if the current mappings no longer produce the series.
	Retired bool
}

// series is the compact form of a Series, in 64 bytes.
type series struct {
	measure, unit unique.Handle[string]
	rare          *rarity // nil if it is zero
	value         float64
	time, last    int64
	every         uint32
	from, to      uint32 // minutes since 1970
	kind          payload.Kind
	flags         uint8
}

// rarity is the part of a current value that is mostly zero, and mostly the same for the series of a device. It is
// immutable, so that they can share it.
type rarity struct {
	value payload.Value // text, or an integer that a float64 cannot hold
	lag   int64         // of the value's arrival, behind the last one
	pace  reading.Pace  // without Last, and with the part of Every that the series cannot hold
}

const (
	flagSeparate = 1 << iota
	flagRetired
)

func (s *series) number() payload.Value {
	switch s.kind {
	case payload.Number:
		return payload.Float(s.value)
	case payload.Integer:
		return payload.Int(int64(s.value))
	case payload.Boolean:
		return payload.Bool(s.value == 1)
	}
	return payload.Value{}
}

func (s *series) latest() Latest {
	l := Latest{Value: s.number(), Unit: s.unit.Value(), Time: s.time, Received: s.last}
	if r := s.rare; r != nil {
		l.Value, l.Received, l.Pace = cmp.Or(r.value, l.Value), s.last-r.lag, r.pace
	}
	l.Pace.Last, l.Pace.Every, l.Separate = s.last, l.Pace.Every+int64(s.every), s.flags&flagSeparate != 0
	return l
}

// setLatestLocked also ends a retirement.
func (t *seriesTable) setLatestLocked(s *series, l Latest) {
	if s.unit.Value() != l.Unit {
		s.unit = unique.Make(l.Unit)
	}
	s.value, _ = l.Value.Float()
	s.kind, s.time, s.last, s.every, s.flags = l.Value.Kind(), l.Time, l.Pace.Last, uint32(l.Pace.Every), 0
	if l.Separate {
		s.flags = flagSeparate
	}
	r := rarity{lag: s.last - l.Received, pace: l.Pace}
	if r.pace.Last, r.pace.Every = 0, l.Pace.Every-int64(s.every); s.number() != l.Value {
		r.value = l.Value
	}
	switch {
	case r == rarity{}:
		s.rare = nil
	case s.rare != nil && *s.rare == r:
	case t.rare != nil && *t.rare == r:
		s.rare = t.rare
	default:
		s.rare = new(r)
		t.rare = s.rare
	}
}

// cover extends the range of the stored readings to [from, to), in milliseconds.
func (s *series) cover(from, to int64) {
	if s.to == 0 {
		s.from = math.MaxUint32
	}
	s.from, s.to = min(s.from, uint32(from/minuteMs)), max(s.to, uint32((to-1)/minuteMs+1))
}

type name struct{ Zone, Device string }

type device struct {
	id string
	name
	former []name
	series []series // sorted by measure
}

func (d *device) search(measure string) (int, bool) {
	low, high := 0, len(d.series)
	for low < high { // slices.BinarySearchFunc would copy each element
		if middle := (low + high) / 2; d.series[middle].measure.Value() < measure {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low, low < len(d.series) && d.series[low].measure.Value() == measure
}

// find returns nil if there is no such series. d may be nil.
func (d *device) find(measure string) *series {
	if d != nil {
		if i, found := d.search(measure); found {
			return &d.series[i]
		}
	}
	return nil
}

func (d *device) describe(s *series) Series {
	return Series{
		DeviceID: d.id, Measure: s.measure.Value(), Zone: d.Zone, Device: d.Device, Latest: s.latest(),
		From: int64(s.from) * minuteMs, To: int64(s.to) * minuteMs, Retired: s.flags&flagRetired != 0,
	}
}

// seriesTable has all series of the history. The caller holds mu for the methods whose names end in Locked.
type seriesTable struct {
	limit int

	mu       sync.RWMutex
	devices  []*device // in the order of their first readings; elements are only appended
	byID     map[string]*device
	byName   map[name]*device
	measures map[string]int // the number of series of each
	count    int
	budget   *payload.Budget
	rare     *rarity // the last that was created
	shape    int64   // grows when a series or a name is added or removed
}

func newSeriesTable(limit int) *seriesTable {
	t := &seriesTable{limit: limit}
	t.clearLocked()
	return t
}

func (t *seriesTable) clearLocked() {
	t.devices, t.byID, t.byName, t.measures = nil, map[string]*device{}, map[name]*device{}, map[string]int{}
	t.count, t.budget = 0, payload.NewBudget(t.limit)
}

// idLocked returns the id of a reading's device. Without a registry, it is the one that a registry would compute.
func (t *seriesTable) idLocked(r *payload.Reading) string {
	if r.DeviceID != "" {
		return r.DeviceID
	}
	if d := t.byName[name{r.Zone, r.Device}]; d != nil {
		return d.id
	}
	return inventory.Address{Name: r.Device, Zone: r.Zone}.ID()
}

// admitLocked finds or creates the series of a reading. The result is valid until the next call.
func (t *seriesTable) admitLocked(r *payload.Reading, sender string) (*device, *series, error) {
	id, named := t.idLocked(r), name{r.Zone, r.Device}
	d := t.byID[id]
	s := d.find(r.Measure)
	if s == nil {
		if err := t.budget.Add(payload.Owner{Sender: sender, Zone: r.Zone, Device: r.Device}); err != nil {
			return nil, nil, err
		}
		d, s = t.insertLocked(id, named, r.Measure)
	}
	if d.name != named {
		d.former = slices.DeleteFunc(slices.Clone(d.former), func(n name) bool { return n == named })
		if len(d.former) == formerMax {
			if t.byName[d.former[0]] == d {
				delete(t.byName, d.former[0])
			}
			d.former = d.former[1:]
		}
		d.former, d.name = append(d.former, d.name), named
		t.indexLocked(d)
	}
	return d, s, nil
}

func (t *seriesTable) insertLocked(id string, named name, measure string) (*device, *series) {
	d := t.byID[id]
	if d == nil {
		d = &device{id: id, name: named}
		t.devices, t.byID[id] = append(t.devices, d), d
		t.indexLocked(d)
	}
	if n := len(d.series); n == cap(d.series) { // append would double the few series of most devices
		d.series = append(make([]series, 0, n+1+n/8), d.series...)
	}
	i, _ := d.search(measure)
	d.series = slices.Insert(d.series, i, series{measure: unique.Make(measure), unit: unique.Make("")})
	t.measures[measure]++
	t.count, t.shape = t.count+1, t.shape+1
	return d, &d.series[i]
}

// indexLocked gives a device its names, except those that are the current name of another.
func (t *seriesTable) indexLocked(d *device) {
	if other := t.byName[d.name]; other == nil || other.name != d.name {
		t.byName[d.name] = d
	}
	for _, n := range d.former {
		t.byName[n] = cmp.Or(t.byName[n], d)
	}
	t.shape++
}

// restore adds a stored series, whatever the limits. If it exists, the later current value applies.
func (t *seriesTable) restore(in Series, former ...name) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.byID[in.DeviceID]
	s := d.find(in.Measure)
	if s == nil {
		t.budget.Restore(payload.Owner{Zone: in.Zone, Device: in.Device})
		d, s = t.insertLocked(in.DeviceID, name{in.Zone, in.Device}, in.Measure)
	}
	if in.Pace.Last >= s.last {
		if t.setLatestLocked(s, in.Latest); in.Retired {
			s.flags |= flagRetired
		}
	}
	if in.To > 0 {
		s.cover(in.From, in.To)
	}
	if len(former) > 0 {
		d.former = former
		t.indexLocked(d)
	}
}

// prune removes the series for which remove, which may also modify them, returns true.
func (t *seriesTable) prune(remove func(*device, *series) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	removed := false
	for _, d := range t.devices {
		for i := len(d.series) - 1; i >= 0; i-- {
			if remove(d, &d.series[i]) {
				d.series, removed = slices.Delete(d.series, i, i+1), true
			}
		}
	}
	if !removed {
		return
	}
	all := slices.DeleteFunc(slices.Clone(t.devices), func(d *device) bool { return len(d.series) == 0 })
	t.clearLocked()
	t.devices, t.shape = all, t.shape+1
	for _, d := range all {
		t.byID[d.id], t.count = d, t.count+len(d.series)
		t.indexLocked(d)
		for i := range d.series {
			t.measures[d.series[i].measure.Value()]++
			t.budget.Restore(payload.Owner{Zone: d.Zone, Device: d.Device})
		}
	}
}

// scan yields what collect appends for each device. It holds no lock while it yields.
func scan[T any](t *seriesTable, collect func([]T, *device) []T) iter.Seq[T] {
	return func(yield func(T) bool) {
		t.mu.RLock()
		devices := t.devices
		t.mu.RUnlock()
		for batch := []T(nil); len(devices) > 0; batch = batch[:0] {
			t.mu.RLock()
			for n := 0; len(devices) > 0 && n < copyMax && len(batch) < copyMax; n++ {
				batch, devices = collect(batch, devices[0]), devices[1:]
			}
			t.mu.RUnlock()
			for _, one := range batch {
				if !yield(one) {
					return
				}
			}
		}
	}
}

func appendSeries(all []Series, d *device) []Series {
	for i := range d.series {
		all = append(all, d.describe(&d.series[i]))
	}
	return all
}

func (t *seriesTable) size() (series int, shape int64) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.count, t.shape
}

// Catalog lists the series. It is not a snapshot: a series appears with its first reading.
type Catalog struct{ table *seriesTable }

// Catalog returns the series that the archive has now. Call it again after Loads has changed.
func (a *Archive) Catalog() Catalog {
	a.mu.Lock()
	defer a.mu.Unlock()
	return Catalog{a.mu.intake.series}
}

// AllSeries yields the series device by device, in the order of the devices' first readings.
func (c Catalog) AllSeries() iter.Seq[Series] { return scan(c.table, appendSeries) }

// SeriesOfMeasure yields the series of a measure, in the order of AllSeries.
func (c Catalog) SeriesOfMeasure(measure string) iter.Seq[Series] {
	return scan(c.table, func(all []Series, d *device) []Series {
		if s := d.find(measure); s != nil {
			return append(all, d.describe(s))
		}
		return all
	})
}

// SeriesOfDevice returns the series of a device's own id, sorted by measure.
func (c Catalog) SeriesOfDevice(id string) []Series {
	c.table.mu.RLock()
	defer c.table.mu.RUnlock()
	if d := c.table.byID[id]; d != nil {
		return appendSeries(nil, d)
	}
	return nil
}

// Series returns one series.
func (c Catalog) Series(id, measure string) (Series, bool) {
	c.table.mu.RLock()
	defer c.table.mu.RUnlock()
	d := c.table.byID[id]
	if s := d.find(measure); s != nil {
		return d.describe(s), true
	}
	return Series{}, false
}

// Measures returns the measures of all series, sorted.
func (c Catalog) Measures() []string {
	c.table.mu.RLock()
	defer c.table.mu.RUnlock()
	return slices.SortedFunc(maps.Keys(c.table.measures), strings.Compare)
}

// DeviceID returns the id of the first device whose readings have these names, or else of one whose readings had
// them, or "".
func (c Catalog) DeviceID(zone, device string) string {
	c.table.mu.RLock()
	defer c.table.mu.RUnlock()
	if d := c.table.byName[name{zone, device}]; d != nil {
		return d.id
	}
	return ""
}

// Retire marks the series with these names as one that the current mappings no longer produce, until its next reading.
func (c Catalog) Retire(zone, device, measure string) {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	d := c.table.byName[name{zone, device}]
	if s := d.find(measure); s != nil && d.name == (name{zone, device}) {
		s.flags |= flagRetired
	}
}
