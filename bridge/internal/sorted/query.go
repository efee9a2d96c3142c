package sorted

import (
	"math"
	"slices"
)

// Query selects rows of files and buffers.
type Query struct {
	Schema *Schema
	Files  []File
	// Buffers are newer than all files, and each is newer than those before it.
	Buffers []Snapshot

	// Measures and Devices select series, in any order. nil selects all.
	Measures, Devices []string
	// From and To select the times in [From, To). If both are 0, all times are selected.
	From, To int64
	// Columns are the indexes of the value columns to read; the others are null. nil selects all.
	Columns []int
	// Once keeps the indexes that the scan reads out of the cache.
	Once bool
	// Filter, if it is set, may remove rows from each run before Scan yields it. An empty run is skipped.
	Filter func(*Run)

	// Damaged, if it is set, is called for damage, and the scan continues with the rows that are intact. Otherwise the
	// scan ends with the *Damage as its error.
	Damaged func(*Damage)
}

// filter is the selection of a Query, prepared for searching.
type filter struct {
	measures, devices []string // sorted
	from, to          int64    // inclusive
	columns           uint32
}

func newFilter(q *Query) filter {
	f := filter{measures: sortedSet(q.Measures), devices: sortedSet(q.Devices), from: q.From, to: q.To - 1}
	if q.From == 0 && q.To == 0 {
		f.from, f.to = math.MinInt64, math.MaxInt64
	} else if q.To <= q.From {
		f.measures = []string{}
	}
	if q.Columns == nil {
		f.columns = math.MaxUint32
	}
	for _, col := range q.Columns {
		f.columns |= 1 << col
	}
	return f
}

func sortedSet(s []string) []string {
	s = slices.Clone(s) // keeps nil and empty apart
	slices.Sort(s)
	return slices.Compact(s)
}

// next returns the smallest selected key that is not below k. It first looks at the index near of the devices and just
// after it, and sets that to the key's.
func (f *filter) next(k Key, near *int) (Key, bool) {
	if f.devices != nil && len(f.devices) == 0 {
		return k, false
	}
	for {
		if f.measures != nil {
			i, found := slices.BinarySearch(f.measures, k.Measure)
			if i == len(f.measures) {
				return k, false
			} else if !found {
				k = Key{Measure: f.measures[i]}
			}
		}
		if f.devices == nil {
			return k, true
		}
		*near = f.search(k.Device, *near)
		if *near < len(f.devices) {
			return Key{k.Measure, f.devices[*near]}, true
		}
		k = Key{Measure: k.Measure + "\x00"}
	}
}

// search returns the index of the first selected device that is not below one.
func (f *filter) search(device string, near int) int {
	if near < len(f.devices) && f.devices[near] == device {
		return near
	}
	if near+1 < len(f.devices) && f.devices[near] < device && device <= f.devices[near+1] {
		return near + 1
	}
	i, _ := slices.BinarySearch(f.devices, device)
	return i
}

func (f *filter) overlaps(minTime, maxTime int64) bool { return minTime <= f.to && maxTime >= f.from }

// selects reports whether e may contain selected rows.
func (f *filter) selects(e *extent) bool {
	if !f.overlaps(e.minTime, e.maxTime) {
		return false
	}
	k, ok := f.next(e.first, new(int))
	return ok && k.compare(e.last) <= 0
}

// From this number of series on, reading a whole row group is cheaper than reading their pages. Short series have more
// columns and smaller pages.
const fewLongSeries, fewShortSeries = 6, 3

// few reports whether fewer series of e are selected.
func (f *filter) few(e *extent, schema *Schema) bool {
	fewSeries := fewLongSeries
	if schema.ShortSeries {
		fewSeries = fewShortSeries
	}
	if f.devices == nil {
		return false
	}
	if e.first.Measure != e.last.Measure {
		return len(f.devices) < fewSeries
	}
	from, _ := slices.BinarySearch(f.devices, e.first.Device)
	return from+fewSeries > len(f.devices) || f.devices[from+fewSeries-1] > e.last.Device
}

// within returns the range of the selected times among sorted ones.
func (f *filter) within(times []int64) (from, to int) {
	to = len(times)
	if times[0] < f.from {
		from, _ = slices.BinarySearch(times, f.from)
	}
	if times[to-1] > f.to {
		to, _ = slices.BinarySearch(times, f.to+1)
	}
	return from, to
}
