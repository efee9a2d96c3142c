package tier

import "errors"

// Retention limits both tiers together. -1 means no limit.
type Retention struct {
	NowMs, Ms, Bytes int64
	// Pending is the size of the local segments that have no object.
	Pending int64
}

// RetentionStart returns where the log starts without its expired extents. It does not access the store, so it keeps a
// page of which only a part has expired.
func (l *Log) RetentionStart(r Retention) int64 {
	start, _ := l.retentionStart(r, func(Extent) ([]Extent, error) { return nil, errors.ErrUnsupported })
	return start
}

// retentionStart returns a valid offset even with an error.
func (l *Log) retentionStart(r Retention, open pages) (int64, error) {
	if r.Ms < 0 && r.Bytes < 0 {
		return l.Start, nil
	}
	x := expiry{Retention: r, open: open, start: l.Start}
	x.walk(l.Extents, r.Pending)
	return x.start, x.err
}

type expiry struct {
	Retention
	open  pages
	start int64
	err   error
}

// walk passes the expired extents of a list, which later bytes follow, and reports whether it reached the end.
func (x *expiry) walk(list []Extent, later int64) bool {
	later += bytesOf(list)
	for _, e := range list {
		later -= e.Bytes
		switch {
		case e.Next <= x.start:
		case x.Bytes >= 0 && later >= x.Bytes, x.Ms >= 0 && e.Arrived < x.NowMs-x.Ms:
			x.start = e.Next
		case e.Depth > 0:
			var listed []Extent
			if listed, x.err = x.open(e); x.err != nil || !x.walk(listed, later) {
				return false
			}
		case e.Arrived > x.NowMs: // a leader's clock was ahead: it expires with the next extent
		default:
			return false
		}
	}
	return true
}

// expiredBytes returns the size of the segments below offset in the extent that contains offset.
func (l *Log) expiredBytes(offset int64, open pages) (n int64, err error) {
	for list := l.Extents[after(l.Extents, offset):]; len(list) > 0 && list[0].Depth > 0 && list[0].Base < offset; {
		if list, err = open(list[0]); err != nil {
			return n, err
		}
		i := after(list, offset)
		n, list = n+bytesOf(list[:i]), list[i:]
	}
	return n, nil
}
