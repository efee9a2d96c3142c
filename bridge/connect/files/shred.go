package files

import (
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"sluice/bridge/internal/columntype"
	"sluice/core/serde"
)

const (
	// nestingMax is the depth below which values are stored as JSON. Readers limit the nesting of a Parquet schema, and
	// a list takes two of its levels.
	nestingMax = 20
	// rowValuesMax limits the memory of one row. An absent element of a list has a null in each of its columns, so a
	// small record can have many values.
	rowValuesMax = 1 << 20
)

// column maps a part of a schema to Parquet. Every column is optional.
type column struct {
	serde.Type          // with the Kind that is stored
	children   []column // the fields of a record, or the element of a list or map
	first, end int      // the range of its leaf columns; the first of a map has the keys
}

// columnBuilder numbers leaf columns in the order of the Parquet schema.
type columnBuilder struct{ leaves int }

var leafNodes = map[serde.Kind]parquet.Node{
	serde.Any: parquet.String(), serde.String: parquet.String(), serde.Bytes: parquet.Leaf(parquet.ByteArrayType),
	serde.Bool: parquet.Leaf(parquet.BooleanType), serde.Int32: parquet.Int(32), serde.Int64: parquet.Int(64),
	serde.Uint64: parquet.Uint(64), serde.Float32: parquet.Leaf(parquet.FloatType),
	serde.Float64: parquet.Leaf(parquet.DoubleType), serde.Date: parquet.Date(),
	serde.Timestamp: parquet.Timestamp(parquet.Microsecond), // Spark cannot read nanoseconds

	serde.LocalTimestamp: parquet.TimestampAdjusted(parquet.Microsecond, false),
}

// storedType replaces the parts of a type that Parquet or its readers do not support.
func storedType(t serde.Type, depth int) *serde.Type {
	nested := t.Kind == serde.Record || t.Kind == serde.List || t.Kind == serde.Map
	switch {
	case nested && depth >= nestingMax, t.Kind == serde.Record && len(t.Fields) == 0: // Parquet has no empty groups
		return &serde.Type{Kind: serde.Any}
	case t.Kind == serde.Decimal && t.Precision > columntype.DecimalDigitsMax:
		return &serde.Type{Kind: serde.String}
	case t.Kind == serde.Record:
		t.Fields = storedFields(t.Fields, depth+1)
	case nested:
		t.Elem = storedType(*t.Elem, depth+1)
	}
	return &t
}

func storedFields(fields []serde.Field, depth int) (stored []serde.Field) {
	for _, f := range fields {
		stored = append(stored, serde.Field{Name: f.Name, Type: storedType(*f.Type, depth), Number: f.Number})
	}
	return stored
}

// build takes a stored type whose fields have unique names.
func (b *columnBuilder) build(t *serde.Type) (c column, node parquet.Node) {
	c = column{Type: *t, first: b.leaves}
	switch c.Kind {
	case serde.Record:
		c.children, node = b.group(t.Fields)
	case serde.List:
		element, elementNode := b.build(t.Elem)
		c.children, node = []column{element}, parquet.List(elementNode)
	case serde.Map:
		b.leaves++
		element, elementNode := b.build(t.Elem)
		c.children, node = []column{element}, parquet.Map(parquet.String(), elementNode)
	case serde.Decimal:
		b.leaves++
		node = parquet.Decimal(t.Scale, t.Precision, parquet.FixedLenByteArrayType(decimalBytes(t.Precision)))
	default:
		b.leaves++
		node = leafNodes[c.Kind]
	}
	c.end = b.leaves
	return c, parquet.Optional(node)
}

func (b *columnBuilder) group(fields []serde.Field) (columns []column, _ parquet.Node) {
	g := orderedGroup{Group: parquet.Group{}}
	for _, f := range fields {
		c, node := b.build(f.Type)
		columns, g.Group[f.Name] = append(columns, c), node
		g.fields = append(g.fields, parquet.Group{f.Name: node}.Fields()...)
	}
	return columns, g
}

// orderedGroup keeps the order of the fields, which a parquet.Group sorts by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (g orderedGroup) Fields() []parquet.Field { return g.fields }

// levels are the repetition and definition levels of Parquet, and the number of enclosing lists and maps.
type levels struct{ repetition, definition, lists int }

// element returns the levels inside element i of a list or map.
func (l levels) element(i int) levels {
	if l.definition, l.lists = l.definition+1, l.lists+1; i > 0 {
		l.repetition = l.lists
	}
	return l
}

// shredder splits a nested value into the values of its leaf columns.
type shredder struct {
	leaves []parquet.Row
	count  int
	path   []any        // the names and indexes that lead to the current value
	extra  serde.Object // undeclared properties, named by their path
}

func (s *shredder) add(leaf int, v parquet.Value, l levels) {
	s.leaves[leaf] = append(s.leaves[leaf], v.Level(l.repetition, l.definition, leaf))
	s.count++
}

