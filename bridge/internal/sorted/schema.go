// Package sorted stores rows in Parquet files that are sorted by measure, device and time.
//
// It has a buffer for rows that are not written yet, a writer, a scan that merges files and buffers, and the choice
// of the files to merge. A merge is a scan whose output is written. Memory depends on the number of files that are
// read at once, not on their size. Every byte that a scan uses is covered by a checksum.
//
// The package reads only files that it wrote, and does not know which files belong to a table. All times are
// microseconds since 1970. DESIGN.md has the measurements, and FORMAT.md the layout.
package sorted

import (
	"slices"
	"strings"
)

// Type is the type of a column.
type Type uint8

// The types of columns. Time is set and read like Int.
const (
	Float Type = iota
	Int
	Bool
	Text
	Time
)

// String returns the type's name in an Iceberg schema.
func (t Type) String() string {
	return [...]string{"double", "long", "boolean", "string", "timestamptz"}[t]
}

// Column describes a column. ID is its Iceberg field id, by which a scan finds it in a file.
type Column struct {
	ID   int
	Name string
	Type Type
	Doc  string
}

// columnsMax is the number of value columns that fit in the mask of a row.
const columnsMax = 32

// keyColumns are the required columns with which every file begins, in sort order.
var keyColumns = [...]Column{
	{1, "measure", Text, "The name of the measure."},
	{2, "device_id", Text, "The id of the device."},
	{3, "time", Time, "The time of the reading, or the start of the interval."},
}

// Schema describes the rows of a table.
type Schema struct {
	// Columns are the value columns: at most 32, all optional, with ids from 4. Rows and runs address them by index.
	Columns []Column
	// Replace makes the rows of a newer file replace all older rows with the same measure, device and time.
	Replace bool
	// ShortSeries suits a table with few rows of each series in a file. Its pages are small and quick to decode,
	// because a query for scattered devices would otherwise decode all of them.
	ShortSeries bool
}

// All returns the three key columns, which are required, followed by the value columns.
func (s *Schema) All() []Column { return slices.Concat(keyColumns[:], s.Columns) }

// Key identifies a series.
type Key struct{ Measure, Device string }

func (k Key) compare(o Key) int {
	if k.Measure != o.Measure {
		return strings.Compare(k.Measure, o.Measure)
	}
	return strings.Compare(k.Device, o.Device)
}

// clone keeps a key that is stored for long from holding on to the dictionary that it was read from.
func (k Key) clone() Key { return Key{strings.Clone(k.Measure), strings.Clone(k.Device)} }

// File describes a written file. Its bounds are inclusive.
type File struct {
	Name     string // in the store; never used for other contents
	Size     int64
	Rows     int64
	Checksum string // SHA-256, in hexadecimal
	// Sequence is larger for newer rows. The files of one Write share it.
	Sequence int64

	MinMeasure, MaxMeasure string
	MinDevice, MaxDevice   string
	MinTime, MaxTime       int64
}

// extent bounds consecutive rows of a file, inclusively.
type extent struct {
	first, last      Key
	minTime, maxTime int64
	rows             int64
}

func (f *File) extent() extent {
	return extent{Key{f.MinMeasure, f.MinDevice}, Key{f.MaxMeasure, f.MaxDevice}, f.MinTime, f.MaxTime, f.Rows}
}
