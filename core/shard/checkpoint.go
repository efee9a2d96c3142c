package shard

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"sluice/core/vfs"
)

// A checkpoint is one file. It is described in FORMAT.md; integers are little endian.
//
//	payload | meta: index u64, term u64, configuration index u64, configuration (msgpack)
//	footer: 0 payload length u64 | 8 payload CRC32C u32 | 12 meta length u32 | 16 meta CRC32C u32
//	        20 version u32 | 24 magic "SLUICECP"
const (
	checkpointName    = "checkpoint"
	checkpointMagic   = "SLUICECP"
	checkpointVersion = 1
	footerBytes       = 32
	metaHeaderBytes   = 24
	maxMetaBytes      = 1 << 20
	sinkBufferBytes   = 64 << 10
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	// errStale is returned when a newer checkpoint was installed while one was being written.
	errStale = errors.New("the checkpoint is obsolete: a newer one was installed while it was being written")
	// errInstalling is returned to Raft when a checkpoint that is to be installed covers no more
	// than what has been applied.
	errInstalling = errors.New("the checkpoint is not newer than the raft entries that this replica has applied")
)

// checkpoints is a raft.SnapshotStore that keeps one checkpoint. A second, older one would be of no
// use: the log that continues it is gone.
type checkpoints struct {
	fs  vfs.FS
	dir string
	// refuse tells whether a checkpoint about to be installed must not be; nil refuses nothing.
	refuse func(index, term uint64) bool
	// broken is told when the directory is in an unknown state.
	broken func(error)
	// written is told the size of every new checkpoint.
	written func(bytes int64)
	// replaced is why the copy took the place of the checkpoint when it was opened, or nil.
	replaced error

	mu    sync.Mutex
	meta  *raft.SnapshotMeta // nil: there is none
	count int
}

// openCheckpoints reads the checkpoint's meta data and checks all of it. It returns an error
// wrapping ErrDamaged, and a store without a checkpoint, when neither it nor its copy can be read.
func openCheckpoints(fsys vfs.FS, dir string) (*checkpoints, error) {
	c := &checkpoints{fs: fsys, dir: dir, broken: func(error) {}, written: func(int64) {}}
	names, err := fsys.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list checkpoints: %w", err)
	}
	for _, name := range names {
		unfinished := strings.HasPrefix(name, checkpointName) && strings.HasSuffix(name, ".tmp")
		if unfinished && name != spareName && name != copyName {
			if err := fsys.Remove(path.Join(dir, name)); err != nil {
				return nil, fmt.Errorf("remove unfinished checkpoint: %w", err)
			}
		}
	}
	if !slices.Contains(names, spareName) {
		c.prepareSpare(0)
	}
	return c, c.load()
}

func (c *checkpoints) file() string { return path.Join(c.dir, checkpointName) }

// current returns the index and term of the checkpoint, 0 if there is none.
func (c *checkpoints) current() (index, term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.meta == nil {
		return 0, 0
	}
	return c.meta.Index, c.meta.Term
}

// remove deletes the checkpoint.
func (c *checkpoints) remove() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.meta = nil
	if err := c.removeCopy(); err != nil {
		return err
	}
	err := c.fs.Remove(c.file())
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err = errors.Join(err, c.fs.SyncDir(c.dir)); err != nil {
		return fmt.Errorf("remove checkpoint: %w", err)
	}
	return nil
}

// List implements raft.SnapshotStore.
func (c *checkpoints) List() ([]*raft.SnapshotMeta, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.meta == nil {
		return nil, nil
	}
	m := *c.meta
	return []*raft.SnapshotMeta{&m}, nil
}

// Open implements raft.SnapshotStore. Whatever id is asked for, the newest is given: an older one
// was replaced by it and no log continues it.
func (c *checkpoints) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	r, err := c.read()
	if err != nil {
		return nil, nil, err
	}
	m := *r.meta
	return &m, r, nil
}

// checkpointReader gives a checkpoint's payload.
type checkpointReader struct {
	io.ReadCloser
	meta *raft.SnapshotMeta
}

