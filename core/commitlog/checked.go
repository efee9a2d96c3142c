package commitlog

import "time"

const (
	// checkedFor is how long one reader's comparison counts for others. The kernel has just used these pages, so it sends the next reader the same ones.
	checkedFor = time.Second
	// checkedBytesMin is the smallest read that shares comparisons. A smaller one costs less than its request.
	checkedBytesMin = 256 << 10
	// checkedMax ranges are remembered for a log.
	checkedMax = 32
)

// checkedRange is whole batches of a segment that a read has found good.
type checkedRange struct {
	s        *segment
	from, to int64
	at       time.Time
}

// wasChecked tells whether other reads have just compared all of a chunk.
func (l *Log) wasChecked(s *segment, c *Chunk) bool {
	if c.length < checkedBytesMin {
		return false
	}
	now, good := time.Now(), c.position
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.mu.checked { // readers go forward, so a range is older than the one that continues it
		if r.s == s && r.from <= good && good < r.to && now.Sub(r.at) < checkedFor {
			good = r.to
		}
	}
	return good >= c.position+c.length
}

// noteChecked remembers a chunk that has been compared.
func (l *Log) noteChecked(s *segment, c *Chunk) {
	if c.length < checkedBytesMin {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.mu.checked) == checkedMax {
		l.mu.checked = append(l.mu.checked[:0], l.mu.checked[1:]...)
	}
	l.mu.checked = append(l.mu.checked, checkedRange{s: s, from: c.position, to: c.position + c.length, at: time.Now()})
}
