package sorted

import (
	"bytes"
	"container/list"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"

	"sluice/core/objstore"
)

const (
	// tailBytes is read to find the directory of a file. It covers the footer of a small file, and saves a request.
	tailBytes = 32 << 10
	// searchBytes is the step in which a file without a directory is searched for row groups.
	searchBytes = 1 << 20
)

// Damage is the error for rows that cannot be read because their file is corrupt, truncated or missing. Its bounds are
// inclusive, and may also cover rows that are intact.
type Damage struct {
	File   string
	Offset int64
	Cause  error

	First, Last      Key
	MinTime, MaxTime int64
	Rows             int64
}

func (d *Damage) Error() string {
	return fmt.Sprintf("the file %s is damaged at offset %d: %v", d.File, d.Offset, d.Cause)
}

func (d *Damage) Unwrap() error { return d.Cause }

var (
	errTruncated = errors.New("it is shorter than when it was written")
	errReplaced  = errors.New("another file has taken its place")
)

// Reader scans the files of a store. It is safe for concurrent use.
type Reader struct {
	store *objstore.Store
	// remote is set if a request costs more than the bytes of a row group.
	remote bool
	cache  cache
}

// NewReader returns a reader that keeps up to cacheBytes of indexes in memory.
func NewReader(store *objstore.Store, cacheBytes int) *Reader {
	r := &Reader{store: store, remote: strings.HasPrefix(store.String(), "s3://")}
	r.cache.limit, r.cache.mu.entries = cacheBytes, map[cacheKey]*list.Element{}
	return r
}

// SetCacheBytes changes the limit of NewReader. A lower one applies when the next index is read.
func (r *Reader) SetCacheBytes(n int) {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	r.cache.limit = n
}

// opened reads one file through a window, which holds the bytes that were read last.
type opened struct {
	*Reader
	file   *File
	window []byte
	start  int64 // of the window
}

func (o *opened) damage(offset int64, cause error) error {
	return &Damage{File: o.file.Name, Offset: offset, Cause: cause}
}

// read returns n bytes, which are valid until the next call. If it needs a request, it also reads up to the offset
// ahead.
func (o *opened) read(ctx context.Context, offset int64, n int, ahead int64) ([]byte, error) {
	end := offset + int64(n)
	if offset < 0 || end > o.file.Size {
		return nil, o.damage(offset, errMalformed)
	}
	if offset < o.start || end > o.start+int64(len(o.window)) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		o.start, o.window = offset, resize(o.window[:0], int(min(max(end, ahead), o.file.Size)-offset))
		got, err := o.store.ReadAt(ctx, o.file.Name, o.window, offset)
		o.window = o.window[:got]
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil, o.damage(0, fs.ErrNotExist)
		case errors.Is(err, syscall.EIO):
			return nil, o.damage(offset, syscall.EIO)
		case err != nil && err != io.EOF: //nolint:errorlint // a wrapped EOF is a broken connection
			return nil, err
		case got < n:
			return nil, o.damage(offset+int64(got), errTruncated)
		}
	}
	return o.window[offset-o.start:][:n], nil
}

// directory returns the row groups of the file.
func (o *opened) directory(ctx context.Context) ([]group, error) {
	key := cacheKey{o.file.Name, 0}
	if c := o.cache.get(key); c != nil {
		return c.groups, nil
	}
	last, err := o.readBefore(ctx, o.file.Size, 4+len(parquetMagic))
	if err != nil {
		return nil, err
	}
	end := o.file.Size - int64(len(last)) - int64(binary.LittleEndian.Uint32(last))
	frame, err := o.readBefore(ctx, end, frameBytes)
	if err != nil {
		return nil, err
	}
	length, sum, err := parseFrame(frame, directoryMagic)
	if end -= frameBytes; err != nil {
		return nil, o.damage(end, err)
	}
	body, err := o.readBefore(ctx, end, length)
	if err != nil {
		return nil, err
	}
	if checksum(body) != sum {
		return nil, o.damage(end, errChecksum)
	}
	groups, err := parseDirectory(body)
	if err != nil {
		return nil, o.damage(end, err)
	} else if rowsOf(groups) != o.file.Rows {
		return nil, o.damage(end, errReplaced)
	}
	o.cache.put(&cached{key: key, bytes: 256 + length + 128*cap(groups), groups: groups})
	return groups, nil
}

// readBefore returns the n bytes before end. If it needs a request, it also reads what precedes them.
func (o *opened) readBefore(ctx context.Context, end int64, n int) ([]byte, error) {
	offset := end - int64(n)
	if offset >= 0 && (offset < o.start || end > o.start+int64(len(o.window))) {
		from := max(0, min(offset, end-tailBytes))
		if _, err := o.read(ctx, from, int(end-from), 0); err != nil {
			return nil, err
		}
	}
	return o.read(ctx, offset, n, 0)
}

func rowsOf(groups []group) (rows int64) {
	for i := range groups {
		rows += groups[i].rows
	}
	return rows
}

// search finds the row groups with an intact index in a file whose directory is lost.
func (o *opened) search(ctx context.Context) (groups []group, err error) {
	var d *Damage
	for offset := int64(len(parquetMagic)); offset+frameBytes < o.file.Size; {
		_, err := o.read(ctx, offset, frameBytes, offset+searchBytes)
		if errors.As(err, &d) {
			break
		} else if err != nil {
			return nil, err
		}
		rest := o.window[offset-o.start:]
		if at := bytes.Index(rest, []byte(groupMagic)); at < 0 {
			offset += int64(len(rest) - len(groupMagic))
			continue
		} else if at > 0 {
			offset += int64(at)
			continue
		}
		length, _, _ := parseFrame(rest, groupMagic)
		index, err := o.read(ctx, offset, frameBytes+length, 0)
		if err != nil && !errors.As(err, &d) {
			return nil, err
		}
		if h, err := parseIndex(index); err == nil && h.offset == offset {
			groups, offset = append(groups, h.group), h.end()
		} else {
			offset++
		}
	}
	return groups, nil
}