// read opens the file and checks all of it. If it has become corrupt, the copy serves until the next checkpoint.
func (c *checkpoints) read() (*checkpointReader, error) {
	meta, r, err := OpenCheckpoint(c.fs, c.file())
	if err == nil {
		return &checkpointReader{ReadCloser: r, meta: meta}, nil
	}
	if meta, r, copyErr := OpenCheckpoint(c.fs, c.copyFile()); copyErr == nil {
		if index, _ := c.current(); meta.Index == index {
			return &checkpointReader{ReadCloser: r, meta: meta}, nil
		}
		err = errors.Join(err, r.Close())
	}
	return nil, fmt.Errorf("open checkpoint: %w", err)
}

func checkFile(f vfs.File) (*raft.SnapshotMeta, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	var foot [footerBytes]byte
	if size < footerBytes {
		return nil, io.ErrUnexpectedEOF
	}
	if n, err := f.ReadAt(foot[:], size-footerBytes); n < footerBytes {
		return nil, err
	}
	if string(foot[24:]) != checkpointMagic {
		return nil, errors.New("footer is missing")
	}
	if v := binary.LittleEndian.Uint32(foot[20:]); v != checkpointVersion {
		return nil, fmt.Errorf("%w %d: this release reads version %d", errVersion, v, checkpointVersion)
	}
	length := int64(binary.LittleEndian.Uint64(foot[:]))
	metaLength := int64(binary.LittleEndian.Uint32(foot[12:]))
	if length < 0 || metaLength < metaHeaderBytes || metaLength > maxMetaBytes || size != length+metaLength+footerBytes {
		return nil, errors.New("the lengths in the checkpoint file's footer do not match the file size")
	}
	b := make([]byte, metaLength)
	if n, err := f.ReadAt(b, length); int64(n) < metaLength {
		return nil, err
	}
	if crc32.Checksum(b, castagnoli) != binary.LittleEndian.Uint32(foot[16:]) {
		return nil, errors.New("metadata checksum mismatch")
	}
	sum := crc32.New(castagnoli)
	if _, err := io.Copy(sum, io.NewSectionReader(f, 0, length)); err != nil {
		return nil, err
	}
	if sum.Sum32() != binary.LittleEndian.Uint32(foot[8:]) {
		return nil, errors.New("checksum mismatch")
	}
	return decodeMeta(b, length), nil
}

func decodeMeta(b []byte, size int64) *raft.SnapshotMeta {
	m := &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, Size: size,
		Index:              binary.LittleEndian.Uint64(b),
		Term:               binary.LittleEndian.Uint64(b[8:]),
		ConfigurationIndex: binary.LittleEndian.Uint64(b[16:]),
		Configuration:      raft.DecodeConfiguration(b[metaHeaderBytes:]),
	}
	m.ID = checkpointID(m.Index, m.Term)
	return m
}

func checkpointID(index, term uint64) string { return fmt.Sprintf("%d-%d", term, index) }

// Create implements raft.SnapshotStore.
func (c *checkpoints) Create(_ raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	if c.refuse != nil && c.refuse(index, term) {
		return nil, errInstalling
	}
	c.mu.Lock()
	c.count++
	name := fmt.Sprintf("%s.%d.tmp", c.file(), c.count)
	c.mu.Unlock()
	f, err := c.create(name)
	if err != nil {
		return nil, fmt.Errorf("create checkpoint: %w", err)
	}
	s := &sink{store: c, file: f, name: name, meta: &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: checkpointID(index, term), Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}
	s.buf = bufio.NewWriterSize(s.pen(), sinkBufferBytes)
	return s, nil
}

// create opens a file for a checkpoint: the spare one, or a new one where that is in use.
func (c *checkpoints) create(name string) (vfs.File, error) {
	if err := c.fs.Rename(path.Join(c.dir, spareName), name); err == nil {
		return c.fs.Open(name)
	}
	return c.fs.Create(name)
}

const (
	// spareName is a file that has space for the next checkpoint. On a full disk that is needed to get any space back: the files of deleted topics and the log go
	// after a checkpoint.
	spareName = checkpointName + ".spare.tmp"
	// spareBytesMin is its size for a shard without a checkpoint.
	spareBytesMin = 16 << 10
)

