package iceberg

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

const (
	pointerName = "pointer.json"
	pointerCopy = "pointer-copy.json"
	// format is the version of the pointer's format. Until a table has had a Range, it is written as version 1.
	format = 2
	// recentMax is how many commits later a writer can still find out whether its own succeeded.
	recentMax = 64
)

// pointer is the state of a location. It is immutable once adopted.
type pointer struct {
	Sequence int64             `json:"sequence"`
	Recent   []string          `json:"recent"` // the ids of the last commits, ending with this one
	State    []byte            `json:"state,omitempty"`
	Tables   map[string]*table `json:"tables"`
	Trash    []trash           `json:"trash,omitempty"`
	Losses   []Loss            `json:"losses,omitempty"`
	// Floor is the lowest sequence number in the name of a file that a commit may add.
	Floor int64 `json:"floor,omitempty"`
	// Spared has the prefixes of files that lost metadata may have listed, and their highest sequence number.
	Spared map[string]int64 `json:"spared,omitempty"`
	Stray  int64            `json:"stray,omitempty"`

	size int64
}

type table struct {
	UUID        string            `json:"uuid"`
	Location    string            `json:"location"` // of the warehouse, in all of the table's manifests
	Schemas     [][]Field         `json:"schemas"`
	Schema      int               `json:"schema"`
	Transform   Transform         `json:"transform,omitempty"`
	PartitionBy int               `json:"partition_by,omitempty"`
	Ranges      bool              `json:"ranges,omitempty"` // it has had a partition that is a Range
	SortBy      []int             `json:"sort_by,omitempty"`
	Properties  map[string]string `json:"properties,omitempty"`
	Revisions   []revision        `json:"snapshots,omitempty"` // oldest first
	Updated     int64             `json:"updated_ms"`
	Version     int64             `json:"version"` // of the table metadata file
	Published   published         `json:"published"`
	// Portable is set once no manifest has the schema of earlier releases, which drop the field when they commit.
	// Until then, Expire rewrites the manifests from before the sequence number RewriteBefore.
	Portable      bool  `json:"portable,omitempty"`
	RewriteBefore int64 `json:"rewrite_before,omitempty"`
}

// revision is what Iceberg calls a snapshot: one state of one table.
type revision struct {
	ID            int64  `json:"id"`
	Parent        int64  `json:"parent,omitempty"`
	Sequence      int64  `json:"sequence"`
	Time          int64  `json:"time_ms"`
	Operation     string `json:"operation"`
	Schema        int    `json:"schema"`
	List          string `json:"list"`
	ListBytes     int64  `json:"list_bytes"`
	ManifestBytes int64  `json:"manifest_bytes"`
	Files         int64  `json:"files"`
	Rows          int64  `json:"rows"`
	Bytes         int64  `json:"bytes"`
}

// published describes the table metadata file.
type published struct {
	Bytes    int64  `json:"bytes"`
	Checksum string `json:"checksum"`
}

// trash is a file that only states before Sequence need.
type trash struct {
	Sequence int64  `json:"sequence"`
	Name     string `json:"name"`
	Bytes    int64  `json:"bytes"`
}

// names returns the file and its copy, if it has one.
func (t trash) names() []string {
	if strings.HasSuffix(t.Name, ".avro") {
		return []string{t.Name, copyOf(t.Name)}
	}
	return []string{t.Name}
}

func (t trash) total() int64 { return t.Bytes * int64(len(t.names())) }

func copyOf(name string) string { return strings.Replace(name, metadataDir, copyDir, 1) }

// head returns the current revision. It is zero before the first.
func (t *table) head() revision {
	if t == nil || len(t.Revisions) == 0 {
		return revision{}
	}
	return t.Revisions[len(t.Revisions)-1]
}

func (t *table) hint() []byte { return strconv.AppendInt(nil, t.Version, 10) }

func (p *pointer) id() string {
	if len(p.Recent) == 0 {
		return ""
	}
	return p.Recent[len(p.Recent)-1]
}

