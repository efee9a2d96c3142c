package iceberg

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"sluice/core/objstore"
)

// File is a data file. A File from a Snapshot shares its Bounds and Properties: do not modify them.
type File struct {
	Name      string    `json:"name"` // in the object store, from a Batch
	Partition Partition `json:"partition"`
	Bytes     int64     `json:"bytes"`
	Rows      int64     `json:"rows"`
	Checksum  string    `json:"sha256"` // in hexadecimal
	Bounds    []Bound   `json:"bounds,omitempty"`
	// Properties and Flags are the caller's own; other programs ignore them. Properties must be valid UTF-8.
	Properties map[string]string `json:"properties,omitempty"`
	Flags      uint32            `json:"flags,omitempty"`
	// Sequence orders files by age. If it is 0 in a new file, it becomes that of the commit. The result of a merge may
	// keep that of an input.
	Sequence int64 `json:"sequence"`

	snapshot int64
}

// Bound is the lowest and the highest value of a column in a file, in Iceberg's binary form.
type Bound struct {
	Field int    `json:"field"`
	Lower []byte `json:"lower"`
	Upper []byte `json:"upper"`
}

// LongBound returns the bounds of a long column, or of a timestamp column in microseconds.
func LongBound(field int, lower, upper int64) Bound {
	return Bound{field, binary.LittleEndian.AppendUint64(nil, uint64(lower)),
		binary.LittleEndian.AppendUint64(nil, uint64(upper))}
}

// StringBound returns the bounds of a string column. They must be valid UTF-8.
func StringBound(field int, lower, upper string) Bound {
	return Bound{field, []byte(lower), []byte(upper)}
}

// Longs returns the arguments of a LongBound, if the file has one for the field.
func (f File) Longs(field int) (lower, upper int64, ok bool) {
	for _, b := range f.Bounds {
		if b.Field == field && len(b.Lower) == 8 && len(b.Upper) == 8 {
			return int64(binary.LittleEndian.Uint64(b.Lower)), int64(binary.LittleEndian.Uint64(b.Upper)), true
		}
	}
	return 0, 0, false
}

// Strings returns the arguments of a StringBound, if the file has one for the field.
func (f File) Strings(field int) (lower, upper string, ok bool) {
	for _, b := range f.Bounds {
		if b.Field == field {
			return string(b.Lower), string(b.Upper), true
		}
	}
	return "", "", false
}

// The directories of a table.
const (
	dataDir     = "/data/"
	metadataDir = "/metadata/"
	copyDir     = "/recovery/"
)

const tablePattern = `[a-z0-9][a-z0-9_.-]*`

var (
	tableName = regexp.MustCompile(`^` + tablePattern + `$`)
	// ownName matches the files of fileName, and the temporary files from which they are renamed.
	ownName = regexp.MustCompile(`^` + tablePattern +
		`/(?:data|metadata|recovery)/[a-z0-9-]+_(\d{1,18})_[a-z0-9]+\.(?:parquet|avro)(?:\.\w+\.tmp)?$`)
)

func fileName(table, dir, label string, sequence int64, suffix string) string {
	return fmt.Sprintf("%s%s%s_%08d_%s", table, dir, label, sequence, suffix)
}

// sequenceOf returns the sequence number in a name. It reports false for files that fileName has not named.
func sequenceOf(name string) (int64, bool) {
	m := ownName.FindStringSubmatch(name)
	if m == nil {
		return 0, false
	}
	n, err := strconv.ParseInt(m[1], 10, 64)
	return n, err == nil
}

func randomID() string { return strings.ToLower(rand.Text()[:16]) }

// Batch names new data files, and keeps Collect from deleting them. It is safe for concurrent use.
type Batch struct{ w *Warehouse }

// upload is a data file that is not committed yet.
type upload struct {
	batch    *Batch
	sequence int64
}

