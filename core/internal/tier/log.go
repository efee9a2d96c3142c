// Package tier keeps the closed segments of partitions in an object store.
//
// A [Log] is a partition's replicated list of objects, and a [Change] the Raft entry that edits it. The shard's leader
// runs a [Keeper], which uploads, trims and deletes. Any replica reads through a [Reader]. [Find] reads a store without
// a cluster.
//
// A local segment is trimmed only after its object was read back, committed, and listed in the store. An object that
// the store loses afterwards is reported, but cannot be replaced. DESIGN.md has the reasoning, and FORMAT.md the bytes.
package tier

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sort"

	"sluice/core/commitlog"
)

// fanout extents of one depth are folded into a page. A million segments then need about 100 extents in memory, and
// three requests for pages to find one.
const fanout = 32

// ID is a random number that identifies a life or a change. Zero means none.
type ID uint64

func newID() ID {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return ID(binary.BigEndian.Uint64(b[:]) | 1)
}

// Extent is an object: a segment with its index, or a page that lists older extents.
type Extent struct {
	_     struct{} `cbor:",toarray"`
	Depth uint8    `json:"depth"` // 0 for a segment; a page is one deeper than its extents
	Base  int64    `json:"base"`
	Next  int64    `json:"next"`
	Bytes int64    `json:"bytes"` // of the segment, or of all segments below the page
	CRC   uint32   `json:"crc"`   // of the segment

	MaxTimestamp       int64 `json:"maxTimestamp"`
	MaxTimestampOffset int64 `json:"maxTimestampOffset"`
	Arrived            int64 `json:"arrived"` // ms; all records had arrived by then

	// The object ends with the index of the segment, or consists of the page.
	TrailerBytes int64  `json:"trailerBytes"`
	TrailerCRC   uint32 `json:"trailerCrc"`

	// These identify the change that added the object, and are part of its name.
	Life ID     `json:"life"`
	Seq  uint64 `json:"seq"`
	Mark ID     `json:"mark"`
}

// ExtentOf describes a segment that has no object yet.
func ExtentOf(s commitlog.SegmentInfo, arrivedMs int64) Extent {
	return Extent{Base: s.Base, Next: s.Next, Bytes: s.Bytes, CRC: s.CRC, MaxTimestamp: s.MaxTimestamp,
		MaxTimestampOffset: s.MaxTimestampOffset, Arrived: arrivedMs}
}

// trailerAt is the position of the trailer in the object.
func (e Extent) trailerAt() int64 {
	if e.Depth > 0 {
		return 0
	}
	return e.Bytes
}

// Log is the tiered part of a partition. It is immutable, and nil for a partition that has none.
type Log struct {
	_ struct{} `cbor:",toarray"`
	// Life names the directory that this cluster writes to and deletes from. Parent is the life before a conflict.
	Life   ID    `json:"life"`
	Parent ID    `json:"parent,omitempty"`
	Began  int64 `json:"began"` // ms
	// Seq counts the changes. Mark identifies the last one, and Prior the one before it.
	Seq   uint64 `json:"seq"`
	Mark  ID     `json:"mark"`
	Prior ID     `json:"prior"`
	// Start is the partition's log start offset. Floor follows it, and the objects below Floor may be deleted.
	Start int64 `json:"start"`
	Floor int64 `json:"floor"`
	// Expired is the size of the segments below Floor in the first extent, if that is a page.
	Expired int64    `json:"expired,omitempty"`
	Extents []Extent `json:"extents"`
}

// End returns the offset after the last uploaded record that has not expired, or else Start.
func (l *Log) End() int64 {
	switch {
	case l == nil:
		return 0
	case len(l.Extents) == 0:
		return l.Start
	}
	return max(l.Start, l.Extents[len(l.Extents)-1].Next)
}

// Bytes returns the size of the uploaded segments above Floor.
func (l *Log) Bytes() int64 {
	if l == nil {
		return 0
	}
	return bytesOf(l.Extents) - l.Expired
}

func bytesOf(list []Extent) (n int64) {
	for _, e := range list {
		n += e.Bytes
	}
	return n
}

// StartingAt returns the log with another log start offset.
func (l *Log) StartingAt(offset int64) *Log {
	next := *l
	next.Start = offset
	return &next
}

// after returns the index of the first extent that ends after offset, or the length of the list.
func after(list []Extent, offset int64) int {
	return sort.Search(len(list), func(i int) bool { return list[i].Next > offset })
}

// pages returns the extents that a page lists.
type pages func(page Extent) ([]Extent, error)

// errNotTiered is returned for an offset after the last extent.
var errNotTiered = fmt.Errorf("%w: the offset is not in tiered storage", commitlog.ErrMissing)

// segment returns the first segment that ends after offset. If a page cannot be read, it returns that page.
func (l *Log) segment(offset int64, open pages) (Extent, error) {
	for list := l.Extents; ; {
		i := after(list, offset)
		if i == len(list) {
			return Extent{}, errNotTiered
		}
		e := list[i]
		if e.Depth == 0 {
			return e, nil
		}
		var err error
		if list, err = open(e); err != nil {
			return e, err
		}
	}
}

// Op is the kind of a change. The numbers are stored in Raft logs.
type Op uint8

// The kinds of changes.
const (
	OpBegin  Op = 1 // begin the life Life, at the time Number
	OpAppend Op = 2 // add the segments Extents
	OpTrim   Op = 3 // raise the local start to Offset; the log stays as it is
	OpFold   Op = 4 // replace the extents that the page Extents[0] lists
	OpExpire Op = 5 // raise Floor to Offset; Number is the new Expired
	OpRewind Op = 6 // forget the extents that end after Offset, which are still local
	OpClear  Op = 7 // forget all extents, and start at the local start
	OpEnd    Op = 8 // forget a log without extents
	// OpReplace gives segments that are still local the new objects Extents. It requires meta.LevelTierRepair.
	OpReplace Op = 9
)

