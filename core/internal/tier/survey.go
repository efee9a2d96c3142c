package tier

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

// Gap is a range of offsets whose objects are missing or corrupt.
type Gap struct {
	Start int64 `json:"start" cbor:"1,keyasint"`
	End   int64 `json:"end" cbor:"2,keyasint"` // the offset after it
	// The records arrived between about these times. A time is zero if it is unknown.
	After time.Time `json:"after,omitzero" cbor:"3,keyasint"`
	Until time.Time `json:"until,omitzero" cbor:"4,keyasint"`
	// Cause is the error of the first object.
	Cause string `json:"cause" cbor:"5,keyasint"`
}

// String returns the offsets and their times.
func (g Gap) String() string {
	text := fmt.Sprintf("offsets %d to %d", g.Start, g.End-1)
	switch {
	case g.Until.IsZero():
		return text
	case g.After.IsZero():
		return fmt.Sprintf("%s (arrived before %s)", text, g.Until.UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("%s (arrived from %s to %s)", text, g.After.UTC().Format(time.RFC3339),
		g.Until.UTC().Format(time.RFC3339))
}

// causeOf returns the text of an ErrUnreadable without that prefix, which would call a missing object corrupt.
func causeOf(err error) string { return strings.TrimPrefix(err.Error(), ErrUnreadable.Error()+": ") }

// withGap appends a gap to a sorted list, and merges it with one that it follows directly.
func withGap(list []Gap, g Gap) []Gap {
	last := len(list) - 1
	if last < 0 || list[last].End != g.Start {
		return append(list, g)
	}
	list[last].End, list[last].Until = g.End, g.Until
	return list
}

// listedPerRequest is the number of names that an S3 store returns at a time.
const listedPerRequest = 1000

// objectKey identifies an object of a partition in less memory than its name.
type objectKey struct {
	next int64
	mark ID
}

// survey compares a log with listings of the store. Of the segments, it reads only the suspects.
type survey struct {
	s        *Store
	at       Place
	log      *Log
	open     pages
	suspects []int64 // sorted offsets whose blocks are read too
	// visit is called for each segment, and for each unreadable page. The gap is nil for an intact segment.
	visit func(e Extent, g *Gap)

	sizes    map[ID]map[objectKey]int64 // by life
	arrived  int64                      // of the previous segment
	inGap    bool
	corrupt  []int64 // the confirmed suspects, one for each segment
	requests int
}

func (v *survey) walk(ctx context.Context, list []Extent) error {
	for _, e := range list[after(list, v.log.Start):] {
		var listed []Extent
		var err error
		if e.Depth > 0 {
			v.requests++
			listed, err = v.open(e)
		} else {
			err = v.check(ctx, e)
		}
		switch {
		case errors.Is(err, ErrUnreadable):
			v.visit(e, &Gap{Start: max(e.Base, v.log.Start), End: e.Next, After: timeOf(v.arrived),
				Until: timeOf(e.Arrived), Cause: causeOf(err)})
			v.inGap = true
		case err != nil:
			return err
		case e.Depth > 0:
			if err := v.walk(ctx, listed); err != nil {
				return err
			}
		default:
			v.visit(e, nil)
			v.inGap = false
		}
		v.arrived = e.Arrived
	}
	return nil
}

// check returns ErrUnreadable for a segment that is missing, has another size, or is a suspect and corrupt.
func (v *survey) check(ctx context.Context, e Extent) error {
	sizes, err := v.list(ctx, e.Life)
	if err != nil {
		return err
	}
	size, listed := sizes[objectKey{e.Next, e.Mark}]
	switch {
	case !listed && v.inGap:
		return v.s.errMissing(v.at.object(e))
	case size != e.Bytes+e.TrailerBytes || !listed: // the request rules out a listing that lags
		v.requests++
		if err := v.s.exists(ctx, v.at, e); err != nil {
			return err
		}
	}
	first, _ := slices.BinarySearch(v.suspects, e.Base)
	end, _ := slices.BinarySearch(v.suspects, e.Next)
	for _, offset := range v.suspects[first:end] {
		v.requests += 2
		if _, err := v.s.verifyBlock(ctx, v.at, e, offset); err != nil {
			v.corrupt = append(v.corrupt, offset)
			return err
		}
	}
	return nil
}

// list returns the sizes of the segments in a life's directory.
func (v *survey) list(ctx context.Context, life ID) (map[objectKey]int64, error) {
	if sizes, known := v.sizes[life]; known {
		return sizes, nil
	}
	sizes := map[objectKey]int64{}
	err := v.s.listSegments(ctx, v.at, life, func(e Extent) { sizes[objectKey{e.Next, e.Mark}] = e.Bytes })
	if err != nil {
		return nil, err
	}
	if v.sizes == nil {
		v.sizes = map[ID]map[objectKey]int64{}
	}
	v.sizes[life] = sizes
	v.requests += 1 + len(sizes)/listedPerRequest
	return sizes, nil
}

// listSegments visits what the names in a life's directory say of its segments. Bytes includes the trailer.
func (s *Store) listSegments(ctx context.Context, at Place, life ID, visit func(Extent)) error {
	return s.listSizes(ctx, at.dir(life), func(_ context.Context, name string, size int64) error {
		if e, ours := parseObject(name); ours && strings.HasSuffix(name, segmentSuffix) {
			e.Life, e.Bytes = life, size
			visit(e)
		}
		return nil
	})
}

// verifyBlock reads a segment's index and the block that contains offset.
func (s *Store) verifyBlock(ctx context.Context, at Place, e Extent, offset int64) (block, error) {
	index, err := s.readTrailer(ctx, at, e)
	if err != nil {
		return block{}, err
	}
	b := index.blockAfter(offset)
	data, err := s.readBlock(ctx, at.object(e), b)
	if err == nil {
		recycle(data)
	}
	return b, err
}

// Stranded are records of an earlier life that the partition may lack, after a rescue or the loss of its shard.
type Stranded struct {
	Start int64 `json:"start" cbor:"1,keyasint"`
	End   int64 `json:"end" cbor:"2,keyasint"`
	// At selects the life in a restore.
	At time.Time `json:"at" cbor:"3,keyasint"`

	life ID
}

// stranded reads the heads of a partition's earlier lives. The log, which may be nil, shares their objects up to the
// offset inherited.
func (s *Store) stranded(ctx context.Context, at Place, l *Log, inherited int64) ([]Stranded, error) {
	var found []Stranded
	prefix := fmt.Sprintf("%d-", at.Index)
	err := s.list(ctx, at.heads(), func(ctx context.Context, name string) error {
		if !strings.HasPrefix(path.Base(name), prefix) || !strings.HasSuffix(name, headSuffix) ||
			l != nil && name == at.head(l.Life) {
			return nil
		}
		h, err := s.loadHead(ctx, name)
		switch {
		case errors.Is(err, ErrUnreadable): // a restore cannot use it either
			return nil
		case err != nil || h.Dismissed || l != nil && h.Log.Began > l.Began:
			return err
		}
		start := h.Log.Start
		if h.Shared && l != nil && l.Parent != 0 {
			start = max(start, l.Start, inherited)
		}
		if start < h.Log.End() {
			found = append(found, Stranded{Start: start, End: h.Log.End(), At: timeOf(h.Log.Began), life: h.Log.Life})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}
