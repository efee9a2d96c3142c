package sorted

import (
	"cmp"
	"context"
	"iter"
	"math"
	"slices"
	"sync"
)

const (
	// runRows is the size from which a series continues in another run.
	runRows = 2 * pageRowsMax
	// simultaneousRowsMax limits the memory of a run whose device has a frozen clock. Up to it, rows with one time stay
	// in one run.
	simultaneousRowsMax = 16 * runRows
	// A scan divides readAheadBytes among its files, and gives each at most requestBytesMax.
	readAheadBytes  = 32 << 20
	requestBytesMax = 8 << 20
	// requestsMax is the number of remote files that a scan opens at a time.
	requestsMax = 16
)

// source delivers pieces of series in order.
type source interface {
	// next sets the key and the rows of c to the next piece, which is not empty, or returns false.
	next(ctx context.Context, c *cursor) (bool, error)
	// release ends the use of the source and of its rows. It may be repeated.
	release()
}

// cursor is the position of a merge in one source.
type cursor struct {
	source source
	// sequence is the age of the rows. Of two rows with one key and time, that of the lower rank comes first.
	sequence int64
	rank     int

	// Until its source is first asked, a cursor has no rows, and a key that is not above the first one.
	key      Key
	rows     *Run
	from, to int
}

func (c *cursor) time() int64 {
	if c.rows == nil {
		return math.MinInt64
	}
	return c.rows.Times[c.from]
}

func (c *cursor) before(o *cursor) bool {
	if order := c.key.compare(o.key); order != 0 {
		return order < 0
	}
	if t, other := c.time(), o.time(); t != other {
		return t < other
	}
	return c.rank < o.rank
}

// scan is the state of one Query.
type scan struct {
	*Query
	filter
	keysOnly     bool
	requestBytes int64
	reporting    sync.Mutex

	heap []*cursor
	out  Run
	// lastTime and lastSequence are those of the last row of the series in out, if it has had one.
	begun                  bool
	lastTime, lastSequence int64
}

func (s *scan) report(d *Damage) error {
	if s.Damaged == nil {
		return d
	}
	s.reporting.Lock()
	defer s.reporting.Unlock()
	s.Damaged(d)
	return nil
}

