package history

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/twmb/franz-go/pkg/kgo"
	bolt "go.etcd.io/bbolt"

	"sluice/bridge/reading"
	"sluice/core/payload"
)

const (
	hourMs = 60 * minuteMs
	// ledgerHourMax limits the entries that wrong timestamps can create. It is in the year 2089.
	ledgerHourMax = 1 << 20
)

// ledger describes the records that the history has read, by the hour of their timestamp. A rebuild compares it with
// the topics: an hour of which they now hold fewer records has lost some, for whatever reason.
type ledger map[uint32]*ledgerEntry

// ledgerEntry describes the records of one hour. Times are in milliseconds.
type ledgerEntry struct {
	_       struct{} `cbor:",toarray"`
	Records int64
	Oldest  int64 // of the readings that were counted; math.MaxInt64 if there are none
	Newest  int64 // of those readings and of the records
}

func hourOf(r *kgo.Record) uint32 {
	return uint32(min(max(0, r.Timestamp.UnixMilli()/hourMs), ledgerHourMax))
}

func (l ledger) entry(hour uint32) *ledgerEntry {
	if l[hour] == nil {
		l[hour] = &ledgerEntry{Oldest: math.MaxInt64}
	}
	return l[hour]
}

// count adds a record and returns its entry.
func (l ledger) count(r *kgo.Record, now time.Time) *ledgerEntry {
	e := l.entry(hourOf(r))
	e.Records++
	e.Newest = max(e.Newest, min(r.Timestamp.UnixMilli(), now.UnixMilli()))
	return e
}

// cover adds the time of a reading.
func (e *ledgerEntry) cover(timeMs int64) {
	e.Oldest, e.Newest = min(e.Oldest, timeMs), max(e.Newest, timeMs)
}

// addTo adds the entries to those in the file.
func (l ledger) addTo(tx *bolt.Tx, d *damage) error {
	b := tx.Bucket(bucketLedger)
	for hour, e := range l {
		key, sum := binary.BigEndian.AppendUint32(nil, hour), ledgerEntry{Oldest: math.MaxInt64}
		if old := b.Get(key); old != nil && cbor.Unmarshal(old, &sum) != nil {
			sum = lostEntry(hour, d)
		}
		sum.Records, sum.Oldest, sum.Newest = sum.Records+e.Records, min(sum.Oldest, e.Oldest), max(sum.Newest, e.Newest)
		value, err := cbor.Marshal(sum)
		if err == nil {
			err = b.Put(key, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lostEntry replaces a corrupt entry with one that has more records than any topic, so that a rebuild keeps the points
// up to the end of its hour.
func lostEntry(hour uint32, d *damage) ledgerEntry {
	begin := int64(hour) * hourMs
	d.note("the count of the records from the hour of " + time.UnixMilli(begin).UTC().Format(time.RFC3339))
	return ledgerEntry{Records: math.MaxInt64 / 2, Newest: begin + hourMs - 1}
}

// loadLedger reads the ledger, and the positions before which it counts readings instead of records.
func (s *store) loadLedger() (l ledger, legacy map[string]*topicPosition, err error) {
	l = ledger{}
	err = s.view(func(tx *bolt.Tx) error {
		if text := tx.Bucket(bucketMeta).Get(keyLegacy); text != nil && json.Unmarshal(text, &legacy) != nil {
			return errBlock
		}
		return tx.Bucket(bucketLedger).ForEach(func(key, value []byte) error {
			if len(key) != 4 {
				return errBlock
			}
			if hour := binary.BigEndian.Uint32(key); cbor.Unmarshal(value, l.entry(hour)) != nil {
				*l[hour] = lostEntry(hour, s.damage)
			}
			return nil
		})
	})
	return l, legacy, err
}

// createLedger adds the ledger to a file. A release without one gave each reading its record's timestamp, so the
// readings of an hour stand in for the records that it has read. legacyReadings counts them in the same way.
func (s *store) createLedger(tx *bolt.Tx, now time.Time) error {
	if _, err := tx.CreateBucket(bucketLedger); err != nil {
		return err
	}
	all, topics, err := s.loadState(tx)
	if err != nil || len(all) == 0 {
		return err
	}
	zones := map[uint32]bool{}
	for _, one := range all {
		zones[one.ID] = one.Device == ""
	}
	l, first, onlyInDays := ledger{}, uint32(now.UnixMilli()/hourMs), int64(0)
	count := func(hour uint32, readings int64) {
		e := l.entry(hour)
		e.Records += readings
		e.cover(int64(hour) * hourMs)
	}
	isZone := func(id uint32) bool { return zones[id] }
	if err := s.eachCell(tx, Hour, 0, math.MaxUint32, isZone, func(_, hour uint32, c cell) {
		count(hour, c.count)
		first, onlyInDays = min(first, hour), onlyInDays-c.count
	}); err != nil {
		return err
	}
	err = s.eachCell(tx, Day, 0, math.MaxUint32, isZone, func(_, _ uint32, c cell) { onlyInDays += c.count })
	if err != nil {
		return err
	}
	if onlyInDays > 0 {
		count(first, onlyInDays) // their hours have expired
	}
	text, err := json.Marshal(topics)
	if err == nil {
		err = tx.Bucket(bucketMeta).Put(keyLegacy, text)
	}
	if err != nil {
		return err
	}
	return l.addTo(tx, s.damage)
}

// legacyReadings returns how many readings a release without a ledger took from a record: under a city key, a number,
// a "value" field, or the numbers of a SenML pack. The decoder must have no mappings.
func legacyReadings(r *kgo.Record, decoder *reading.Decoder) (n int64) {
	if _, ok := reading.ParseTopic(string(r.Key)); !ok {
		return 0
	}
	var bare *float64
	var object struct{ Value *float64 }
	if json.Unmarshal(r.Value, &bare) == nil && bare != nil ||
		json.Unmarshal(r.Value, &object) == nil && object.Value != nil {
		return 1
	}
	_, result := decoder.Decode(r)
	for _, one := range result.Readings {
		if kind := one.Value.Kind(); result.Format == "senml" && (kind == payload.Number || kind == payload.Integer) {
			n++
		}
	}
	return n
}
