package dashboard

import (
	"hash/maphash"
	"iter"
	"math"
	"slices"
	"strings"
)

// wideFrom is the number of series from which a device is not packed. A controller may send each of a thousand measures
// in a message of its own, and each message would unpack them all.
const wideFrom = 32

var idSeed = maphash.MakeSeed()

// area is the devices of one zone, or those without a zone.
type area struct {
	name  string
	words string // the name, folded for the search
	zone  *zone  // nil without numbers
	size  int    // the number of devices
	last  int64  // the last arrival
	tally

	records []string          // by slot, which a device keeps; "" in a free one
	free    []int32           // slots
	index   []int32           // slots plus 1, by the hash of the id, with linear probing
	tags    []uint8           // other bits of those hashes, which spare a probe the records of other devices
	wide    map[int32]*device // by slot; their records have only the id

	surveyed int64 // when its last survey began; a clock that is set back makes silent devices active
	listed   int   // its index in model.areaList
	oldest   int64 // no series has an earlier last arrival
	due      int64 // no series falls silent until then
	changed  bool  // since its last survey began
}

// place is where a device is stored.
type place struct {
	area *area
	slot int32
}

// probe returns the element of the index that has an id, or else the empty one that would have it, and the id's tag.
func (a *area) probe(id string) (i int, tag uint8) {
	hash, mask := maphash.String(idSeed, id), len(a.index)-1
	i, tag = int(hash)&mask, uint8(hash>>56)
	for a.index[i] != 0 && (a.tags[i] != tag || idOf(a.records[a.index[i]-1]) != id) {
		i = (i + 1) & mask
	}
	return i, tag
}

func (a *area) enter(slot int32) {
	i, tag := a.probe(idOf(a.records[slot]))
	a.index[i], a.tags[i] = slot+1, tag
}

// insert adds a record with a new id, and returns its slot.
func (a *area) insert(record string) int32 {
	if a.size++; 4*a.size > 3*len(a.index) {
		n := max(2, 2*len(a.index))
		a.index, a.tags = make([]int32, n), make([]uint8, n)
		for slot, other := range a.records {
			if other != "" {
				a.enter(int32(slot))
			}
		}
	}
	slot := int32(len(a.records))
	if n := len(a.free); n > 0 {
		slot, a.free = a.free[n-1], a.free[:n-1]
		a.records[slot] = record
	} else {
		a.records = append(a.records, record)
	}
	a.enter(slot)
	return slot
}

func (a *area) remove(slot int32) {
	mask := len(a.index) - 1
	i, _ := a.probe(idOf(a.records[slot]))
	a.index[i], a.records[slot], a.free, a.size = 0, "", append(a.free, slot), a.size-1
	delete(a.wide, slot)
	for i = (i + 1) & mask; a.index[i] != 0; i = (i + 1) & mask { // a probe for these would stop at the gap
		moved := a.index[i]
		a.index[i] = 0
		a.enter(moved - 1)
	}
}

// deviceAtLocked returns the device at a place, or nil.
//
// Most devices are unpacked into the same memory, so a device and its series are valid only until another one is looked
// up or created. Their strings, labels, positions and windows stay valid. After a change, call storeLocked before that.
func (m *model) deviceAtLocked(p place) *device {
	switch record := p.area.records[p.slot]; {
	case record == "":
		return nil
	case m.open != nil && m.open.place == p:
	case p.area.wide[p.slot] != nil:
		m.open = p.area.wide[p.slot]
	default:
		m.open = m.codec.unpack(record, m.scratch, p)
	}
	return m.open
}

// deviceLocked is deviceAtLocked by name.
func (m *model) deviceLocked(key deviceKey) *device {
	if m.open != nil && m.open.deviceKey == key {
		return m.open
	}
	if a := m.areas[key.zone]; a != nil {
		if i, _ := a.probe(key.id); a.index[i] != 0 {
			return m.deviceAtLocked(place{a, a.index[i] - 1})
		}
	}
	return nil
}

