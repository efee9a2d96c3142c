package archive

import (
	"maps"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/position"
)

const (
	// ledgerHourMax limits the entries that wrong timestamps can create. It is in the year 2089.
	ledgerHourMax = 1 << 20
	// ledgerAge is the age from which hours share one entry, so that the ledger does not grow with the history.
	ledgerAge = 100 * dayLength
)

// ledger describes the records that the history has read, by the hour of their timestamp. A rebuild compares it with
// the topics: an hour of which they now hold fewer records has lost some, for whatever reason.
type ledger struct {
	Hours map[uint32]ledgerEntry `json:"hours"`
	// Floor is the hour whose entry also has all earlier ones.
	Floor uint32 `json:"floor"`
	// Unknown is a time in milliseconds before which records may be missing from the counts.
	Unknown int64 `json:"unknown,omitempty"`
	// Legacy has the positions before which a release without a ledger has read. Their readings are counted instead.
	Legacy map[partition]position.Position `json:"legacy,omitempty"`
}

// ledgerEntry describes the records of one hour. Times are in milliseconds.
type ledgerEntry struct {
	Records int64 `json:"n"`
	Oldest  int64 `json:"a"` // of the readings that were stored; math.MaxInt64 if there are none
	Newest  int64 `json:"z"` // of those readings and of the records
}

func (l *ledger) hourOf(r *kgo.Record) uint32 {
	return max(l.Floor, uint32(min(max(0, r.Timestamp.UnixMilli()/hourMs), ledgerHourMax)))
}

func (l *ledger) add(hour uint32, e ledgerEntry) {
	hour = max(hour, l.Floor)
	if sum, ok := l.Hours[hour]; ok {
		e = ledgerEntry{sum.Records + e.Records, min(sum.Oldest, e.Oldest), max(sum.Newest, e.Newest)}
	}
	l.Hours[hour] = e
}

// entryOf returns the entry of one record, without its readings.
func entryOf(r *kgo.Record, now time.Time) ledgerEntry {
	return ledgerEntry{1, math.MaxInt64, min(r.Timestamp.UnixMilli(), now.UnixMilli())}
}

// fold merges the old entries, and returns a copy of the result.
func (l *ledger) fold(now time.Time) ledger {
	l.Floor = max(l.Floor, uint32(max(0, now.Add(-ledgerAge).UnixMilli()/hourMs)))
	for hour, e := range l.Hours {
		if hour < l.Floor {
			delete(l.Hours, hour)
			l.add(hour, e)
		}
	}
	return ledger{maps.Clone(l.Hours), l.Floor, l.Unknown, l.Legacy}
}
