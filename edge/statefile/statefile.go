// Package statefile keeps a small set of JSON values by key in one file.
//
// A commit is atomic and durable, and costs one append and one sync. All values are also held in memory. Unlike bbolt,
// the package works through core/vfs, so tests can cut the power at every sync. FORMAT.md describes the file.
package statefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"strconv"

	"sluice/core/vfs"
)

const (
	magic   = "sluice-state "
	version = 1
	// garbageBytesMin keeps a file with few values from being rewritten often.
	garbageBytesMin = 256 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Changes maps keys to their new values. A nil value deletes its key.
type Changes map[string]json.RawMessage

// Put sets a key to the JSON encoding of v.
func (c Changes) Put(key string, v any) {
	value, err := json.Marshal(v)
	if err != nil {
		panic("BUG: a stored value does not encode: " + err.Error())
	}
	c[key] = value
}

// File is used by one goroutine at a time.
type File struct {
	fs      vfs.FS
	name    string
	values  Changes
	live    int64    // approximate bytes of values
	file    vfs.File // nil if the next commit must rewrite the file
	size    int64
	damaged bool
}

// Open reads the file, if there is one. It writes nothing, so it works on a full disk.
func Open(fsys vfs.FS, name string) (*File, error) {
	f := &File{fs: fsys, name: name, values: Changes{}}
	data, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err != nil {
		return nil, err
	}
	header, data, _ := bytes.Cut(data, []byte("\n"))
	found, err := strconv.Atoi(string(bytes.TrimPrefix(header, []byte(magic))))
	if err == nil && found > version {
		return nil, fmt.Errorf("%s was written by a newer release (format version %d; this release supports %d): "+
			"start that release", name, found, version)
	}
	if f.damaged = err != nil; !f.damaged {
		f.replay(data)
	}
	return f, nil
}

// replay applies the commits before the first invalid one. A power cut can tear only the last commit, and never the
// first, which is written with the file.
func (f *File) replay(data []byte) {
	valid, invalid := 0, false
	for line := range bytes.Lines(data) {
		changes, ok := parseLine(line)
		switch {
		case !ok:
			invalid = true
		case invalid:
			f.damaged = true
		default:
			valid++
			f.apply(changes)
		}
	}
	f.damaged = f.damaged || valid == 0
}

func parseLine(line []byte) (changes Changes, ok bool) {
	sum, body, _ := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte(" "))
	want, err := strconv.ParseUint(string(sum), 16, 32)
	ok = err == nil && uint32(want) == crc32.Checksum(body, castagnoli) && json.Unmarshal(body, &changes) == nil
	return changes, ok
}

func appendLine(dst []byte, changes Changes) []byte {
	body, err := json.Marshal(changes)
	if err != nil {
		panic("BUG: a stored value is not JSON: " + err.Error())
	}
	return fmt.Appendf(dst, "%08x %s\n", crc32.Checksum(body, castagnoli), body)
}

func (f *File) apply(changes Changes) {
	for key, value := range changes {
		if old, ok := f.values[key]; ok {
			f.live -= int64(len(key) + len(old))
			delete(f.values, key)
		}
		if value != nil && string(value) != "null" {
			f.live += int64(len(key) + len(value))
			f.values[key] = value
		}
	}
}

// Damaged reports whether Open found corruption. The values are then those of some earlier commit, or none.
func (f *File) Damaged() bool { return f.damaged }

// Values returns all values.
func (f *File) Values() Changes { return maps.Clone(f.values) }

// Commit applies the changes and syncs them. After an error the changes stay applied in memory, and the next commit
// writes a new file with all values, so a failed sync is never retried.
func (f *File) Commit(changes Changes) error {
	f.apply(changes)
	if f.file == nil || f.size > 2*f.live+garbageBytesMin {
		return f.rewrite()
	}
	line := appendLine(nil, changes)
	_, err := f.file.WriteAt(line, f.size)
	if err == nil {
		err = f.file.Sync()
	}
	if err != nil {
		f.Close()
		return fmt.Errorf("write %s: %w", f.name, err)
	}
	f.size += int64(len(line))
	return nil
}

func (f *File) rewrite() error {
	f.Close()
	data := appendLine(fmt.Appendf(nil, "%s%d\n", magic, version), f.values)
	if err := vfs.WriteFile(f.fs, f.name, data); err != nil {
		return err
	}
	file, err := f.fs.Open(f.name)
	if err != nil {
		return err
	}
	f.file, f.size = file, int64(len(data))
	return nil
}

// Close releases the file. Everything that was committed is already synced.
func (f *File) Close() {
	if f.file != nil {
		_ = f.file.Close()
		f.file = nil
	}
}
