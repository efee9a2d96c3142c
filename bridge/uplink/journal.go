package uplink

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/fxamacker/cbor/v2"

	"sluice/core/vfs"
)

// The journal is one file of frames, each appended with one write and synced before the next:
//
//	 0        4        8                   8+length
//	+--------+--------+-------------------+
//	| length | CRC32C | CBOR of entries   |   integers little endian
//	+--------+--------+-------------------+
//
// The first frame holds the whole state (entry.State). See FORMAT.md.
const (
	journalFile     = "journal"
	journalVersion  = 2 // written once the gateway's formats are final; until then 1
	frameHeader     = 8
	frameBytesMax   = 16 << 20 // a plan is some hundred bytes per batch; more is damage
	journalBytesMax = 4 << 20  // rewritten as one state when it has grown beyond
	// journalSpareBytes of the disk belong to the journal beyond its end. On a full disk they take the plans of some hundred megabytes of records: when those are in
	// the core, the buffer gives its space back.
	journalSpareBytes = 256 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// target is one partition of one topic of the cluster.
type target struct {
	Topic     string `cbor:"1,keyasint"`
	Partition int32  `cbor:"2,keyasint"`
}

func (t target) String() string { return fmt.Sprintf("%s-%d", t.Topic, t.Partition) }

// batchPlan says all that a batch needs to be built again: which records of the round, for whom, under which numbers.
type batchPlan struct {
	Target     target  `cbor:"1,keyasint"`
	ProducerID int64   `cbor:"2,keyasint"`
	Epoch      int16   `cbor:"3,keyasint"`
	Sequence   int32   `cbor:"4,keyasint"` // of the first record
	First      int32   `cbor:"5,keyasint"` // index among the round's records for Source
	Count      int32   `cbor:"6,keyasint"`
	CRC        uint32  `cbor:"7,keyasint"`           // CRC32C of the records as they are sent, before compression
	Source     *target `cbor:"8,keyasint,omitempty"` // a dead letter: the partition that refused it
	Reason     string  `cbor:"9,keyasint,omitempty"` // a dead letter: why
	// Order grows with every batch that is given a sequence, over all rounds: batches of a partition are sent in it. Their order in the rounds
	// can differ, for dead letters and halves come late into old rounds.
	Order  uint64 `cbor:"10,keyasint,omitempty"`
	NoTime bool   `cbor:"11,keyasint,omitempty"` // a dead letter that was refused for its timestamp: it has none
	// Own says that the numbers were given out by the run that took their producer id from the cluster: they name these records in every copy of
	// the disk. Earlier releases went on with an id after a restart, so that two copies of a disk could give one number to different records.
	Own bool `cbor:"12,keyasint,omitempty"`
	// Aside says that the records were not sent: they were put aside, in the log of a partition that takes nothing.
	Aside bool `cbor:"13,keyasint,omitempty"`
	// Latest, in ms, is set when the topic has refused a time that is too far ahead: records with a later one go without, and a header keeps it.
	Latest int64 `cbor:"14,keyasint,omitempty"`
}

// roundPlan is journaled and synced before any of its batches is sent. A later plan with the same id replaces it.
type roundPlan struct {
	ID         uint64           `cbor:"1,keyasint"`
	From       int64            `cbor:"2,keyasint"` // buffer offsets
	To         int64            `cbor:"3,keyasint"`
	Partitions map[string]int32 `cbor:"4,keyasint"` // how many each topic had; -1: it cannot exist, all is dead letter
	Batches    []batchPlan      `cbor:"5,keyasint"`
	Clock      []byte           `cbor:"6,keyasint,omitempty"` // how the gateway's own times are corrected: Clock.Corrections
	Partition  *int32           `cbor:"7,keyasint,omitempty"` // where all of it goes, whatever the keys say: it was planned before it was put aside
}

// partitionState is what survives of a partition between rounds.
type partitionState struct {
	Target     target   `cbor:"1,keyasint"`
	TopicID    [16]byte `cbor:"2,keyasint"`
	ProducerID int64    `cbor:"3,keyasint"`
	Epoch      int16    `cbor:"4,keyasint"`
	Sequence   int32    `cbor:"5,keyasint"` // next to be given out, after all batches up to Order
	Acked      int64    `cbor:"6,keyasint"` // offset in the core below which nothing of an open round lies
	Order      uint64   `cbor:"7,keyasint,omitempty"`
	End        int64    `cbor:"8,keyasint,omitempty"` // the log in the core was at least so long when Done was answered
	Done       uint64   `cbor:"9,keyasint,omitempty"` // all batches up to this order are in the core, those of open rounds too
}

// confirmation ends all rounds up to and including Round, and says of each partition that has gone on how far it is.
type confirmation struct {
	Round      uint64           `cbor:"1,keyasint"`
	Offset     int64            `cbor:"2,keyasint"` // of the buffer: everything below is in the core
	Partitions []partitionState `cbor:"3,keyasint"`
	First      *firstBatch      `cbor:"4,keyasint,omitempty"` // when it has changed
	Left       []interval       `cbor:"5,keyasint,omitempty"` // of a lane that sends the newest first: what is not planned yet
	Seen       int64            `cbor:"6,keyasint,omitempty"` // up to here
}

// firstBatch tells a buffer from one that was put in its place: the batch that it began with when this was written.
type firstBatch struct {
	Offset int64  `cbor:"1,keyasint"`
	CRC    uint32 `cbor:"2,keyasint"`
}

// journalState is the whole, as the first frame of a journal has it.
type journalState struct {
	Version    int              `cbor:"1,keyasint"`
	MachineID  string           `cbor:"2,keyasint"`
	ProducerID int64            `cbor:"3,keyasint"` // for partitions that have none yet; -1 = none taken
	Offset     int64            `cbor:"4,keyasint"` // confirmed
	Round      uint64           `cbor:"5,keyasint"` // the last id given out
	Partitions []partitionState `cbor:"6,keyasint"`
	Rounds     []roundPlan      `cbor:"7,keyasint"`
	Started    bool             `cbor:"8,keyasint"` // Offset is meaningful
	First      *firstBatch      `cbor:"9,keyasint,omitempty"`
	DiskID     string           `cbor:"10,keyasint,omitempty"`
	Left       []interval       `cbor:"12,keyasint,omitempty"`
	Seen       int64            `cbor:"13,keyasint,omitempty"`
	Birth      int64            `cbor:"11,keyasint,omitempty"` // of a lane: its records lie from here on
}

// entry is one thing noted: exactly one field is set.
type entry struct {
	State        *journalState `cbor:"1,keyasint,omitempty"`
	Round        *roundPlan    `cbor:"2,keyasint,omitempty"`
	Confirmation *confirmation `cbor:"3,keyasint,omitempty"`
}

// journal appends entries and keeps the state they amount to. After a failed write or sync it refuses everything.
type journal struct {
	suspectFrom *int64 // see suspect; it is not stored

	fs     vfs.FS
	dir    string
	f      vfs.File // nil while there is none
	end    int64
	noted  []byte // entries that go out with the next frame
	state  journalState
	stale  bool // the disk was full: the file lacks what has changed since it was read, and the next commit writes all
	failed error
}

// errDamaged is returned for a journal in which the disk has forgotten something.
var errDamaged = errors.New("damaged")

// damagedSuffix is put behind the name of such a journal.
const damagedSuffix = ".damaged"

func openJournal(fsys vfs.FS, dir string) (*journal, error) {
	if err := fsys.MkdirAll(dir); err != nil {
		return nil, err
	}
	j := &journal{fs: fsys, dir: dir, state: journalState{Version: 1, ProducerID: -1}}
	data, err := vfs.ReadFile(fsys, j.path())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err == nil {
		err = j.replay(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return j, j.begin() // a torn tail is gone for good, and the file is known to be writable
}

// begin writes the state as a new file. On a full disk the old one stays for the time being: what it says can be forwarded, and that makes room.
func (j *journal) begin() error {
	err := j.replace(j.whole())
	if errors.Is(err, syscall.ENOSPC) {
		j.stale = true
		return nil
	}
	return err
}

// raise gives the journal the newest version, so that an earlier release does not go on with what it cannot read.
func (j *journal) raise() error {
	if j.state.Version == journalVersion {
		return nil
	}
	j.state.Version = journalVersion
	return j.rewrite()
}

func (j *journal) path() string { return filepath.Join(j.dir, journalFile) }

// replay applies every whole frame.
func (j *journal) replay(data []byte) error {
	return eachEntry(data, j.path(), func(_ int, e entry) error { return j.state.apply(e) })
}

// eachEntry calls fn for the entries of every whole frame. Only the last one can have been cut by a power cut, and then it was never acted upon. The
// first never is: the file got its name when that was on disk.
func eachEntry(data []byte, name string, fn func(frame int, e entry) error) error {
	for offset := 0; offset < len(data) || offset == 0; {
		body, torn := frameAt(data[offset:])
		if body == nil && torn && offset > 0 {
			return nil
		}
		if body == nil {
			return fmt.Errorf("%s: %w at byte %d, before the end of the file", name, errDamaged, offset)
		}
		frame := offset
		offset += frameHeader + len(body)
		for len(body) > 0 {
			var e entry
			rest, err := cbor.UnmarshalFirst(body, &e)
			if err == nil {
				err = fn(frame, e)
			}
			if err != nil {
				return fmt.Errorf("%s: invalid journal entry that ends at byte %d: %w", name, offset, err)
			}
			body = rest
		}
	}
	return nil
}

// frameAt returns the body of the frame that data begins with; nil when it is not whole. torn tells that a cut can have done this: the frame is the
// file's last, or of its first page nothing reached the disk.
func frameAt(data []byte) (body []byte, torn bool) {
	if len(data) < frameHeader {
		return nil, true
	}
	length, sum := binary.LittleEndian.Uint32(data), binary.LittleEndian.Uint32(data[4:])
	data = data[frameHeader:]
	if length == 0 || length > frameBytesMax {
		return nil, length == 0 && sum == 0
	}
	if int(length) > len(data) {
		return nil, true
	}
	if crc32.Checksum(data[:length], castagnoli) != sum {
		return nil, int(length) == len(data)
	}
	return data[:length], false
}

// apply adds an entry to the state.
func (s *journalState) apply(e entry) error {
	switch {
	case e.State != nil:
		if e.State.Version > journalVersion {
			return fmt.Errorf("the uplink journal was written by a newer release (version %d; this release supports %d)",
				e.State.Version,
				journalVersion)
		}
		*s = *e.State
	case e.Round != nil:
		s.Round = max(s.Round, e.Round.ID)
		if i := slices.IndexFunc(s.Rounds, func(r roundPlan) bool { return r.ID == e.Round.ID }); i >= 0 {
			s.Rounds[i] = *e.Round
		} else {
			s.Rounds = append(s.Rounds, *e.Round)
		}
	case e.Confirmation != nil:
		c := e.Confirmation
		s.Offset, s.Started, s.Left, s.Seen = c.Offset, true, c.Left, c.Seen
		s.Rounds = slices.DeleteFunc(s.Rounds, func(r roundPlan) bool { return r.ID <= c.Round })
		for _, p := range c.Partitions {
			s.set(p)
		}
		if c.First != nil {
			s.First = c.First
		}
	default:
		return errors.New("empty entry")
	}
	return nil
}

func (s *journalState) set(p partitionState) {
	if i := slices.IndexFunc(s.Partitions, func(q partitionState) bool { return q.Target == p.Target }); i >= 0 {
		s.Partitions[i] = p
	} else {
		s.Partitions = append(s.Partitions, p)
	}
}

// note takes entries that need not be on disk yet: they go with the next commit.
func (j *journal) note(entries ...entry) error {
	if j.failed != nil {
		return j.failed
	}
	for _, e := range entries {
		if err := j.state.apply(e); err != nil {
			panic("BUG: " + err.Error())
		}
		j.noted = append(j.noted, encode(e)...)
	}
	return nil
}

// commit returns when entries, and what was noted before, are on disk: one frame, one write, one sync.
func (j *journal) commit(entries ...entry) error {
	if err := j.note(entries...); err != nil || len(j.noted) == 0 {
		return err
	}
	frame := appendFrame(nil, j.noted)
	if j.stale || j.end+int64(len(frame)) > journalBytesMax {
		return j.rewrite()
	}
	return j.append(frame)
}

func (j *journal) append(frame []byte) error {
	if _, err := j.f.WriteAt(frame, j.end); err != nil {
		return j.fail("write", err)
	}
	if err := j.f.Sync(); err != nil {
		return j.fail("sync", err)
	}
	j.end += int64(len(frame))
	j.noted, j.stale = nil, false
	return nil
}

func (j *journal) fail(what string, err error) error {
	j.failed = fmt.Errorf("%s uplink journal %s: %w", what, j.path(), err)
	return j.failed
}

// whole is the state as a frame.
func (j *journal) whole() []byte { return appendFrame(nil, encode(entry{State: &j.state})) }

// rewrite replaces the file by one frame with the whole state, synced. A full disk may have no room for a second file: then the frame goes behind the others.
func (j *journal) rewrite() error {
	frame := j.whole()
	err := j.replace(frame)
	if !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	if resumeErr := j.resume(); errors.Is(resumeErr, fs.ErrNotExist) {
		return j.fail("rewrite", err)
	} else if resumeErr != nil {
		return j.fail("resume", resumeErr)
	}
	return j.append(frame)
}

// replace puts a file with this frame in the place of the old one.
func (j *journal) replace(frame []byte) error {
	if len(frame) > frameHeader+frameBytesMax {
		return j.fail("rewrite", fmt.Errorf("the uplink's delivery state is %d bytes, "+
			"which exceeds the size limit of a single journal entry", len(frame)))
	}
	if err := j.close(); err != nil {
		return j.fail("close", err)
	}
	if err := vfs.WriteFile(j.fs, j.path(), frame); errors.Is(err, syscall.ENOSPC) {
		_ = j.fs.Remove(j.path() + ".tmp") // it may have taken the last of the space
		return err
	} else if err != nil {
		return j.fail("rewrite", err)
	}
	f, err := j.fs.Open(j.path())
	if err != nil {
		return j.fail("open", err)
	}
	_ = vfs.Reserve(f, int64(len(frame))+journalSpareBytes) // a disk that is nearly full may have less
	j.f, j.end, j.noted, j.stale = f, int64(len(frame)), nil, false
	return nil
}

// resume opens the file that is there, to go on behind its last whole frame.
func (j *journal) resume() error {
	if err := j.fs.SyncDir(j.dir); err != nil { // the last process may have ended before it synced the file's name
		return err
	}
	f, err := j.fs.Open(j.path())
	if err != nil {
		return err
	}
	data, err := vfs.ReadFile(j.fs, j.path())
	if err != nil {
		return errors.Join(err, f.Close())
	}
	end := 0
	for body, _ := frameAt(data); body != nil; body, _ = frameAt(data[end:]) {
		end += frameHeader + len(body)
	}
	if end < len(data) {
		err = f.Truncate(int64(end))
	}
	j.f, j.end = f, int64(end)
	return err
}

func (j *journal) close() error {
	if j.f == nil {
		return nil
	}
	err := j.f.Close()
	j.f = nil
	return err
}

func encode(e entry) []byte {
	body, err := cbor.Marshal(e)
	if err != nil {
		panic("BUG: encode journal entry: " + err.Error())
	}
	return body
}

func appendFrame(dst, body []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(body)))
	dst = binary.LittleEndian.AppendUint32(dst, crc32.Checksum(body, castagnoli))
	return append(dst, body...)
}
