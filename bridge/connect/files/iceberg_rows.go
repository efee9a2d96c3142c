package files

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go"

	"sluice/bridge/internal/iceberg"
	"sluice/core/serde"
)

// fieldsKey is the key in a data file's metadata that has the table's columns at the time of writing, as JSON.
const fieldsKey = "sluice.columns"

// tableLayout returns the layout of a table's data files. Its encodings are those that Spark's vectorized reader has.
func tableLayout(fields []iceberg.Field) *layout {
	l := parquetLayout(parquet.NewSchema("table", groupOf(fields)))
	l.options = []parquet.WriterOption{parquet.DataPageVersion(1),
		parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.RLEDictionary),
		parquet.KeyValueMetadata(fieldsKey, string(mustJSON(fields)))}
	return l
}

func groupOf(fields []iceberg.Field) parquet.Node {
	g := orderedGroup{Group: parquet.Group{}}
	for _, f := range fields {
		g.Group[f.Name] = nodeOf(f)
		g.fields = append(g.fields, parquet.Group{f.Name: g.Group[f.Name]}.Fields()...)
	}
	return g
}

var leafKinds = map[iceberg.Type]serde.Kind{
	iceberg.Boolean: serde.Bool, iceberg.Int: serde.Int32, iceberg.Long: serde.Int64, iceberg.Float: serde.Float32,
	iceberg.Double: serde.Float64, iceberg.String: serde.String, iceberg.Binary: serde.Bytes, iceberg.Date: serde.Date,
	iceberg.Timestamptz: serde.Timestamp, iceberg.Timestamp: serde.LocalTimestamp,
}

// decimalOf returns the parameters of a decimal type. The precision of any other type is 0.
func decimalOf(t iceberg.Type) (precision, scale int) {
	_, _ = fmt.Sscanf(string(t), "decimal(%d,%d)", &precision, &scale)
	return precision, scale
}

func nodeOf(f iceberg.Field) parquet.Node {
	node := leafNodes[leafKinds[f.Type]]
	switch precision, scale := decimalOf(f.Type); {
	case f.Type == iceberg.Struct:
		node = groupOf(f.Fields)
	case f.Type == iceberg.List:
		node = parquet.List(nodeOf(f.Fields[0]))
	case f.Type == iceberg.Map:
		node = parquet.Map(nodeOf(f.Fields[0]), nodeOf(f.Fields[1]))
	case precision > 0:
		node = parquet.Decimal(scale, precision, parquet.FixedLenByteArrayType(decimalBytes(precision)))
	}
	if !f.Required {
		node = parquet.Optional(node)
	}
	return parquet.FieldID(node, f.ID)
}

// leafCount returns the number of a field's Parquet columns.
func leafCount(f iceberg.Field) (n int) {
	for _, child := range f.Fields {
		n += leafCount(child)
	}
	return max(1, n)
}

// conversion gives Parquet rows a table's current columns. It matches them by field id.
type conversion struct {
	leaves []leafSource
	starts []int // of each source column in the current row
	row    parquet.Row
}

// leafSource describes where the values of one Parquet column come from.
type leafSource struct {
	column int // of the source
	// A missing column has a null for each occurrence of the innermost struct that the source has. Any column of that
	// struct shows these occurrences, and parent has the levels at which it is present.
	missing bool
	parent  levels
	promote iceberg.Type // the new type, if it has changed
	bytes   int          // of a decimal
}

// newConversion takes source fields that are a subset of the table's, and whose types can be promoted to these.
func newConversion(table, source []iceberg.Field) *conversion {
	c := &conversion{}
	c.plan(table, source, 0, levels{})
	return c
}

func (c *conversion) plan(table, source []iceberg.Field, first int, parent levels) {
	type found struct {
		iceberg.Field
		first int
	}
	byID, next := make(map[int]found, len(source)), first
	for _, f := range source {
		byID[f.ID], next = found{f, next}, next+leafCount(f)
	}
	for _, f := range table {
		switch from, ok := byID[f.ID]; {
		case !ok:
			missing := leafSource{column: first, missing: true, parent: parent}
			c.leaves = append(c.leaves, slices.Repeat([]leafSource{missing}, leafCount(f))...)
		case f.Type == iceberg.Struct:
			c.plan(f.Fields, from.Fields, from.first, levels{definition: parent.definition + 1, lists: parent.lists})
		case f.Type == iceberg.List || f.Type == iceberg.Map:
			c.plan(f.Fields, from.Fields, from.first, levels{definition: parent.definition + 2, lists: parent.lists + 1})
		case f.Type != from.Type:
			precision, _ := decimalOf(f.Type)
			c.leaves = append(c.leaves, leafSource{column: from.first, promote: f.Type, bytes: decimalBytes(precision)})
		default:
			c.leaves = append(c.leaves, leafSource{column: from.first})
		}
	}
}

// convert takes a row that is sorted by column. The result is valid until the next call.
func (c *conversion) convert(source parquet.Row) parquet.Row {
	c.starts, c.row = c.starts[:0], c.row[:0]
	for i, v := range source {
		if v.RepetitionLevel() == 0 {
			c.starts = append(c.starts, i)
		}
	}
	c.starts = append(c.starts, len(source))
	for column, leaf := range c.leaves {
		for _, v := range source[c.starts[leaf.column]:c.starts[leaf.column+1]] {
			repetition, definition := v.RepetitionLevel(), v.DefinitionLevel()
			switch {
			case leaf.missing && repetition > leaf.parent.lists: // a further element of a list inside the struct
				continue
			case leaf.missing:
				v, definition = parquet.NullValue(), min(definition, leaf.parent.definition)
			case leaf.promote != "" && !v.IsNull():
				v = leaf.promoted(v)
			}
			c.row = append(c.row, v.Level(repetition, definition, column))
		}
	}
	return c.row
}

func (leaf leafSource) promoted(v parquet.Value) parquet.Value {
	switch leaf.promote {
	case iceberg.Long:
		return parquet.Int64Value(int64(v.Int32()))
	case iceberg.Double:
		return parquet.DoubleValue(float64(v.Float()))
	}
	digits := v.ByteArray()
	sign := bytes.Repeat([]byte{byte(int8(digits[0]) >> 7)}, leaf.bytes-len(digits))
	return parquet.FixedLenByteArrayValue(append(sign, digits...))
}

// bounds collects the ranges of a file's top-level integers and timestamps, with which readers skip files.
type bounds map[int]*bound // by Parquet column

type bound struct {
	field        int
	lower, upper int64
}

func newBounds(fields []iceberg.Field) bounds {
	all, column := bounds{}, 0
	for _, f := range fields {
		if f.Type == iceberg.Long || f.Type == iceberg.Timestamptz || f.Type == iceberg.Timestamp {
			all[column] = &bound{f.ID, math.MaxInt64, math.MinInt64}
		}
		column += leafCount(f)
	}
	return all
}

// add drops a column that has a null. The manifests do not count nulls, and a reader could assume that there are none.
func (all bounds) add(row parquet.Row) {
	for _, v := range row {
		if b := all[v.Column()]; b != nil && v.IsNull() {
			delete(all, v.Column())
		} else if b != nil {
			b.lower, b.upper = min(b.lower, v.Int64()), max(b.upper, v.Int64())
		}
	}
}

func (all bounds) result() (list []iceberg.Bound) {
	for _, b := range all {
		list = append(list, iceberg.LongBound(b.field, b.lower, b.upper))
	}
	slices.SortFunc(list, func(a, b iceberg.Bound) int { return a.Field - b.Field })
	return list
}
