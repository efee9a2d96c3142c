package statefile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"sluice/core/vfs"
)

const (
	binaryMagic   = "sluice-binary-state "
	binaryVersion = 1
	// headerBytes covers the magic text, the version, the size at creation and the checksum.
	headerBytes    = len(binaryMagic) + 1 + 8 + 4
	frameHeadBytes = 12
	// pieceBytes is how much of a new file is written per sync, so that other files' syncs do not wait behind all of it.
	pieceBytes = 1 << 20
)

// ErrDamaged is wrapped by the error of OpenBinary if committed data is corrupt.
var ErrDamaged = errors.New("the file is corrupt")

// Binary is like File for a large set of binary keys and values. It holds only the keys in memory, and continues its
// file after a start. It is used by one goroutine at a time.
type Binary struct {
	fs      vfs.FS
	name    string
	file    vfs.File // nil until the first commit of a new file
	index   map[string]span
	size    int64 // of the valid frames
	live    int64 // approximate bytes that a rewrite would keep
	torn    bool  // the file may have bytes after size
	unsure  bool  // a sync has failed, so the next commit needs a new file
	retryAt int64 // size at which a failed compaction is tried again
}

// span is the place of a value in the file.
type span struct{ offset, length int64 }

// Change sets a key. A nil value deletes it.
type Change struct {
	Key   string
	Value []byte
}

// OpenBinary reads the keys of the file, if there is one. It needs no free space.
func OpenBinary(fsys vfs.FS, name string) (*Binary, error) {
	b := &Binary{fs: fsys, name: name, index: map[string]span{}}
	file, err := fsys.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return b, nil
	}
	if err != nil {
		return nil, err
	}
	b.file = file
	if err := b.replay(); err != nil {
		b.Close()
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	// A killed process may have left a commit or a rename unsynced, on which the caller is about to act.
	b.unsure = errors.Join(file.Sync(), fsys.SyncDir(filepath.Dir(name))) != nil
	return b, nil
}

func (b *Binary) replay() error {
	end, err := b.file.Size()
	if err != nil {
		return err
	}
	if end < int64(headerBytes) {
		return fmt.Errorf("%w: its header is truncated", ErrDamaged)
	}
	r := bufio.NewReaderSize(io.NewSectionReader(b.file, 0, end), 64<<10)
	created, err := readHeader(r)
	if err != nil {
		return err
	}
	b.size = int64(headerBytes)
	for at := b.size; at+frameHeadBytes <= end; {
		frame, skipped, err := readFrame(r, at, end)
		if err != nil {
			return err
		}
		if frame != nil && (at != b.size || !b.apply(frame)) { // a power cut tears only the last frame
			return fmt.Errorf("%w at offset %d", ErrDamaged, b.size)
		}
		at += skipped
	}
	if b.size < created {
		return fmt.Errorf("%w at offset %d", ErrDamaged, b.size)
	}
	b.torn = b.size < end
	return nil
}

func header(created int64) []byte {
	h := binary.BigEndian.AppendUint64(append([]byte(binaryMagic), binaryVersion), uint64(created))
	return binary.BigEndian.AppendUint32(h, crc32.Checksum(h, castagnoli))
}

// readHeader returns the size with which the file was created.
func readHeader(r io.Reader) (int64, error) {
	h := make([]byte, headerBytes)
	if _, err := io.ReadFull(r, h); err != nil {
		return 0, err
	}
	body, sum := h[:headerBytes-4], binary.BigEndian.Uint32(h[headerBytes-4:])
	if !strings.HasPrefix(string(body), binaryMagic) || crc32.Checksum(body, castagnoli) != sum {
		return 0, fmt.Errorf("%w: its header is invalid", ErrDamaged)
	}
	if found := body[len(binaryMagic)]; found > binaryVersion {
		return 0, fmt.Errorf("it was written by a newer release (format version %d; this release supports %d): "+
			"start that release", found, binaryVersion)
	}
	return int64(binary.BigEndian.Uint64(body[len(binaryMagic)+1:])), nil
}

// readFrame returns the frame at an offset, or nil if it is invalid, and the distance to the next possible frame.
func readFrame(r *bufio.Reader, at, end int64) (frame []byte, skipped int64, err error) {
	head, err := r.Peek(frameHeadBytes)
	if err != nil {
		return nil, 0, err
	}
	if binary.BigEndian.Uint32(head[8:]) != headSum(head, at) {
		_, err := r.Discard(1)
		return nil, 1, err
	}
	length := frameHeadBytes + int64(binary.BigEndian.Uint32(head))
	if at+length > end {
		return nil, length, nil
	}
	frame = make([]byte, length)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, 0, err
	}
	if binary.BigEndian.Uint32(frame[4:]) != crc32.Checksum(frame[frameHeadBytes:], castagnoli) {
		return nil, length, nil
	}
	return frame, length, nil
}

// headSum includes the frame's offset, so that a frame within a value is not taken for a commit.
func headSum(head []byte, at int64) uint32 {
	return crc32.Update(uint32(at), castagnoli, head[:8])
}

func appendChange(frame []byte, key string, value []byte) []byte {
	frame = append(binary.AppendUvarint(frame, uint64(len(key))), key...)
	if value == nil {
		return append(frame, 0)
	}
	return append(binary.AppendUvarint(frame, uint64(len(value))+1), value...)
}

