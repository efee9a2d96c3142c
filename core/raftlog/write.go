package raftlog

import (
	"fmt"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"
)

// position is where the next record goes.
type position struct {
	segment *segment
	off     int64
	seq     uint64
	prevCRC uint32
}

// group is what one sync makes durable: some records of one file. It becomes visible to readers
// only after the sync.
type group struct {
	s       *Store
	at      position
	durable uint64 // the sequence before this group: all up to it is synced
	opened  bool   // the group is the first of its file
	from    int64
	offsets []int64
	state   state
	head    [recordHeaderBytes]byte // scratch of record
}

// StoreLog stores one entry, see StoreLogs.
func (s *Store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs appends entries and returns when they are synced. They must follow the last entry
// without a gap; an empty log accepts any first index. Their data is kept in memory for a while and
// must not be changed any more.
func (s *Store) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	var space int64
	for _, l := range logs {
		if int64(len(l.Data))+int64(len(l.Extensions)) > MaxEntryBytes {
			return fmt.Errorf("store entry %d of %d bytes: %w", l.Index, len(l.Data), ErrTooLarge)
		}
		space += recordSpace(entryPayloadBytes(l))
	}
	s.write.Lock()
	defer s.write.Unlock()
	g, err := s.begin(space)
	if err != nil {
		return err
	}
	for _, l := range logs {
		if g.state.last != 0 && l.Index != g.state.last+1 {
			return s.abort(fmt.Errorf("store entry %d after %d: entries must be consecutive", l.Index, g.state.last))
		}
		if err := g.entry(l); err != nil {
			return s.abort(err)
		}
	}
	return s.end(g, logs)
}

// stateSpace is what a state takes at the most.
func stateSpace() int64 { return recordSpace(stateHeaderBytes + maxCandidateBytes) }

// change writes a new state. The caller holds write.
func (s *Store) change(fn func(*state)) error {
	g, err := s.begin(stateSpace())
	if err != nil {
		return err
	}
	fn(&g.state)
	if err := g.putState(); err != nil {
		return s.abort(err)
	}
	return s.end(g, nil)
}

// abort ends a write that failed. Nothing is written any more.
func (s *Store) abort(err error) error {
	s.writeSince.Store(0)
	return s.latch(err)
}

// begin starts a group of records that occupy that much space, in the next file if the active one
// has not got it. The caller holds write.
func (s *Store) begin(space int64) (*group, error) {
	s.mu.Lock()
	err, st := s.usableLocked(), s.mu.state
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	s.writeSince.Store(int64(max(time.Since(s.born), 1)))
	g := &group{s: s, at: s.write.pos, durable: s.write.pos.seq - 1, from: s.write.pos.off, state: st}
	if full := g.at.off+space > g.at.segment.size && g.at.off > fileHeaderBytes; full || s.write.fresh {
		err = s.rotate(g, space)
	} else {
		err = s.write.blocks.begin(g.at.segment.file, g.at.off, space)
	}
	if err != nil {
		return nil, s.abort(err)
	}
	return g, nil
}

// rotate lets the group begin a new file. The file counts from the moment its header is synced,
// which happens together with the group: until then recovery takes it for an unused one.
func (s *Store) rotate(g *group, space int64) error {
	next, err := s.takeSpare()
	if err != nil {
		return err
	}
	h := fileHeader{life: next.life, prevLife: g.at.segment.life, firstSeq: g.at.seq, prevCRC: g.at.prevCRC, size: next.made}
	g.at.segment, g.at.off = next, fileHeaderBytes
	g.opened, g.from = true, 0
	if err := s.write.blocks.begin(next.file, 0, space); err != nil {
		return err
	}
	if err := s.write.blocks.add(h.encode()); err != nil {
		return err
	}
	return g.putState()
}

// takeSpare returns the prepared file, or makes one that is not filled: its first writes are slower,
// but they do not wait for the filling.
func (s *Store) takeSpare() (*segment, error) {
	s.mu.Lock()
	spare := s.mu.spare
	s.mu.spare = nil
	size := s.nextSizeLocked()
	var life uint64
	if spare != nil {
		life = spare.life
	} else {
		life = s.newLifeLocked()
	}
	s.mu.newest = life // from here on no spare may have a lower one
	s.mu.Unlock()
	if spare != nil {
		return spare, nil
	}
	return s.createFile(life, size, false)
}

func (g *group) entry(l *raft.Log) error {
	var head [entryHeaderBytes]byte
	putEntryHeader(head[:], l)
	g.offsets = append(g.offsets, g.at.off)
	if g.state.last == 0 {
		g.state.first = l.Index
		g.state.firstLife = g.at.segment.life
	}
	g.state.last = l.Index
	return g.record(kindEntry, byte(l.Type), head[:], l.Extensions, l.Data)
}

func (g *group) putState() error {
	if g.state.last == 0 {
		g.state.firstLife = g.at.segment.life
	}
	return g.record(kindState, 0, g.state.encode())
}

// record gathers one record and writes when enough has been gathered.
func (g *group) record(kind, raftType byte, parts ...[]byte) error {
	length := 0
	for _, p := range parts {
		length += len(p)
	}
	h := recordHeader{
		prevCRC: g.at.prevCRC, length: uint32(length), kind: kind, raftType: raftType,
		life: g.at.segment.life, seq: g.at.seq, durable: g.durable,
	}
	head, w := g.head[:], &g.s.write.blocks
	h.put(head)
	crc := crc32.Checksum(head[4:], castagnoli)
	for _, p := range parts {
		crc = crc32.Update(crc, castagnoli, p)
	}
	putUint32(head, crc)
	space := recordSpace(int64(length))
	g.at.off += space
	g.at.seq++
	g.at.prevCRC = crc
	if err := w.add(head); err != nil {
		return err
	}
	if err := w.add(parts...); err != nil {
		return err
	}
	return w.add(zeroes[:space-recordHeaderBytes-int64(length)])
}

// end syncs the group and shows it to readers.
func (s *Store) end(g *group, logs []*raft.Log) error {
	err := s.write.blocks.end()
	if err == nil {
		if err = g.at.segment.file.Sync(); err != nil {
			err = fmt.Errorf("sync raft log: %w", err)
			s.doubtful.Store(true) // whatever the reason
		}
	}
	took := time.Since(s.born) - time.Duration(s.writeSince.Load())
	s.writeSince.Store(0)
	if err != nil {
		return s.latch(err)
	}
	s.write.pos = g.at
	s.write.fresh = s.write.fresh && !g.opened
	s.publish(g, logs)
	if g.opened {
		for _, unused := range s.forget() {
			s.dispose(unused)
		}
	}
	s.o.Observe(took, g.at.off-g.from)
	return nil
}

func (s *Store) publish(g *group, logs []*raft.Log) {
	seg := g.at.segment
	s.mu.Lock()
	defer s.mu.Unlock()
	if g.opened {
		s.mu.segments = append(s.mu.segments, seg)
	}
	s.mu.cache.expire(time.Now())
	for i, l := range logs {
		seg.add(l.Index, g.offsets[i])
		s.mu.cache.add(l)
	}
	seg.end = g.at.off
	s.mu.state = g.state
	if s.mu.spare == nil && seg.end > seg.size/2 {
		s.wake()
	}
}

// wake asks Run for a spare file.
func (s *Store) wake() {
	select {
	case s.want <- struct{}{}:
	default:
	}
}
