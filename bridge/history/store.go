package history

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	bolt "go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
)

// formatVersion is that of the file. It only goes up.
const formatVersion = 1

var (
	bucketMeta   = []byte("meta")
	bucketSeries = []byte("series")
	bucketTopics = []byte("topics")
	bucketLedger = []byte("ledger")
	bucketPoints = [resolutions][]byte{[]byte("minutes"), []byte("hours"), []byte("days")}

	keyVersion = []byte("version")
	keySaved   = []byte("saved")
	keyLegacy  = []byte("legacy")
)

// ErrNewer is returned for a file that a later release has written.
var ErrNewer = errors.New("the history file was written by a newer release")

const (
	// openTimeout is what another process gets to let go of the file.
	openTimeout = 5 * time.Second
	// cutMax is how many blocks one transaction deletes at most.
	cutMax = 20_000
)

// store is the file: points in blocks, the series that they belong to, and up to where the topics are in them. One transaction changes all of it.
type store struct {
	db       *bolt.DB
	calendar calendar
	damage   *damage
}

func openStore(file string, place *time.Location, d *damage) (*store, error) {
	db, err := bolt.Open(file, 0o600, &bolt.Options{Timeout: openTimeout, FreelistType: bolt.FreelistMapType})
	if errors.Is(err, berrors.ErrTimeout) {
		return nil, fmt.Errorf("another process is already running on this directory (lock %w): "+
			"stop it, or use another directory", err)
	} else if err != nil {
		return nil, err
	}
	s := &store{db, calendar{place}, d}
	if err := s.guard(func() error { return db.Update(s.prepare) }); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return s, nil
}

func (s *store) prepare(tx *bolt.Tx) error {
	for _, name := range append([][]byte{bucketMeta, bucketSeries, bucketTopics}, bucketPoints[:]...) {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return err
		}
	}
	meta := tx.Bucket(bucketMeta)
	switch version := meta.Get(keyVersion); {
	case version == nil:
		if err := meta.Put(keyVersion, []byte(strconv.Itoa(formatVersion))); err != nil {
			return err
		}
	case string(version) != strconv.Itoa(formatVersion):
		return fmt.Errorf("format %q: %w", version, ErrNewer)
	}
	if tx.Bucket(bucketLedger) == nil {
		return s.createLedger(tx, time.Now())
	}
	return nil
}

// guard turns bbolt's panics about damaged pages into errors.
func (s *store) guard(do func() error) (err error) {
	defer func() {
		if damage := recover(); damage != nil {
			err = fmt.Errorf("%w: %v", errBlock, damage)
		}
	}()
	return do()
}

func (s *store) view(do func(*bolt.Tx) error) error {
	return s.guard(func() error { return s.db.View(do) })
}

func (s *store) update(do func(*bolt.Tx) error) error {
	return s.guard(func() error { return s.db.Update(do) })
}

// load reads which series there are, up to where the topics are read, and how often the file was saved.
func (s *store) load() (all []*series, topics map[string]*topicPosition, saved uint64, err error) {
	err = s.view(func(tx *bolt.Tx) (err error) {
		saved = savedIn(tx)
		all, topics, err = s.loadState(tx)
		return err
	})
	return all, topics, saved, err
}

func (s *store) loadState(tx *bolt.Tx) (all []*series, topics map[string]*topicPosition, err error) {
	topics = map[string]*topicPosition{}
	if err := tx.Bucket(bucketTopics).ForEach(func(name, value []byte) error {
		p := &topicPosition{}
		if json.Unmarshal(value, p) != nil {
			return errBlock
		}
		topics[string(name)] = p
		return nil
	}); err != nil {
		return nil, nil, err
	}
	err = tx.Bucket(bucketSeries).ForEach(func(key, value []byte) error {
		if len(key) != 4 {
			return errBlock
		}
		one, err := decodeSeries(binary.BigEndian.Uint32(key), value)
		if err != nil { // the placeholder keeps a new series from getting the id, and with it the points
			one = &series{ID: binary.BigEndian.Uint32(key)}
			s.damage.note(fmt.Sprintf("the name of series %d", one.ID))
		}
		all = append(all, one)
		return nil
	})
	return all, topics, err
}

func savedIn(tx *bolt.Tx) uint64 {
	n, _ := strconv.ParseUint(string(tx.Bucket(bucketMeta).Get(keySaved)), 10, 64) // none is 0
	return n
}

// change is what one save brings.
type change struct {
	number  uint64 // of this save
	series  []*series
	topics  map[string]*topicPosition
	ledger  ledger
	minutes map[uint32]map[uint32]*cell // by series and minute
	oldest  [resolutions]uint32         // minutes; what is older is not kept
}

// put is a cell on its way into a block.
type put struct {
	resolution           Resolution
	block, series, index uint32
	cell                 cell
}

// puts spreads minutes over all resolutions, in the order of the file.
func (s *store) puts(c *change) []put {
	var out []put
	for id, minutes := range c.minutes {
		for minute, sum := range minutes {
			for r := range resolutions {
				if minute >= c.oldest[r] {
					slot := s.calendar.slot(r, minute)
					out = append(out, put{r, slot / r.slots(), id, slot % r.slots(), *sum})
				}
			}
		}
	}
	slices.SortFunc(out, func(a, b put) int {
		return cmp.Or(cmp.Compare(a.resolution, b.resolution), cmp.Compare(a.block, b.block), cmp.Compare(a.series, b.series))
	})
	return out
}