// apply indexes the frame that follows the valid ones, and reports whether it is well-formed.
func (b *Binary) apply(frame []byte) bool {
	for rest := frame[frameHeadBytes:]; len(rest) > 0; {
		length, n := binary.Uvarint(rest)
		if n <= 0 || length > uint64(len(rest)-n) {
			return false
		}
		key := string(rest[n : n+int(length)])
		rest = rest[n+len(key):]
		length, n = binary.Uvarint(rest)
		if n <= 0 || length > uint64(len(rest)-n)+1 {
			return false
		}
		rest = rest[n:]
		if old, ok := b.index[key]; ok {
			b.live -= int64(len(key)) + old.length
			delete(b.index, key)
		}
		if length > 0 {
			value := span{b.size + int64(len(frame)-len(rest)), int64(length - 1)}
			b.index[key] = value
			b.live += int64(len(key)) + value.length
			rest = rest[value.length:]
		}
	}
	b.size += int64(len(frame))
	return true
}

// Each calls fn for the keys with a prefix, in ascending order. The value belongs to fn.
func (b *Binary) Each(prefix string, fn func(key string, value []byte) error) error {
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(b.index)), func(key string) bool {
		return !strings.HasPrefix(key, prefix)
	})
	slices.Sort(keys)
	for _, key := range keys {
		at := b.index[key]
		value := make([]byte, at.length)
		if n, err := b.file.ReadAt(value, at.offset); n < len(value) {
			return fmt.Errorf("read %s: %w", b.name, err)
		}
		if err := fn(key, value); err != nil {
			return err
		}
	}
	return nil
}

// Commit applies the changes in order and syncs them. After an error none is applied, although a restart may find all
// of them, and the caller may commit them again.
func (b *Binary) Commit(changes []Change) error {
	if b.file == nil || b.unsure {
		if err := b.compact(); err != nil {
			return err
		}
	}
	frame := make([]byte, frameHeadBytes)
	for _, c := range changes {
		frame = appendChange(frame, c.Key, c.Value)
	}
	if err := b.append(frame); err != nil {
		return fmt.Errorf("write %s: %w", b.name, err)
	}
	if b.size > max(2*b.live+garbageBytesMin, b.retryAt) && b.compact() != nil {
		b.retryAt = b.size + b.size/8 // the commit stands; a disk may have room for it but not for a copy
	}
	return nil
}

// append completes the head of a frame, writes it and syncs it.
func (b *Binary) append(frame []byte) error {
	body := frame[frameHeadBytes:]
	if int64(len(body)) > math.MaxUint32 {
		return errors.New("a commit exceeds 4 GiB")
	}
	binary.BigEndian.PutUint32(frame, uint32(len(body)))
	binary.BigEndian.PutUint32(frame[4:], crc32.Checksum(body, castagnoli))
	binary.BigEndian.PutUint32(frame[8:], headSum(frame, b.size))
	if b.torn {
		if err := b.file.Truncate(b.size); err != nil {
			return err
		}
	}
	_, err := b.file.WriteAt(frame, b.size)
	b.torn = err != nil
	if err != nil {
		return err
	}
	if err := b.file.Sync(); err != nil {
		b.unsure = true
		return err
	}
	b.apply(frame)
	return nil
}

func (b *Binary) compact() error {
	return b.Replace(func(put func(string, []byte) error) error { return b.Each("", put) })
}

// Replace atomically replaces all values by those that fill puts.
func (b *Binary) Replace(fill func(put func(key string, value []byte) error) error) error {
	temp := b.name + ".tmp"
	next, err := createBinary(b.fs, temp, fill)
	if err != nil {
		_ = b.fs.Remove(temp) // it only takes space
		return fmt.Errorf("write %s: %w", temp, err)
	}
	b.unsure = true // from here on, the name may refer to either file
	if err := b.fs.Rename(temp, b.name); err != nil {
		return err
	}
	if err := b.fs.SyncDir(filepath.Dir(b.name)); err != nil {
		return err
	}
	file, err := b.fs.Open(b.name)
	if err != nil {
		return err
	}
	b.Close()
	*b = Binary{fs: b.fs, name: b.name, file: file, index: next.index, size: next.size, live: next.live}
	return nil
}

// createBinary writes, syncs and closes a new file.
func createBinary(fsys vfs.FS, name string, fill func(put func(string, []byte) error) error) (*Binary, error) {
	file, err := fsys.Create(name)
	if err != nil {
		return nil, err
	}
	b := &Binary{file: file, index: map[string]span{}, size: int64(headerBytes)}
	defer b.Close()
	frame := make([]byte, frameHeadBytes)
	err = fill(func(key string, value []byte) error {
		frame = appendChange(frame, key, value)
		if len(frame) < pieceBytes {
			return nil
		}
		err := b.append(frame)
		frame = frame[:frameHeadBytes]
		return err
	})
	if err != nil {
		return nil, err
	}
	if _, err := file.WriteAt(header(b.size+int64(len(frame))), 0); err != nil {
		return nil, err
	}
	return b, b.append(frame)
}

// Close releases the file. Everything that was committed is already synced.
func (b *Binary) Close() {
	if b.file != nil {
		_ = b.file.Close()
	}
}