// devicesInLocked yields the devices of areas. The caller may change and remove devices, and release the lock between
// two of them.
func (m *model) devicesInLocked(areas ...*area) iter.Seq[*device] {
	return func(yield func(*device) bool) {
		for _, a := range slices.Clone(areas) {
			for slot := 0; a != nil && slot < len(a.records); slot++ {
				if d := m.deviceAtLocked(place{a, int32(slot)}); d != nil && !yield(d) {
					return
				}
			}
		}
	}
}

// registeredLocked yields the devices that have one of some sorted ids in the registry. It unpacks no others.
func (m *model) registeredLocked(ids []string) iter.Seq[*device] {
	return func(yield func(*device) bool) {
		for _, a := range slices.Clone(m.areaList) {
			for slot, record := range a.records {
				id := ""
				if d := a.wide[int32(slot)]; d != nil {
					id = d.registryID
				} else if record != "" {
					id = registryIDOf(record)
				}
				if _, found := slices.BinarySearch(ids, id); found && !yield(m.deviceAtLocked(place{a, int32(slot)})) {
					return
				}
			}
		}
	}
}

// devicesInChunks yields all devices, and holds the lock for a thousand at a time. It calls between without the lock,
// and ends if that returns false.
func (m *model) devicesInChunks(between func() bool) iter.Seq[*device] {
	const chunk = 1000
	return func(yield func(*device) bool) {
		m.mu.Lock()
		defer m.mu.Unlock()
		n, more := 0, true
		for d := range m.devicesLocked(nil) {
			if n, more = n+1, yield(d); more && n%chunk == 0 {
				m.mu.Unlock()
				more = between == nil || between()
				m.mu.Lock()
			}
			if !more {
				return
			}
		}
	}
}

// newDeviceLocked creates a device, which the caller must give a series and store.
func (m *model) newDeviceLocked(key deviceKey, sender string) *device {
	a := m.areas[key.zone]
	if a == nil {
		name := strings.Clone(key.zone)
		a = &area{name: name, words: fold(name), listed: len(m.areaList), oldest: math.MaxInt64}
		m.areas[name], m.areaList = a, append(m.areaList, a)
	}
	d := m.scratch
	d.reset(place{a, a.insert(m.codec.packID(key.id))})
	d.id, d.idWords, d.origin = key.id, fold(key.id), m.originLocked(sender)
	m.open, m.devices = d, m.devices+1
	m.selectCards.needed = m.selectCards.needed || d.zone == ""
	return d
}

// storeLocked keeps the changes of a device, which may be nil. It removes a device without series.
func (m *model) storeLocked(d *device) {
	if d == nil {
		return
	}
	m.recountLocked(d, m.now().UnixMilli())
	if d.area.changed = true; len(d.series) == 0 {
		m.deleteDeviceLocked(d)
	} else {
		m.packLocked(d)
	}
}

func (m *model) packLocked(d *device) {
	a := d.area
	if len(d.series) < wideFrom {
		delete(a.wide, d.slot)
		a.records[d.slot] = m.codec.pack(d, a.records[d.slot])
	} else if a.wide[d.slot] == nil {
		if a.wide == nil {
			a.wide = map[int32]*device{}
		}
		if a.wide[d.slot], a.records[d.slot] = d, m.codec.packID(d.id); d == m.scratch {
			m.scratch = &device{}
		}
	}
}

func (m *model) deleteDeviceLocked(d *device) {
	a := d.area
	if a.remove(d.slot); a.size == 0 {
		end := len(m.areaList) - 1
		m.areaList[a.listed], m.areaList[end].listed = m.areaList[end], a.listed
		m.areaList = slices.Delete(m.areaList, end, end+1)
		delete(m.areas, a.name)
	}
	m.open, m.devices, m.rawBytes = nil, m.devices-1, m.rawBytes-len(d.message.Payload)
	if slices.Contains(m.cards, candidate{d.origin, d.place}) {
		m.selectCards = chore{needed: true}
	}
}