// Change is the body of a Raft entry. It applies only to the log whose mark is Prior.
type Change struct {
	_           struct{} `cbor:",toarray"`
	Op          Op
	Prior, Mark ID
	Life        ID
	Offset      int64
	Number      int64
	Extents     []Extent
}

// Local is the part of a partition that is on disk.
type Local struct {
	Start int64
	// Stable are the closed segments below the last stable offset.
	Stable []commitlog.SegmentInfo
}

// ErrRejected is returned for a change that does not fit the partition any more.
var ErrRejected = errors.New("the partition has changed since the change to its tiered storage was prepared")

// Apply returns the log after a change. It is deterministic.
func (l *Log) Apply(c Change, local Local) (*Log, error) {
	next := Log{Start: local.Start, Floor: local.Start}
	if l != nil {
		next = *l
	}
	if c.Prior != next.Mark || c.Mark == 0 || l == nil && c.Op != OpBegin || !next.edit(c, local) {
		return l, ErrRejected
	}
	switch c.Op {
	case OpTrim:
		return l, nil
	case OpEnd:
		return nil, nil
	}
	next.Seq, next.Prior, next.Mark = next.Seq+1, next.Mark, c.Mark
	return &next, nil
}

// edit changes a copy of a log, which shares its extents with the original, and reports whether the change is valid.
func (l *Log) edit(c Change, local Local) bool {
	switch c.Op {
	case OpBegin:
		l.Life, l.Parent, l.Began = c.Life, l.Life, c.Number
		return c.Life != 0
	case OpAppend:
		return l.append(c.Extents, local.Stable)
	case OpTrim:
		return slices.ContainsFunc(l.Extents, func(e Extent) bool { return e.Next == c.Offset })
	case OpFold:
		return len(c.Extents) == 1 && l.fold(c.Extents[0], local.Start)
	case OpExpire:
		valid := l.Floor <= c.Offset && c.Offset <= l.Start
		l.Floor, l.Expired, l.Extents = c.Offset, c.Number, slices.Clone(l.Extents[after(l.Extents, c.Offset):])
		return valid
	case OpRewind:
		l.Extents = slices.Clone(l.Extents[:after(l.Extents, c.Offset)])
		return c.Offset >= local.Start
	case OpClear:
		l.Start, l.Floor, l.Expired, l.Extents = local.Start, local.Start, 0, nil
		return true
	case OpEnd:
		return len(l.Extents) == 0
	case OpReplace:
		return l.replace(c.Extents, local.Start)
	}
	return false
}

// replace accepts other objects with the same records.
func (l *Log) replace(list []Extent, localStart int64) bool {
	l.Extents = slices.Clone(l.Extents)
	for _, e := range list {
		i := after(l.Extents, e.Base)
		if i == len(l.Extents) || e.Next <= localStart {
			return false
		}
		old := l.Extents[i]
		if e.Depth != 0 || e.Base != old.Base || e.Next != old.Next || e.Bytes != old.Bytes || e.CRC != old.CRC {
			return false
		}
		l.Extents[i] = e
	}
	return len(list) > 0
}

// append accepts exactly the local segments that follow the last extent.
func (l *Log) append(added []Extent, stable []commitlog.SegmentInfo) bool {
	end := l.End()
	stable = stable[sort.Search(len(stable), func(i int) bool { return stable[i].Next > end }):]
	if len(added) == 0 || len(added) > len(stable) {
		return false
	}
	for i, e := range added {
		s := stable[i]
		if e.Depth != 0 || e.Base != s.Base || e.Next != s.Next || e.Bytes != s.Bytes || e.CRC != s.CRC {
			return false
		}
	}
	l.Extents = slices.Concat(l.Extents, added)
	return true
}

// fold replaces extents by their page. Segments that are still local are never folded, so that OpRewind can drop them.
func (l *Log) fold(page Extent, localStart int64) bool {
	from, to := after(l.Extents, page.Base), after(l.Extents, page.Next)
	if page.Depth == 0 || from >= to || page.Next > localStart {
		return false
	}
	listed := l.Extents[from:to]
	l.Extents = slices.Concat(l.Extents[:from], []Extent{page}, l.Extents[to:])
	return listed[0].Base == page.Base && listed[len(listed)-1].Next == page.Next && bytesOf(listed) == page.Bytes
}

// foldable returns the oldest extents that fill a page, or nil.
func (l *Log) foldable(localStart int64) []Extent {
	list := l.Extents[:after(l.Extents, localStart)]
	for i := 0; i+fanout <= len(list); i++ {
		if list[i].Depth == list[i+fanout-1].Depth { // depths never rise along the list
			return list[i : i+fanout]
		}
	}
	return nil
}

// pageOf describes a page that lists extents.
func pageOf(list []Extent, nowMs int64) Extent {
	last := list[len(list)-1]
	page := Extent{Depth: last.Depth + 1, Base: list[0].Base, Next: last.Next, Bytes: bytesOf(list), MaxTimestamp: -1,
		MaxTimestampOffset: -1, Arrived: last.Arrived}
	for _, e := range list {
		if e.MaxTimestamp > page.MaxTimestamp {
			page.MaxTimestamp, page.MaxTimestampOffset = e.MaxTimestamp, e.MaxTimestampOffset
		}
		if e.Arrived <= nowMs { // otherwise a clock was ahead, and the later extents limit its age
			page.Arrived = max(page.Arrived, e.Arrived)
		}
	}
	return page
}