// clone returns a copy that can be modified, apart from the elements of its tables' slices.
func (p *pointer) clone() *pointer {
	c := *p
	c.Recent, c.Trash, c.Losses = slices.Clone(p.Recent), slices.Clone(p.Trash), slices.Clone(p.Losses)
	c.Spared, c.Tables = map[string]int64{}, map[string]*table{}
	maps.Copy(c.Spared, p.Spared)
	for name, t := range p.Tables {
		c.Tables[name] = new(*t)
	}
	return &c
}

// bare returns the pointer with nothing but the current state of the tables.
func (p *pointer) bare() *pointer {
	c := p.clone()
	c.Trash, c.Stray, c.Recent = nil, 0, c.Recent[max(0, len(c.Recent)-1):]
	for _, t := range c.Tables {
		t.Revisions, t.Published = t.Revisions[max(0, len(t.Revisions)-1):], published{}
	}
	return c
}

type envelope struct {
	Magic    string          `json:"magic"`
	Format   int             `json:"format"`
	Checksum uint32          `json:"crc32c"`
	Pointer  json.RawMessage `json:"pointer"`
}

const magic = "sluice-iceberg"

func (e envelope) sum() uint32 {
	return crc32.Checksum(fmt.Appendf(nil, "%d%s", e.Format, e.Pointer), crc32.MakeTable(crc32.Castagnoli))
}

func (p *pointer) encode() []byte {
	e := envelope{Magic: magic, Format: 1, Pointer: mustJSON(p)}
	for _, t := range p.Tables {
		if t.Ranges {
			e.Format = format
		}
	}
	e.Checksum = e.sum()
	return mustJSON(e)
}

func mustJSON(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return data
}

func decodePointer(data []byte) (*pointer, error) {
	var e envelope
	p := &pointer{size: int64(len(data))}
	switch {
	case json.Unmarshal(data, &e) != nil || e.Magic != magic || e.Checksum != e.sum():
		return nil, fmt.Errorf("%w: its checksum does not match", ErrDamaged)
	case e.Format > format:
		return nil, fmt.Errorf("format %d: %w", e.Format, ErrNewer)
	case json.Unmarshal(e.Pointer, p) != nil || !p.valid():
		return nil, fmt.Errorf("%w: its contents are invalid", ErrDamaged)
	}
	return p, nil
}

// valid rules out panics, and deletions outside the tables.
func (p *pointer) valid() bool {
	for name, t := range p.Tables {
		if !tableName.MatchString(name) || t == nil || t.Schema < 0 || t.Schema >= len(t.Schemas) {
			return false
		}
		for _, schema := range t.Schemas {
			if _, err := fieldsByID(schema); err != nil {
				return false
			}
		}
		if slices.ContainsFunc(t.Revisions, func(r revision) bool { return !ownName.MatchString(r.List) }) {
			return false
		}
	}
	return !slices.ContainsFunc(p.Trash, func(t trash) bool {
		return !ownName.MatchString(t.Name) && !metadataName.MatchString(t.Name)
	})
}

// load reads and adopts the pointer. The caller has the turn.
func (w *Warehouse) load(ctx context.Context) error {
	for {
		data, version, err := w.store.Load(ctx, pointerName)
		if errors.Is(err, syscall.EIO) && !w.options.ReadOnly && w.discardPointer(ctx) {
			continue
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if w.current() != nil && version == w.version && (version != "" || w.recovered) {
			return nil
		}
		var p *pointer
		if err == nil {
			p, err = decodePointer(data)
		}
		if errors.Is(err, ErrNewer) {
			return fmt.Errorf("read %s from %s: %w", pointerName, w.store, err)
		}
		cause := err
		if cause != nil {
			if p, err = w.salvage(ctx); err != nil {
				return err
			}
			// Another process may have created the pointer and then the files that salvage has found.
			if _, now, err := w.store.Load(ctx, pointerName); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			} else if now != version {
				continue
			}
		}
		if w.version, w.recovered = version, cause != nil && p.Sequence > 0; w.recovered && p.id() != "" {
			w.repaired(pointerName, cause)
		}
		w.adopt(p)
		return nil
	}
}

// discardPointer deletes an unreadable pointer file, which no swap can replace, if a copy can take its place.
func (w *Warehouse) discardPointer(ctx context.Context) bool {
	if p, err := w.salvage(ctx); err != nil || p.id() == "" {
		return false
	}
	return w.store.Remove(ctx, pointerName) == nil
}