// prepareSpare takes space for a checkpoint that is twice as large as the last one. Without any the next checkpoint needs a disk that is not full.
func (c *checkpoints) prepareSpare(last int64) {
	name := path.Join(c.dir, spareName)
	f, err := c.fs.Create(name)
	if err != nil {
		return
	}
	if errors.Join(vfs.Allocate(f, max(2*last, spareBytesMin)), f.Close()) != nil {
		_ = c.fs.Remove(name) // it would only be in the way
	}
}

// sink writes one checkpoint beside the current one and replaces it when it is whole and synced.
type sink struct {
	store *checkpoints
	file  vfs.File
	name  string
	meta  *raft.SnapshotMeta
	buf   *bufio.Writer
	off   int64
	crc   uint32
	done  bool
}

func (s *sink) pen() io.Writer { return io.NewOffsetWriter(s.file, 0) }

// ID implements raft.SnapshotSink.
func (s *sink) ID() string { return s.meta.ID }

// Write implements io.Writer.
func (s *sink) Write(p []byte) (int, error) {
	n, err := s.buf.Write(p)
	s.off += int64(n)
	s.crc = crc32.Update(s.crc, castagnoli, p[:n])
	if err != nil {
		return n, fmt.Errorf("write checkpoint: %w", err)
	}
	return n, nil
}

// Close makes the checkpoint the current one. After an error the one before is still it.
func (s *sink) Close() error {
	if s.done {
		return nil
	}
	s.done = true
	err := s.finish()
	if closeErr := s.file.Close(); err == nil && closeErr != nil {
		err = fmt.Errorf("close checkpoint: %w", closeErr)
	}
	if err == nil {
		err = s.store.install(s)
	}
	if err != nil {
		return errors.Join(err, s.remove())
	}
	s.store.prepareSpare(s.off)
	s.store.written(s.off)
	return nil
}

func (s *sink) finish() error {
	m := make([]byte, metaHeaderBytes)
	binary.LittleEndian.PutUint64(m, s.meta.Index)
	binary.LittleEndian.PutUint64(m[8:], s.meta.Term)
	binary.LittleEndian.PutUint64(m[16:], s.meta.ConfigurationIndex)
	m = append(m, raft.EncodeConfiguration(s.meta.Configuration)...)
	var foot [footerBytes]byte
	binary.LittleEndian.PutUint64(foot[:], uint64(s.off))
	binary.LittleEndian.PutUint32(foot[8:], s.crc)
	binary.LittleEndian.PutUint32(foot[12:], uint32(len(m)))
	binary.LittleEndian.PutUint32(foot[16:], crc32.Checksum(m, castagnoli))
	binary.LittleEndian.PutUint32(foot[20:], checkpointVersion)
	copy(foot[24:], checkpointMagic)
	s.meta.Size = s.off
	s.buf.Write(m) // an error stays in the writer until Flush
	s.buf.Write(foot[:])
	if err := s.buf.Flush(); err != nil {
		return fmt.Errorf("write checkpoint: %w", err)
	}
	if err := s.file.Truncate(s.off + int64(len(m)+len(foot))); err != nil { // the spare file is larger
		return fmt.Errorf("write checkpoint: %w", err)
	}
	if err := s.file.Sync(); err != nil {
		return fmt.Errorf("sync checkpoint: %w", err)
	}
	return nil
}

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	if s.done {
		return nil
	}
	s.done = true
	return errors.Join(s.file.Close(), s.remove())
}

func (s *sink) remove() error {
	if err := s.store.fs.Remove(s.name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove unfinished checkpoint: %w", err)
	}
	return nil
}

// install renames a whole checkpoint. One that was captured before a newer one came from the leader
// must not replace it: the log before that one is gone.
func (c *checkpoints) install(s *sink) error {
	if index, _ := c.current(); index <= s.meta.Index { // the copy comes first, so that it is never the older one
		if err := c.replaceCopy(s.name); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.meta != nil && c.meta.Index > s.meta.Index {
		return errStale
	}
	err := c.fs.Rename(s.name, c.file())
	if err == nil {
		err = c.fs.SyncDir(c.dir)
	}
	if err != nil {
		err = fmt.Errorf("rename checkpoint: %w", err)
		c.broken(err)
		return err
	}
	c.meta = s.meta
	return nil
}