// Scan returns the selected rows in the order of measure, device and time. Rows with the same time come in the order
// of their arrival. A long series is split into consecutive runs. The caller may change a run, which is valid until
// the next one.
func (r *Reader) Scan(ctx context.Context, q Query) iter.Seq2[*Run, error] {
	return func(yield func(*Run, error) bool) {
		s := r.newScan(&q)
		defer s.release()
		var err error
		if r.remote && s.devices != nil {
			err = s.openAll(ctx)
		}
		if err == nil {
			err = s.merge(ctx, func(run *Run) bool {
				if q.Filter != nil {
					q.Filter(run)
				}
				return run.Len() == 0 || yield(run, nil)
			})
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

// Keys calls visit for the selected series, in any order and possibly several times. It reads no times, so it may
// include series whose rows are near the selected times, but not within them.
func (r *Reader) Keys(ctx context.Context, q Query, visit func(measure, device string)) error {
	q.Columns = []int{}
	s := r.newScan(&q)
	s.keysOnly = true
	defer s.release()
	for i, c := range s.heap {
		for {
			ok, err := c.source.next(ctx, c)
			if err != nil {
				return err
			} else if !ok {
				c.source.release()
				s.heap[i] = nil
				break
			}
			visit(c.key.Measure, c.key.Device)
		}
	}
	return nil
}

func (r *Reader) newScan(q *Query) *scan {
	s := &scan{Query: q, filter: newFilter(q)}
	for i := range q.Files {
		f := &q.Files[i]
		if e := f.extent(); s.selects(&e) {
			source := &fileSource{opened: opened{Reader: r, file: f}, scan: s}
			s.heap = append(s.heap, &cursor{source: source, sequence: f.Sequence, key: e.first})
		}
	}
	s.requestBytes = min(requestBytesMax, readAheadBytes/int64(max(1, len(s.heap))))
	for i, b := range q.Buffers {
		for _, source := range b.sources(&s.filter) {
			s.heap = append(s.heap, &cursor{source: source, sequence: math.MaxInt64 - int64(len(q.Buffers)-i)})
		}
	}
	slices.SortStableFunc(s.heap, func(a, b *cursor) int {
		if q.Schema.Replace { // the newest row comes first, and those that it replaces are then skipped
			a, b = b, a
		}
		return cmp.Compare(a.sequence, b.sequence)
	})
	for i, c := range s.heap {
		c.rank = i
	}
	return s
}

func (s *scan) release() {
	for _, c := range s.heap {
		if c != nil {
			c.source.release()
		}
	}
}

// openAll gets the first rows of all sources concurrently, so that the latencies of their requests do not add up.
func (s *scan) openAll(ctx context.Context) error {
	var wg sync.WaitGroup
	slots := make(chan struct{}, requestsMax)
	errs := make([]error, len(s.heap))
	for i, c := range s.heap {
		slots <- struct{}{}
		wg.Go(func() {
			var ok bool
			if ok, errs[i] = c.source.next(ctx, c); !ok {
				c.source.release()
				s.heap[i] = nil
			}
			<-slots
		})
	}
	wg.Wait()
	s.heap = slices.DeleteFunc(s.heap, func(c *cursor) bool { return c == nil })
	return cmp.Or(errs...)
}

func (s *scan) merge(ctx context.Context, yield func(*Run) bool) error {
	for i := len(s.heap)/2 - 1; i >= 0; i-- {
		s.down(i)
	}
	var key Key
	for steps := 0; len(s.heap) > 0; steps++ {
		if steps%1024 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		c := s.heap[0]
		if c.rows != nil {
			if c.key != key || s.full(c) {
				if s.out.Len() > 0 && !yield(&s.out) {
					return nil
				}
				s.begun, key = s.begun && c.key == key, c.key
				s.out.Reset(key.Measure, key.Device)
			}
			s.take(c)
		}
		if c.from == c.to {
			if ok, err := c.source.next(ctx, c); err != nil {
				return err
			} else if !ok {
				c.source.release()
				last := len(s.heap) - 1
				s.heap[0], s.heap[last] = s.heap[last], nil
				s.heap = s.heap[:last]
			}
		}
		s.down(0)
	}
	if s.out.Len() > 0 {
		yield(&s.out)
	}
	return nil
}

// full reports whether out ends before the rows of a cursor of the same series.
func (s *scan) full(c *cursor) bool {
	return s.out.Len() >= runRows && c.time() != s.lastTime || s.out.Len() >= simultaneousRowsMax
}

// take moves rows from the first cursor to out, up to the next row of another cursor.
func (s *scan) take(c *cursor) {
	times := c.rows.Times[c.from:c.to]
	if s.Schema.Replace && s.begun && times[0] == s.lastTime && c.sequence < s.lastSequence {
		c.from++
		return
	}
	for _, other := range s.heap[1:min(3, len(s.heap))] {
		if t := other.time(); t <= times[len(times)-1] && other.key == c.key {
			n, _ := slices.BinarySearch(times, t)
			times = times[:max(n, 1)]
		}
	}
	s.out.appendRows(c.rows, c.from, c.from+len(times))
	c.from += len(times)
	s.begun, s.lastTime, s.lastSequence = true, times[len(times)-1], c.sequence
}

// down restores the order of the heap below i. container/heap would call before through an interface.
func (s *scan) down(i int) {
	for h := s.heap; ; {
		child := 2*i + 1
		if child+1 < len(h) && h[child+1].before(h[child]) {
			child++
		}
		if child >= len(h) || !h[child].before(h[i]) {
			return
		}
		h[i], h[child], i = h[child], h[i], child
	}
}