func (s *shredder) addNulls(c *column, l levels) {
	for leaf := c.first; leaf < c.end; leaf++ {
		s.add(leaf, parquet.NullValue(), l)
	}
}

// member adds the value of a field or an element.
func (s *shredder) member(name any, c *column, v any, l levels) error {
	s.path = append(s.path, name)
	defer func() { s.path = s.path[:len(s.path)-1] }()
	return s.value(c, v, l)
}

// pathEscaper keeps the path of a name with a dot distinct from that of a nested name.
var pathEscaper = strings.NewReplacer(`\`, `\\`, ".", `\.`)

func (s *shredder) pathText(more ...any) string {
	var parts []string
	for _, part := range slices.Concat(s.path, more) {
		parts = append(parts, pathEscaper.Replace(fmt.Sprint(part)))
	}
	return strings.Join(parts, ".")
}

func (s *shredder) value(c *column, v any, l levels) error {
	if s.count > rowValuesMax {
		return fmt.Errorf("the row has more than %d values, which is the limit for one Parquet row", rowValuesMax)
	}
	if v == nil {
		s.addNulls(c, l)
		return nil
	}
	l.definition++
	switch c.Kind {
	case serde.Record:
		return s.record(c.children, v.(serde.Object), l)
	case serde.List:
		return s.list(c, v.([]any), l)
	case serde.Map:
		return s.entries(c, v.(serde.Object), l)
	}
	value, err := leafValue(c, v)
	if err != nil {
		return fmt.Errorf("field %.100q: %w", s.pathText(), err)
	}
	s.add(c.first, value, l)
	return nil
}

func (s *shredder) record(fields []column, object serde.Object, l levels) error {
	for i := range fields {
		if i >= len(object) { // a tombstone
			s.addNulls(&fields[i], l)
		} else if err := s.member(object[i].Name, &fields[i], object[i].Value, l); err != nil {
			return err
		}
	}
	for _, m := range object[min(len(fields), len(object)):] {
		s.extra = append(s.extra, serde.Member{Name: s.pathText(m.Name), Value: m.Value})
	}
	return nil
}

func (s *shredder) list(c *column, elements []any, l levels) error {
	if len(elements) == 0 {
		s.addNulls(c, l)
	}
	for i, v := range elements {
		if err := s.member(i, &c.children[0], v, l.element(i)); err != nil {
			return err
		}
	}
	return nil
}

// entries adds a map. The last entry of a key applies, because DuckDB rejects a whole file that repeats a key.
func (s *shredder) entries(c *column, entries serde.Object, l levels) error {
	if len(entries) == 0 {
		s.addNulls(c, l)
	}
	last, added := make(map[string]int, len(entries)), 0
	for i, e := range entries {
		last[e.Name] = i
	}
	for i, e := range entries {
		if last[e.Name] != i {
			continue
		}
		s.add(c.first, parquet.ByteArrayValue([]byte(e.Name)), l.element(added))
		if err := s.member(e.Name, &c.children[0], e.Value, l.element(added)); err != nil {
			return err
		}
		added++
	}
	return nil
}

func leafValue(c *column, v any) (parquet.Value, error) {
	if c.Kind == serde.Any {
		return parquet.ByteArrayValue(serde.AppendJSON(nil, v)), nil
	}
	switch v := v.(type) {
	case serde.Days:
		return parquet.Int32Value(int32(v)), nil
	case serde.Scaled:
		if c.Kind == serde.String {
			return parquet.ByteArrayValue([]byte(v.String())), nil
		}
		return decimalValue(v, c.Precision)
	case uint64:
		if c.Kind == serde.Decimal {
			return decimalValue(serde.Scaled{Unscaled: new(big.Int).SetUint64(v)}, c.Precision)
		}
	case serde.Clock:
		return parquet.Int64Value(time.Duration(v).Microseconds()), nil
	case time.Duration:
		return parquet.Int64Value(v.Microseconds()), nil
	case serde.LocalTime:
		return leafValue(c, v.Time)
	case time.Time:
		if time.UnixMicro(v.UnixMicro()).Unix() != v.Unix() {
			return parquet.Value{}, fmt.Errorf("the year %d is out of range for a timestamp", v.Year())
		}
		return parquet.Int64Value(v.UnixMicro()), nil
	}
	return parquet.ValueOf(v), nil
}

func powerOfTen(n int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

// decimalBytes returns the size of a decimal with its sign.
func decimalBytes(precision int) int { return powerOfTen(precision).BitLen()/8 + 1 }

// decimalValue returns the unscaled value in big-endian two's complement.
func decimalValue(v serde.Scaled, precision int) (parquet.Value, error) {
	if v.Unscaled.CmpAbs(powerOfTen(precision)) >= 0 {
		return parquet.Value{}, fmt.Errorf("the decimal %.50s has more than the %d digits that the schema allows",
			v, precision)
	}
	size := decimalBytes(precision)
	complement := new(big.Int).Mod(v.Unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*size)))
	return parquet.FixedLenByteArrayValue(complement.FillBytes(make([]byte, size))), nil
}
