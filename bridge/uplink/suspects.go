package uplink

import (
	"math"

	"sluice/core/record"
)

// suspectBytesMax limits what Open reads to count possible duplicates, because devices wait for it.
const suspectBytesMax = 32 << 20

// suspect notes that the lane's records from an offset on may have been sent before.
func (j *journal) suspect(from int64) {
	if j.suspectFrom == nil || from < *j.suspectFrom {
		j.suspectFrom = &from
	}
}

// countSuspects counts each possible duplicate once. The buffer's lanes share its offsets, and some of those belong to
// the gateway's internal records. What is beyond the limit or cannot be read counts by its offsets.
func (u *Uplink) countSuspects() {
	from, end := int64(math.MaxInt64), u.main.synced()
	var takes []func(lane string, offset int64) bool
	for _, l := range u.lanes {
		switch first, own := l.journal.suspectFrom, l.filter(); {
		case first == nil:
		case l.aside != nil:
			u.m.possiblyTwice.Add(int(max(0, l.synced()-*first)))
		default:
			from = min(from, *first)
			takes = append(takes, func(lane string, offset int64) bool {
				return offset >= *first && (own == nil || own(lane, offset))
			})
		}
	}
	for range suspectBytesMax / roundBytesMax {
		if from >= end {
			return
		}
		s, err := readSpan(u.main.log, from, end, roundBytesMax)
		n := 0
		for i := 0; i < len(takes) && err == nil; i++ {
			s.takes = takes[i]
			err = s.each(func(int64, string, int64, record.Raw) error { n++; return nil })
		}
		if err != nil {
			break // the lanes report it when they get there
		}
		u.m.possiblyTwice.Add(n)
		from = s.to
	}
	u.m.possiblyTwice.Add(int(max(0, end-from)))
}
