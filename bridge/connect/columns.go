package connect

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/core/payload"
)

// ColumnType is the type of an optional column. Each sink maps it to a type of its own.
type ColumnType int

// The types of optional columns.
const (
	TextColumn    ColumnType = iota
	NumberColumn             // 64-bit floating point
	IntegerColumn            // from -2^63 to 2^64-1
	JSONColumn
	LongColumn // signed 64-bit
	TimeColumn // as in RFC 3339, with at most microseconds
)

// Column is an optional column of a table of readings.
type Column struct {
	Name string
	Type ColumnType
	// Cell returns the column's value as text, or false for NULL.
	Cell func(r *payload.Reading) (string, bool)
}

// Columns are the optional columns of a table. They follow time, zone, measure, device, value and unit.
type Columns []Column

const textColumn, qualityColumn = "text", "quality"

var optionalColumns = Columns{
	{"type", TextColumn, func(r *payload.Reading) (string, bool) { return r.Value.Kind().String(), true }},
	{textColumn, TextColumn, func(r *payload.Reading) (string, bool) { return valueOfKind(r, payload.Text) }},
	{"integer", IntegerColumn, func(r *payload.Reading) (string, bool) { return valueOfKind(r, payload.Integer) }},
	{"labels", JSONColumn, labels},
	{qualityColumn, TextColumn, func(r *payload.Reading) (string, bool) { return r.Quality, r.Quality != "" }},
	{"name", TextColumn, func(r *payload.Reading) (string, bool) { return r.Name, r.Name != "" }},
	{"lat", NumberColumn, coordinate(func(p *payload.Position) float64 { return p.Lat })},
	{"lon", NumberColumn, coordinate(func(p *payload.Position) float64 { return p.Lon })},
	{"window_count", NumberColumn, ofWindow(func(w *payload.Window) float64 { return float64(w.Count) })},
	{"window_min", NumberColumn, ofWindow(func(w *payload.Window) float64 { return w.Min })},
	{"window_max", NumberColumn, ofWindow(func(w *payload.Window) float64 { return w.Max })},
	{"window_sum", NumberColumn, ofWindow(func(w *payload.Window) float64 { return w.Sum })},
	{"window_first", NumberColumn, ofEnds(func(w *payload.Window) float64 { return w.First })},
	{"window_last", NumberColumn, ofEnds(func(w *payload.Window) float64 { return w.Last })},
}

// exactTime is not among optionalColumns, because a Parquet sink without a setting has all of those. It is NULL where
// every destination's time column is exact, and so costs most tables no space.
var exactTime = Column{"time_ns", LongColumn, func(r *payload.Reading) (string, bool) {
	nanos := r.At().UnixNano()
	return strconv.FormatInt(nanos, 10), r.Nanos != 0 && time.Unix(0, nanos).Equal(r.At())
}}

func ofEnds(of func(*payload.Window) float64) func(*payload.Reading) (string, bool) {
	cell := ofWindow(of)
	return func(r *payload.Reading) (string, bool) {
		if r.Window == nil || !r.Window.Ends {
			return "", false
		}
		return cell(r)
	}
}

func ofWindow(of func(*payload.Window) float64) func(*payload.Reading) (string, bool) {
	return func(r *payload.Reading) (string, bool) {
		if r.Window == nil {
			return "", false
		}
		return strconv.FormatFloat(of(r.Window), 'g', -1, 64), true
	}
}

func valueOfKind(r *payload.Reading, kind payload.Kind) (string, bool) {
	if r.Value.Kind() != kind {
		return "", false
	}
	return r.Value.String(), true
}

func labels(r *payload.Reading) (string, bool) {
	if len(r.Labels) == 0 {
		return "", false
	}
	object := make(map[string]string, len(r.Labels))
	for _, l := range r.Labels {
		object[l.Name] = l.Value
	}
	text, _ := json.Marshal(object) // strings always encode
	return string(text), true
}

func coordinate(of func(*payload.Position) float64) func(*payload.Reading) (string, bool) {
	return func(r *payload.Reading) (string, bool) {
		if r.Position == nil {
			return "", false
		}
		return strconv.FormatFloat(of(r.Position), 'g', -1, 64), true
	}
}

// ParseColumns returns the named columns in a fixed order, so that the order in a setting does not affect the layout.
func ParseColumns(names []string) (Columns, error) { return optionalColumns.parse(names) }

func (cs Columns) parse(names []string) (Columns, error) {
	known := cs.Names()
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("columns: unknown column %q: use %s", name, strings.Join(known, ", "))
		}
	}
	unwanted := func(c Column) bool { return !slices.Contains(names, c.Name) }
	return slices.DeleteFunc(slices.Clone(cs), unwanted), nil
}

// AllColumns returns every optional column that ParseColumns accepts.
func AllColumns() Columns { return slices.Clone(optionalColumns) }

// Names returns the names of the optional columns.
func (cs Columns) Names() (names []string) {
	for _, c := range cs {
		names = append(names, c.Name)
	}
	return names
}

// Header returns the names of all columns of the table.
func (cs Columns) Header() []string {
	return append([]string{"time", "zone", "measure", "device", "value", "unit"}, cs.Names()...)
}

// HasText reports whether the table stores text readings. Their value is NULL.
func (cs Columns) HasText() bool {
	return slices.ContainsFunc(cs, func(c Column) bool { return c.Name == textColumn })
}
