package commitlog

import (
	"math"
	"path/filepath"
	"sort"
	"strconv"
	"sync"

	"sluice/core/vfs"
)

// Suffixes of the files in a log's directory.
const (
	dataSuffix  = ".log"
	indexSuffix = ".slx"
	partSuffix  = ".log.part" // a closed segment being fetched: a prefix of it
	fillSuffix  = ".log.fill" // the last segment being fetched, and appended to meanwhile
	// fillMarkSuffix says how much of the .fill file is filled.
	fillMarkSuffix = ".log.filled"
	staleSuffix    = ".log.stale" // set aside by Adopt or Quarantine
	// repairSuffix is a copy of a damaged segment in the making.
	repairSuffix = ".log.repair"
)

// segment is one segment file and what is known of it.
type segment struct {
	base  int64
	data  *handle
	index *index

	// Guarded by Log.mu.
	tally
	synced  int64        // durable bytes
	recheck bool         // durable on the word of a manifest: the next Sync makes sure
	dropped bool         // no longer part of the log
	missing *missingPart // not nil until it has been fetched
	own     int64        // what lies from here on was appended by this process, and left in memory
	repair  *repairPart  // not nil when a copy of it has been begun

	// unsettled: its file has a name of its own, and the one that is called .log is what a crash may need. See SettleSwap.
	unsettled bool
}

// missingPart is what has to be fetched before a segment can be read.
type missingPart struct {
	want    SegmentInfo
	resume  int64 // bytes from the start that an earlier attempt left
	created bool  // the file to fill exists
	writing bool  // there is a SegmentWriter
}

// hint remembers where a read ended, for the next one from there.
type hint struct {
	offset   int64
	base     int64 // of the segment
	position int64
}

// hintsMax is how many readers of one log go on without an index look-up.
const hintsMax = 8

// Log is a commit log. Its methods may be called by several goroutines;
// Append, SetStart and Adopt wait for each other.
//
// Lock order: write, sync, index.io, mu, then those of Files. No I/O is done
// under mu.
type Log struct {
	fs    vfs.FS
	dir   string
	files *Files
	// scans is set by Open: the next Open takes the names in the directory for
	// true, so they must not become durable out of order.
	scans bool
	// epoch, damaged, follows, outlivesFull and checksTail are Config's.
	epoch        func(offset int64) int32
	damaged      func(base int64, err error)
	follows      func() bool
	outlivesFull bool
	checksTail   bool
	// fillSync is copySyncBytes, but in tests.
	fillSync int64

	// write is held by whoever changes what the log consists of.
	write sync.Mutex
	moved bool // Adopt has renamed a file; guarded by write
	// sync is held while segments are made durable.
	sync  sync.Mutex
	dirty []dirtySegment // scratch of Sync, guarded by sync

	mu struct {
		sync.Mutex
		c        Config
		segments []*segment // ascending; the last is appended to
		start    int64
		end      int64
		synced   int64
		names    int64 // counts changes of names in dir
		named    int64 // of which these are durable
		hints    *[hintsMax]hint
		hintNext int
		read     bool // since the last releaseUnread
		err      error
		closed   bool
	}
}

func newLog(fsys vfs.FS, dir string, c Config) *Log {
	l := &Log{fs: fsys, dir: dir, files: c.Files, epoch: c.Epoch, damaged: c.Damaged, follows: c.Follows, outlivesFull: c.OutlivesFull, fillSync: copySyncBytes}
	l.checksTail = c.ChecksTail
	if l.files == nil {
		l.files = NewFiles(ownFiles)
	}
	c.Files, c.Epoch, c.Damaged, c.Follows = nil, nil, nil, nil
	l.mu.c = c.withDefaults()
	return l
}

func (l *Log) path(base int64, suffix string) string {
	return filepath.Join(l.dir, fileName(base, suffix))
}

// fileName is Kafka's: the offset in 20 digits.
func fileName(base int64, suffix string) string {
	digits := strconv.FormatInt(base, 10)
	const zeros = "00000000000000000000"
	return zeros[len(digits):] + digits + suffix
}

func (l *Log) newSegment(base int64) *segment {
	return &segment{
		base:  base,
		own:   math.MaxInt64,
		tally: newTally(base),
		data:  l.files.handle(l.fs, l.path(base, dataSuffix)),
		index: newIndex(l.files.handle(l.fs, l.path(base, indexSuffix)), base),
	}
}

func (l *Log) config() Config {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.c
}

// Configure changes how segments are rolled from the next Append on. Replicas
// that must roll alike call it at the same place between Appends.
func (l *Log) Configure(c Config) {
	l.write.Lock()
	defer l.write.Unlock()
	c.Files, c.Epoch, c.Damaged, c.Follows = nil, nil, nil, nil
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.c = c.withDefaults()
}

// Start returns the first offset that may be read.
func (l *Log) Start() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.start
}

// End returns the offset that the next record will have.
func (l *Log) End() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.end
}

// Synced returns the offset below which everything survives a crash.
func (l *Log) Synced() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.synced
}

// Bytes returns the size of all segments.
func (l *Log) Bytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	var n int64
	for _, s := range l.mu.segments {
		n += s.bytes
	}
	return n
}

// Err returns the error that has stopped the log, if any.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.err
}

// Segments returns the segments that have bytes, ascending; the last is
// appended to. One that is missing appears as it will be.
func (l *Log) Segments() []SegmentInfo { return l.Manifest().Segments }

// Manifest returns what the log consists of, synced or not.
func (l *Log) Manifest() Manifest {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := Manifest{Start: l.mu.start, End: l.mu.end, Segments: make([]SegmentInfo, 0, len(l.mu.segments))}
	for _, s := range l.mu.segments {
		if s.bytes > 0 {
			m.Segments = append(m.Segments, s.info(s.base))
		}
	}
	return m
}

// Missing returns what has yet to be fetched with WriteSegment.
func (l *Log) Missing() []SegmentInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	var infos []SegmentInfo
	for _, s := range l.mu.segments {
		if s.missing != nil {
			infos = append(infos, s.missing.want)
		}
	}
	return infos
}

// fail stops the log with err, unless it has stopped already.
func (l *Log) fail(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.err == nil {
		l.mu.err = err
	}
	return l.mu.err
}

func (l *Log) usable() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.closed {
		return ErrClosed
	}
	return l.mu.err
}

// findLocked returns the segment that has offset, or the first one after it.
func (l *Log) findLocked(offset int64) *segment {
	i := sort.Search(len(l.mu.segments), func(i int) bool { return l.mu.segments[i].next > offset })
	if i == len(l.mu.segments) {
		return nil
	}
	return l.mu.segments[i]
}

// Close lets go of the files. It does not sync: what Synced does not cover
// may be lost. Chunks stay readable until they are released.
func (l *Log) Close() error {
	l.write.Lock()
	defer l.write.Unlock()
	l.sync.Lock()
	defer l.sync.Unlock()
	l.mu.Lock()
	if l.mu.closed {
		l.mu.Unlock()
		return nil
	}
	l.mu.closed = true
	segments := l.mu.segments
	l.mu.Unlock()
	for i, s := range segments {
		l.flush(s.index)
		if t := s.tally; i == len(segments)-1 && s.synced == t.bytes && s.missing == nil && t.bytes-s.index.markPos >= markBytes/4 {
			l.writeMark(s.index, t, false)
		}
		s.data.drop()
		s.index.h.drop()
	}
	return nil
}