func blockKey(block, series uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(make([]byte, 0, 8), block), series)
}

// save writes a change, whole or not at all.
func (s *store) save(c *change) error {
	puts := s.puts(c)
	return s.guard(func() error {
		return s.db.Update(func(tx *bolt.Tx) error {
			for len(puts) > 0 {
				n := 1
				for n < len(puts) && puts[n].resolution == puts[0].resolution && puts[n].block == puts[0].block && puts[n].series == puts[0].series {
					n++
				}
				if err := s.mergeInto(tx.Bucket(bucketPoints[puts[0].resolution]), puts[:n]); err != nil {
					return err
				}
				puts = puts[n:]
			}
			return s.saveState(tx, c)
		})
	})
}

// mergeInto adds cells to their block.
func (s *store) mergeInto(b *bolt.Bucket, cells []put) error {
	var whole block
	key := blockKey(cells[0].block, cells[0].series)
	if old := b.Get(key); old != nil {
		whole = s.readBlock(cells[0].resolution, key, old)
	}
	for _, c := range cells {
		whole[c.index].merge(c.cell)
	}
	b.FillPercent = 0.9 // keys come in the order of time
	return b.Put(key, whole.encode())
}

func (s *store) saveState(tx *bolt.Tx, c *change) error {
	// bbolt splits nodes only at the commit, so inserting many keys out of order takes quadratic time.
	slices.SortFunc(c.series, func(a, b *series) int { return cmp.Compare(a.ID, b.ID) })
	for _, one := range c.series {
		value, err := one.encode()
		if err != nil {
			return fmt.Errorf("encode a series: %w", err)
		}
		if err := tx.Bucket(bucketSeries).Put(binary.BigEndian.AppendUint32(nil, one.ID), value); err != nil {
			return err
		}
	}
	for name, p := range c.topics {
		value, err := json.Marshal(p)
		if err != nil {
			return fmt.Errorf("encode a position: %w", err)
		}
		if err := tx.Bucket(bucketTopics).Put([]byte(name), value); err != nil {
			return err
		}
	}
	if err := c.ledger.addTo(tx, s.damage); err != nil {
		return err
	}
	return tx.Bucket(bucketMeta).Put(keySaved, strconv.AppendUint(nil, c.number, 10))
}

// cells reads the points of a series that lie in slots from..to, and the number of the last save that they have.
func (s *store) cells(id uint32, r Resolution, from, to uint32) (out map[uint32]cell, saved uint64, err error) {
	out = map[uint32]cell{}
	err = s.guard(func() error {
		return s.db.View(func(tx *bolt.Tx) error {
			saved = savedIn(tx)
			for n := from / r.slots(); n <= to/r.slots(); n++ {
				data := tx.Bucket(bucketPoints[r]).Get(blockKey(n, id))
				if data == nil {
					continue
				}
				for i, c := range s.readBlock(r, blockKey(n, id), data) {
					if slot := n*r.slots() + uint32(i); c.count > 0 && slot >= from && slot <= to {
						out[slot] = c
					}
				}
			}
			return nil
		})
	})
	return out, saved, err
}

// cut deletes blocks that lie wholly before a slot, cutMax at most, and tells whether there may be more.
func (s *store) cut(r Resolution, before uint32) (more bool, err error) {
	limit := before / r.slots()
	err = s.guard(func() error {
		return s.db.Update(func(tx *bolt.Tx) error {
			b := tx.Bucket(bucketPoints[r])
			var old [][]byte
			c := b.Cursor()
			for key, _ := c.First(); key != nil && binary.BigEndian.Uint32(key) < limit && len(old) < cutMax; key, _ = c.Next() {
				old = append(old, bytes.Clone(key))
			}
			for _, key := range old {
				if err := b.Delete(key); err != nil {
					return err
				}
			}
			more = len(old) == cutMax
			return nil
		})
	})
	return more, err
}

// first is the oldest slot with readings.
func (s *store) first(r Resolution) (slot uint32, ok bool) {
	_ = s.guard(func() error {
		return s.db.View(func(tx *bolt.Tx) error {
			c := tx.Bucket(bucketPoints[r]).Cursor()
			key, _ := c.First()
			if len(key) != 8 {
				return nil
			}
			n := binary.BigEndian.Uint32(key)
			slot, ok = (n+1)*r.slots()-1, true
			for key, value := c.First(); len(key) == 8 && binary.BigEndian.Uint32(key) == n && slot > n*r.slots(); key, value = c.Next() {
				if len(value) > 4 { // its first cell follows the checksum
					slot = min(slot, n*r.slots()+uint32(value[4]))
				}
			}
			return nil
		})
	})
	return slot, ok
}

// forget deletes series that have no points any more.
func (s *store) forget(ids []uint32) error {
	return s.guard(func() error {
		return s.db.Update(func(tx *bolt.Tx) error {
			for _, id := range ids {
				if err := tx.Bucket(bucketSeries).Delete(binary.BigEndian.AppendUint32(nil, id)); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// bytes is what the file has in use. Pages that are free are written again before it grows.
func (s *store) bytes() (n int64) {
	_ = s.guard(func() error {
		return s.db.View(func(tx *bolt.Tx) error {
			free := s.db.Stats()
			n = tx.Size() - int64(free.FreePageN+free.PendingPageN)*int64(s.db.Info().PageSize)
			return nil
		})
	})
	return max(0, n)
}

func (s *store) close() error { return s.db.Close() }
