package raftlog

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/vfs"
)

// DumpRecord is one record of a log file. Data is an entry's, valid until the next step.
type DumpRecord struct {
	Position int64     `json:"position"`
	Sequence uint64    `json:"sequence"`
	Durable  uint64    `json:"durable"` // the last sequence number that was synced when this record was written
	Kind     string    `json:"kind"`    // entry or state
	Index    uint64    `json:"index,omitempty"`
	Term     uint64    `json:"term"`
	Type     string    `json:"type,omitempty"` // of an entry, as Raft has it
	Appended time.Time `json:"appended,omitzero"`
	First    uint64    `json:"first,omitempty"` // of a state: the log's first and last index, and the last vote
	Last     uint64    `json:"last,omitempty"`
	Vote     string    `json:"vote,omitempty"`
	VoteTerm uint64    `json:"voteTerm,omitempty"`
	Data     []byte    `json:"-"`
}

// ErrNotInUse is returned by Dump for a file that holds no log: a spare one, filled with zeros or with what was there before.
var ErrNotInUse = errors.New("the file is preallocated for later use and contains no log entries")

// Dump shows the records of one file up to its end, which is the first that does not follow from the one before. The file may be in use.
// It returns ErrDamaged if a later record of the file shows that an invalid part had been synced. Whether the file's
// last write is torn or damaged, only the whole log shows (FORMAT.md, recovery).
func Dump(fsys vfs.FS, path string, show func(DumpRecord) error) error {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	w := &window{file: f, size: size}
	head, err := w.at(0, fileHeaderBytes)
	if err != nil {
		return err
	}
	h, ok, err := decodeFileHeader(head)
	if err != nil {
		return err
	}
	if !ok {
		return withoutHeader(w, path)
	}
	sequence, previous := h.firstSeq, h.prevCRC
	for at := int64(fileHeaderBytes); ; {
		r, payload, err := w.liveRecord(at, h.life, sequence)
		if errors.Is(err, errBadRecord) || err == nil && (r.seq != sequence || r.prevCRC != previous) {
			return nil
		}
		if err != nil {
			return err
		}
		d, err := describe(r, payload)
		if err != nil {
			return fmt.Errorf("record at byte %d: %w", at, err)
		}
		d.Position = at
		if err := show(d); err != nil {
			return err
		}
		sequence, previous = sequence+1, r.crc
		at += recordSpace(int64(r.length))
	}
}

// withoutHeader distinguishes a spare file from one whose header is damaged.
func withoutHeader(w *window, path string) error {
	life, _ := parseFileName(filepath.Base(path))
	first, _, err := w.record(fileHeaderBytes, life)
	if errors.Is(err, errBadRecord) {
		return ErrNotInUse
	}
	if err != nil {
		return err
	}
	synced, err := w.syncedAfter(fileHeaderBytes, life, first.seq)
	if err != nil || !synced {
		return cmp.Or(err, ErrNotInUse)
	}
	return fmt.Errorf("%w: the file has synced records, but no valid header", ErrDamaged)
}

// liveRecord is like record, for a file that may be growing. It returns ErrDamaged for a bad record that was synced.
func (w *window) liveRecord(at int64, life, sequence uint64) (recordHeader, []byte, error) {
	r, payload, err := w.record(at, life)
	if !errors.Is(err, errBadRecord) {
		return r, payload, err
	}
	synced, err := w.syncedAfter(at, life, sequence)
	if err != nil || !synced {
		return r, nil, cmp.Or(err, errBadRecord)
	}
	w.buf = w.buf[:0] // the record may have been written since the first read
	r, payload, err = w.record(at, life)
	if errors.Is(err, errBadRecord) {
		err = fmt.Errorf("%w: the record at byte %d was synced to disk, but is invalid", ErrDamaged, at)
	}
	return r, payload, err
}

func describe(r recordHeader, payload []byte) (DumpRecord, error) {
	d := DumpRecord{Sequence: r.seq, Durable: r.durable}
	u64 := func(at int) uint64 { return binary.LittleEndian.Uint64(payload[at:]) }
	switch {
	case r.kind == kindEntry && len(payload) >= entryHeaderBytes:
		extensions := int(binary.LittleEndian.Uint32(payload[24:]))
		if entryHeaderBytes+extensions > len(payload) {
			return d, errBadRecord
		}
		d.Kind, d.Index, d.Term, d.Type = "entry", u64(0), u64(8), raft.LogType(r.raftType).String()
		if at := int64(u64(16)); at != 0 {
			d.Appended = time.Unix(0, at).UTC()
		}
		d.Data = payload[entryHeaderBytes+extensions:]
	case r.kind == kindState && len(payload) >= stateHeaderBytes:
		d.Kind, d.Term, d.VoteTerm, d.First, d.Last, d.Vote = "state", u64(0), u64(8), u64(16), u64(24), string(payload[stateHeaderBytes:])
	default:
		return d, errBadRecord
	}
	return d, nil
}
