package history

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	bolt "go.etcd.io/bbolt"
)

// clear prepares a draft: it removes the points from the plan's time on, the series that are left without points, and
// the ledger's count of the records that are read again.
//
// The day that contains the plan's time is reduced to its earlier hours. If its hours do not add up to it, it is kept
// whole, and clear returns the minute at which the next day begins. Otherwise it returns 0.
func (s *store) clear(p *plan) (daysFrom uint32, err error) {
	minute := uint32(p.from / minuteMs)
	day := s.calendar.slot(Day, minute)
	var morning []put
	if p.from > 0 && s.calendar.begin(Day, day) < p.from {
		var ok bool
		if morning, ok, err = s.dayUntil(day, minute/60); err != nil {
			return 0, err
		} else if !ok {
			day, morning = day+1, nil
			daysFrom = uint32(s.calendar.begin(Day, day) / minuteMs)
		}
	}
	for r, slot := range [resolutions]uint32{minute, minute / 60, day} {
		if err := s.truncate(Resolution(r), slot); err != nil {
			return 0, err
		}
	}
	return daysFrom, s.update(func(tx *bolt.Tx) error {
		for i := range morning {
			if err := s.mergeInto(tx.Bucket(bucketPoints[Day]), morning[i:i+1]); err != nil {
				return err
			}
		}
		reread := ledger{}
		for hour, e := range p.ledger {
			reread.entry(hour).Records = -min(e.Records, p.held[hour])
		}
		return errors.Join(
			reread.addTo(tx, s.damage), tx.Bucket(bucketMeta).Delete(keyLegacy), deleteEmptySeries(tx))
	})
}

// dayUntil sums up the hours of a day before a given one, for each series. It reports false if the day's hours have
// expired, or if the time zone's days do not begin on the hour.
func (s *store) dayUntil(day, hour uint32) (puts []put, ok bool, err error) {
	begin, end := s.calendar.begin(Day, day), s.calendar.begin(Day, day+1)
	sums, missing := map[uint32]cell{}, int64(0)
	err = s.view(func(tx *bolt.Tx) error {
		return errors.Join(
			s.eachCell(tx, Day, day, day, nil, func(_, _ uint32, c cell) { missing += c.count }),
			s.eachCell(tx, Hour, uint32(begin/hourMs), uint32((end-1)/hourMs), nil, func(id, slot uint32, c cell) {
				if missing -= c.count; slot < hour {
					sum := sums[id]
					sum.merge(c)
					sums[id] = sum
				}
			}))
	})
	for id, sum := range sums {
		puts = append(puts, put{Day, day / Day.slots(), id, day % Day.slots(), sum})
	}
	slices.SortFunc(puts, func(a, b put) int { return int(int64(a.series) - int64(b.series)) })
	return puts, missing == 0 && begin%hourMs == 0, err
}

// truncate removes the cells from a slot on, cutMax blocks in each transaction.
func (s *store) truncate(r Resolution, from uint32) (err error) {
	for next := blockKey(from/r.slots(), 0); next != nil && err == nil; {
		err = s.update(func(tx *bolt.Tx) error {
			b := tx.Bucket(bucketPoints[r])
			var keys [][]byte
			c := b.Cursor()
			key, _ := c.Seek(next)
			for ; key != nil && len(keys) < cutMax; key, _ = c.Next() {
				keys = append(keys, bytes.Clone(key))
			}
			next = bytes.Clone(key)
			for _, key := range keys {
				keep := uint32(0)
				if binary.BigEndian.Uint32(key) == from/r.slots() {
					keep = from % r.slots()
				}
				if err := s.truncateBlock(b, r, key, keep); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return err
}

// truncateBlock keeps the first cells of a block.
func (s *store) truncateBlock(b *bolt.Bucket, r Resolution, key []byte, keep uint32) error {
	var whole block
	if keep > 0 {
		whole = s.readBlock(r, key, b.Get(key))
		clear(whole[keep:])
	}
	if whole == (block{}) {
		return b.Delete(key)
	}
	return b.Put(key, whole.encode())
}

func deleteEmptySeries(tx *bolt.Tx) error {
	used := map[[4]byte]bool{}
	for _, name := range bucketPoints {
		c := tx.Bucket(name).Cursor()
		for key, _ := c.First(); key != nil; key, _ = c.Next() {
			used[[4]byte(key[4:])] = true
		}
	}
	var empty [][]byte
	b := tx.Bucket(bucketSeries)
	c := b.Cursor()
	for key, _ := c.First(); key != nil; key, _ = c.Next() {
		if !used[[4]byte(key)] {
			empty = append(empty, bytes.Clone(key))
		}
	}
	for _, key := range empty {
		if err := b.Delete(key); err != nil {
			return err
		}
	}
	return nil
}

// eachCell visits the cells in the slots first..last, of the series that wanted accepts, or of all if it is nil.
func (s *store) eachCell(tx *bolt.Tx, r Resolution, first, last uint32, wanted func(id uint32) bool,
	visit func(id, slot uint32, c cell),
) error {
	cursor := tx.Bucket(bucketPoints[r]).Cursor()
	for key, value := cursor.Seek(blockKey(first/r.slots(), 0)); key != nil; key, value = cursor.Next() {
		begin, id := binary.BigEndian.Uint32(key)*r.slots(), binary.BigEndian.Uint32(key[4:])
		if begin > last {
			break
		}
		if wanted != nil && !wanted(id) {
			continue
		}
		for i, c := range s.readBlock(r, key, value) {
			if slot := begin + uint32(i); c.count > 0 && slot >= first && slot <= last {
				visit(id, slot, c)
			}
		}
	}
	return nil
}
