package iceberg

import (
	"cmp"
	"fmt"
	"path"
	"strings"
	"time"
)

// Partition is a number of days or months since 1970, or a Range of those. It is 0 in an unpartitioned table.
type Partition int64

// Range returns the partition of the days or months from first to last, so that sparse rows need few files. Other
// programs see its files as unpartitioned, and select them by their bounds.
//
// The partitions of a table do not overlap. A range is a negative number: order it with Compare.
func Range(first, last Partition) Partition { return first - (last-first)<<32 }

// First returns the partition's first day or month.
func (p Partition) First() Partition { return Partition(int32(p)) }

// Last returns the partition's last day or month.
func (p Partition) Last() Partition { return p.First() + (p.First()-p)>>32 }

// IsRange reports whether the partition has several days or months.
func (p Partition) IsRange() bool { return p != p.First() }

// Compare orders partitions by time.
func (p Partition) Compare(other Partition) int {
	return cmp.Or(cmp.Compare(p.First(), other.First()), cmp.Compare(p.Last(), other.Last()))
}

const daySeconds = 24 * 60 * 60

// Of returns the day or month that holds a time.
func (t Transform) Of(at time.Time) Partition {
	switch year, month, day := at.UTC().Date(); t {
	case Day:
		return Partition(time.Date(year, month, day, 0, 0, 0, 0, time.UTC).Unix() / daySeconds)
	case Month:
		return Partition((year-1970)*12 + int(month) - 1)
	}
	return 0
}

// Start returns the first time of a partition. Its exclusive end is Start(p.Last()+1).
func (t Transform) Start(p Partition) time.Time {
	if t == Month {
		return time.Date(1970, time.January+time.Month(p.First()), 1, 0, 0, 0, 0, time.UTC)
	}
	return time.Unix(int64(p.First())*daySeconds, 0).UTC()
}

const rangeMark = "-to-"

// label is the partition's part of a file name.
func (t Transform) label(p Partition) string {
	switch {
	case p.IsRange():
		return t.label(p.First()) + rangeMark + t.label(p.Last())
	case t == Day:
		return t.Start(p).Format(time.DateOnly)
	case t == Month:
		return t.Start(p).Format("2006-01")
	}
	return "all"
}

// rangeIn returns the range in a file's name. Iceberg's metadata has no field for it.
func rangeIn(name string) (_ Partition, ok bool) {
	label, _, _ := strings.Cut(path.Base(name), "_")
	first, last, ok := strings.Cut(label, rangeMark)
	if !ok {
		return 0, false
	}
	t, layout := Day, time.DateOnly
	if len(first) < len(layout) {
		t, layout = Month, "2006-01"
	}
	from, errFrom := time.Parse(layout, first)
	to, errTo := time.Parse(layout, last)
	return Range(t.Of(from), t.Of(to)), errFrom == nil && errTo == nil && from.Before(to)
}

// rangeSpec is the id of the partition spec of ranges, which has no fields. All other files have the id 0.
const rangeSpec = 1

// specOf returns the partition spec with which other programs read a partition.
func (t Transform) specOf(p Partition) (id int, transform Transform) {
	if p.IsRange() {
		return rangeSpec, Unpartitioned
	}
	return 0, t
}

// checkDisjoint returns ErrGone if another commit has created a partition that overlaps a new one.
func (t Transform) checkDisjoint(list []manifest) error {
	for i := 1; i < len(list); i++ {
		if before, p := list[i-1].Partition, list[i].Partition; before.Last() >= p.First() {
			return fmt.Errorf("partition %s overlaps %s: %w", t.label(before), t.label(p), ErrGone)
		}
	}
	return nil
}
