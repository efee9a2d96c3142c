package tier

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

// trailerSearchBytes at the end of an object are searched for its trailer. That covers 150,000 aborted transactions.
const trailerSearchBytes = 4 << 20

// Salvage is Read, but passes over records whose object is missing or corrupt. Gaps lists them.
func (l *StoredLog) Salvage(ctx context.Context, offset int64) (committed []byte, next int64, err error) {
	l.salvagedFrom = min(l.salvagedFrom, offset)
	committed, next, err = l.Read(ctx, offset)
	if !errors.Is(err, ErrUnreadable) {
		return committed, next, err
	}
	next = l.segment.Next
	if l.index != nil {
		next = l.index.blockAfter(offset).Next
	}
	l.gaps = withGap(l.gaps, Gap{Start: offset, End: next, After: timeOf(l.before), Until: timeOf(l.segment.Arrived),
		Cause: causeOf(err)})
	return nil, next, nil
}

// Gaps returns what Salvage has passed over. The records before its first call, which an interrupted restore has
// covered, are compared with a listing.
func (l *StoredLog) Gaps(ctx context.Context) ([]Gap, error) {
	var gaps []Gap
	v := survey{s: l.s, at: l.head.Place, log: &l.head.Log, open: l.pages(ctx)}
	v.visit = func(_ Extent, g *Gap) {
		if g != nil && g.Start < l.salvagedFrom {
			g.End = min(g.End, l.salvagedFrom)
			gaps = withGap(gaps, *g)
		}
	}
	if l.Start < l.salvagedFrom {
		if err := v.walk(ctx, l.head.Log.Extents); err != nil {
			return nil, err
		}
	}
	for _, g := range l.gaps {
		gaps = withGap(gaps, g)
	}
	return gaps, nil
}

// pages returns a reader of pages that replaces an unreadable one by a listing of its segments.
func (l *StoredLog) pages(ctx context.Context) pages {
	open := l.s.pages(ctx, l.head.Place)
	return func(page Extent) (list []Extent, err error) {
		if page == l.lostPage {
			return l.relisted, nil
		}
		list, err = open(page)
		if !errors.Is(err, ErrUnreadable) {
			return list, err
		}
		list, err = l.relist(ctx, page)
		if err == nil {
			l.lostPage, l.relisted = page, list
		}
		return list, err
	}
}

// relist finds the segments of a lost page by their names. In one life, all uploads of a segment have the same records,
// so it does not matter which was committed. A range without an object gets an extent whose object is missing.
func (l *StoredLog) relist(ctx context.Context, page Extent) ([]Extent, error) {
	var found, list []Extent
	err := l.s.listSegments(ctx, l.head.Place, page.Life, func(e Extent) {
		if page.Base <= e.Base && e.Next <= page.Next && e.Seq < page.Seq {
			found = append(found, e)
		}
	})
	if err != nil {
		return nil, err
	}
	// The last upload of a segment is the one that succeeded.
	slices.SortFunc(found, func(a, b Extent) int {
		return cmp.Or(cmp.Compare(a.Base, b.Base), cmp.Compare(b.Seq, a.Seq))
	})
	end := page.Base
	missingUntil := func(offset int64) {
		if end < offset {
			list = append(list, Extent{Base: end, Next: offset, Life: page.Life, Arrived: page.Arrived})
		}
	}
	for _, e := range found {
		if e.Base >= end {
			missingUntil(e.Base)
			list, end = append(list, e), e.Next
		}
	}
	missingUntil(page.Next)
	return list, nil
}

// findTrailer reads the index of a segment from relist. Its checksum was in the page, but it has those of the blocks.
func (s *Store) findTrailer(ctx context.Context, at Place, e Extent) (*trailer, error) {
	name, from := at.object(e), max(0, e.Bytes-trailerSearchBytes)
	if e.Bytes == 0 {
		return nil, s.errMissing(name)
	}
	tail, err := s.readUnverified(ctx, name, from, e.Bytes-from)
	if err != nil {
		return nil, err
	}
	errIndex := fmt.Errorf("%w: %s in %s has no valid index", ErrUnreadable, name, s)
	i := bytes.LastIndex(tail, []byte(trailerMagic))
	if i < 0 {
		return nil, errIndex
	}
	e.Bytes, e.TrailerBytes, e.TrailerCRC = from+int64(i), int64(len(tail)-i), crc32.Checksum(tail[i:], castagnoli)
	index, err := s.readTrailer(ctx, at, e)
	if err != nil {
		return nil, err
	}
	previous := block{Next: e.Base}
	for _, b := range index.Blocks {
		if b.Position != previous.Position+previous.Bytes || b.Bytes <= 0 || b.Next <= previous.Next {
			return nil, errIndex
		}
		previous = b
	}
	if previous.Next != e.Next || previous.Position+previous.Bytes != e.Bytes {
		return nil, errIndex
	}
	return index, nil
}
