// Package packed keeps the small records of many devices in few allocations, without pointers for the garbage collector
// to follow. Its encodings never leave the memory. Nothing in it is safe for concurrent use.
package packed

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"iter"
	"slices"
)

// pageSlots is the number of records that share an allocation. A change of one's size moves half of them.
const pageSlots = 32

// Slot is the number of a record. Numbers are dense, so they can index a slice, and are reused after Delete.
type Slot uint32

// Table maps keys to values, with about 10 bytes and a tenth of overhead for each. The zero value is empty. The bytes
// that it returns are valid until its next change, and must not be passed to that. Those of a value may be modified.
type Table struct {
	pages []page
	// index is a hash table with linear probing. An element has a slot plus 1 in the bits of a position in the index,
	// and a part of the hash in the others.
	index []uint32
	free  []Slot
	count int
}

// page has the records of consecutive slots: the length of the key, the key and the value. A free slot has no bytes.
type page struct {
	data []byte
	ends [pageSlots]uint32
}

var seed = maphash.MakeSeed()

// Len returns the number of records.
func (t *Table) Len() int { return t.count }

// End returns a slot that follows all those in use.
func (t *Table) End() Slot { return Slot(t.count + len(t.free)) }

func (t *Table) record(s Slot) []byte {
	p, i, begin := &t.pages[s/pageSlots], s%pageSlots, uint32(0)
	if i > 0 {
		begin = p.ends[i-1]
	}
	return p.data[begin:p.ends[i]:p.ends[i]]
}

// Has reports whether a slot is in use.
func (t *Table) Has(s Slot) bool { return s < t.End() && len(t.record(s)) > 0 }

// At returns the record in a slot that is in use.
func (t *Table) At(s Slot) (key, value []byte) {
	record := t.record(s)
	n, size := binary.Uvarint(record)
	return record[size:][:n:n], record[size:][n:]
}

// All yields the slots in use, in their order. The table may be changed meanwhile.
func (t *Table) All() iter.Seq[Slot] {
	return func(yield func(Slot) bool) {
		for s := range t.End() {
			if t.Has(s) && !yield(s) {
				return
			}
		}
	}
}

// Find returns the slot of a key.
func (t *Table) Find(key []byte) (Slot, bool) {
	if t.count == 0 {
		return 0, false
	}
	at, tag, mask := t.hash(key)
	for ; t.index[at] != 0; at = (at + 1) & mask {
		if s := Slot(t.index[at]&mask - 1); t.index[at]&^mask == tag {
			if other, _ := t.At(s); bytes.Equal(key, other) {
				return s, true
			}
		}
	}
	return 0, false
}

// Add adds a key that the table does not have, with an empty value.
func (t *Table) Add(key []byte) Slot {
	if 5*(t.count+1) > 4*len(t.index) {
		t.index = make([]uint32, max(8, 2*len(t.index)))
		for s := range t.All() {
			t.link(s)
		}
	}
	s := Slot(t.count)
	if n := len(t.free); n > 0 {
		s, t.free = t.free[n-1], t.free[:n-1]
	} else if s%pageSlots == 0 {
		t.pages = append(t.pages, page{})
	}
	t.count++
	t.setKey(s, key)
	return s
}

// Rename gives a slot a key that the table does not have, and an empty value.
func (t *Table) Rename(s Slot, key []byte) {
	t.unlink(s)
	t.setKey(s, key)
}

func (t *Table) setKey(s Slot, key []byte) {
	length := binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen32), uint64(len(key)))
	record := t.resize(s, len(length)+len(key))
	copy(record[copy(record, length):], key)
	t.link(s)
}

// Set replaces a value.
func (t *Table) Set(s Slot, value []byte) {
	_, old := t.At(s)
	n := len(t.record(s)) - len(old)
	copy(t.resize(s, n+len(value))[n:], value)
}

// Append extends a value.
func (t *Table) Append(s Slot, more []byte) {
	n := len(t.record(s))
	copy(t.resize(s, n+len(more))[n:], more)
}

// Delete frees a slot.
func (t *Table) Delete(s Slot) {
	if t.count == 1 {
		*t = Table{}
		return
	}
	t.unlink(s)
	t.resize(s, 0)
	t.count, t.free = t.count-1, append(t.free, s)
}

// resize keeps the leading bytes of a record, and returns it.
func (t *Table) resize(s Slot, size int) []byte {
	p, i, was := &t.pages[s/pageSlots], s%pageSlots, len(t.record(s))
	if size != was {
		old, end := p.data, int(p.ends[i])
		n, next := len(old)+size-was, end+size-was
		if n > cap(old) || n < cap(old)*3/4 {
			p.data = append(slices.Grow([]byte(nil), n+n/64), old[:min(end, next)]...)
		}
		p.data = p.data[:n]
		copy(p.data[next:], old[end:])
		for ; i < pageSlots; i++ {
			p.ends[i] += uint32(size - was)
		}
	}
	return t.record(s)
}

func (t *Table) hash(key []byte) (at, tag, mask uint32) {
	h, mask := uint32(maphash.Bytes(seed, key)), uint32(len(t.index)-1)
	return h & mask, h &^ mask, mask
}

func (t *Table) hashOf(s Slot) (at, tag, mask uint32) {
	key, _ := t.At(s)
	return t.hash(key)
}

func (t *Table) link(s Slot) {
	at, tag, mask := t.hashOf(s)
	for t.index[at] != 0 {
		at = (at + 1) & mask
	}
	t.index[at] = tag | uint32(s+1)
}

// unlink fills the hole with the later elements whose search would stop at it.
func (t *Table) unlink(s Slot) {
	hole, _, mask := t.hashOf(s)
	for t.index[hole]&mask != uint32(s+1) {
		hole = (hole + 1) & mask
	}
	for at := (hole + 1) & mask; t.index[at] != 0; at = (at + 1) & mask {
		if home, _, _ := t.hashOf(Slot(t.index[at]&mask - 1)); (at-home)&mask >= (at-hole)&mask {
			t.index[hole], hole = t.index[at], at
		}
	}
	t.index[hole] = 0
}