// Batch starts writing data files. Close the batch after the Commit that adds them, whatever its result.
func (w *Warehouse) Batch() *Batch { return &Batch{w} }

// Name returns a name under which the caller uploads a new data file. The table must have been committed.
func (b *Batch) Name(table string, p Partition) string {
	b.w.mu.Lock()
	defer b.w.mu.Unlock()
	current, transform := b.w.mu.current, Unpartitioned
	if t := current.Tables[table]; t != nil {
		transform = t.Transform
	}
	name := fileName(table, dataDir, transform.label(p), current.Sequence, randomID()+".parquet")
	b.w.mu.pending[name] = upload{b, current.Sequence}
	return name
}

// Put uploads a small data file. The caller adds Rows and the optional fields to the result.
func (b *Batch) Put(ctx context.Context, table string, p Partition, data []byte) (File, error) {
	sum := sha256.Sum256(data)
	f := File{Name: b.Name(table, p), Partition: p, Bytes: int64(len(data)), Checksum: hex.EncodeToString(sum[:])}
	return f, b.w.put(ctx, f.Name, data)
}

// Close deletes the batch's files, except those that are committed or may be. Collect deletes any that remain.
func (b *Batch) Close(ctx context.Context) {
	var names []string
	b.w.mu.Lock()
	for name, u := range b.w.mu.pending {
		if u.batch == b {
			names = append(names, name)
			delete(b.w.mu.pending, name)
		}
	}
	b.w.mu.Unlock()
	for _, name := range names {
		if b.w.store.Remove(ctx, name) != nil {
			return
		}
	}
}

// forget ends the responsibility of their batches for files.
func (w *Warehouse) forget(files []File) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, f := range files {
		delete(w.mu.pending, f.Name)
	}
}

func errNoTable(name string) error { return fmt.Errorf("table %s does not exist", name) }

type readerAt func(p []byte, off int64) (int, error)

func (r readerAt) ReadAt(p []byte, off int64) (int, error) { return r(p, off) }

func damaged(store *objstore.Store, name, cause string) error {
	return fmt.Errorf("%s in %s: %w: %s", name, store, ErrDamaged, cause)
}

func (w *Warehouse) damaged(name, cause string) error { return damaged(w.store, name, cause) }

// copyBytes is the size of one read of a whole file: large enough that an S3 request's latency does not dominate.
const copyBytes = 4 << 20

// Copy writes a whole data file to out. If it does not have its size and checksum, the error matches ErrDamaged.
func (w *Warehouse) Copy(ctx context.Context, out io.Writer, f File) error {
	return Copy(ctx, out, w.store, f)
}

// Copy is Warehouse.Copy for a file in any store. Its Checksum may be shortened, as in the names of package objstore.
func Copy(ctx context.Context, out io.Writer, store *objstore.Store, f File) error {
	size, err := store.Size(ctx, f.Name)
	if err == nil && size != f.Bytes {
		return damaged(store, f.Name, fmt.Sprintf("it has %d bytes instead of %d", size, f.Bytes))
	}
	hash := sha256.New()
	if err == nil {
		in := readerAt(func(p []byte, off int64) (int, error) {
			if ctx.Err() != nil { // a directory ignores the context
				return 0, ctx.Err()
			}
			n, err := store.ReadAt(ctx, f.Name, p, off)
			if errors.Is(err, syscall.EIO) { // a bad sector, or the checksum of the file system
				err = fmt.Errorf("%w: %w", ErrDamaged, err)
			}
			return n, err
		})
		buffer := make([]byte, max(1, min(copyBytes, size)))
		_, err = io.CopyBuffer(io.MultiWriter(hash, out), io.NewSectionReader(in, 0, size), buffer)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return damaged(store, f.Name, "it does not exist")
	case err == nil && !strings.HasPrefix(hex.EncodeToString(hash.Sum(nil)), f.Checksum):
		return damaged(store, f.Name, "its checksum does not match")
	}
	return err
}
