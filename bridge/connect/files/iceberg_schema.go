package files

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice/bridge/internal/columntype"
	"sluice/bridge/internal/iceberg"
	"sluice/core/serde"
)

// The properties of a table.
const (
	topicProperty   = "sluice.topic"
	rowsProperty    = "sluice.rows"
	originsProperty = "sluice.fields"
)

const (
	// partitionFieldID is the id of the first column that a table gets: time, or _timestamp.
	partitionFieldID = 1
	// jsonDoc marks a string column that holds JSON, so that it is not shared with plain strings.
	jsonDoc = "JSON"
)

// reservedColumns are the names of Spark's metadata columns, and of the partition field.
var reservedColumns = []string{"", "_partition", "_file", "_pos", "_spec_id", "_deleted", "_row_id",
	"_last_updated_sequence_number", "partition_day"}

var notInColumnName = regexp.MustCompile(`[^\pL\pN_]`)

// origin identifies the field whose values a column holds.
type origin struct {
	Names  []string `json:"names"`            // that the field has had, the latest last
	Number string   `json:"number,omitempty"` // the Protobuf message and the field's number
}

// tableSchema is a table's columns while they are being extended. Columns are never removed, and ids never reused.
type tableSchema struct {
	topic, rows string
	fields      []iceberg.Field
	fixed       []iceberg.Field // the columns of originFields, which come last
	origins     map[int]origin
	lastID      int
	renamed     [][]any // log attributes for the new columns that do not have their field's name
}

// readSchema returns the schema of a topic's table, which need not exist.
func readSchema(snapshot *iceberg.Snapshot, topic, rows string) (*tableSchema, error) {
	name := tableName(topic)
	spec, lastID := snapshot.Spec(name)
	t := &tableSchema{topic: topic, rows: rows, origins: map[int]origin{}, lastID: lastID}
	if rows == Records {
		for i, f := range originFields {
			t.fixed = append(t.fixed, iceberg.Field{ID: partitionFieldID + i, Type: icebergType(f.Type),
				Name: strings.Replace(f.Name, "_partition", "_kafka_partition", 1)})
		}
	}
	switch p := spec.Properties; {
	case lastID == 0:
		t.lastID = len(t.fixed)
		return t, nil
	case p[topicProperty] != topic || p[rowsProperty] != rows:
		return nil, fmt.Errorf("table %s has the %s of topic %s, not the %s of topic %s: use another location",
			name, p[rowsProperty], p[topicProperty], rows, topic)
	}
	if err := json.Unmarshal([]byte(spec.Properties[originsProperty]), &t.origins); err != nil {
		return nil, fmt.Errorf("read the property %s of table %s: %w", originsProperty, name, err)
	}
	t.fields = cloneFields(spec.Fields[:len(spec.Fields)-len(t.fixed)])
	return t, nil
}

func cloneFields(fields []iceberg.Field) []iceberg.Field {
	fields = slices.Clone(fields)
	for i := range fields {
		fields[i].Fields = cloneFields(fields[i].Fields)
	}
	return fields
}

func (t *tableSchema) spec() iceberg.Spec {
	return iceberg.Spec{Fields: slices.Concat(t.fields, t.fixed), Transform: iceberg.Day, PartitionBy: partitionFieldID,
		Properties: map[string]string{topicProperty: t.topic, rowsProperty: t.rows,
			originsProperty: string(mustJSON(t.origins))}}
}

// evolve gives the table a column for each field of a layout. It returns the ids of these columns, in the layout's
// order and nesting.
func (t *tableSchema) evolve(l *layout) []iceberg.Field {
	taken := nameSet{}
	for _, name := range reservedColumns {
		taken[name] = 1
	}
	for _, f := range t.fixed {
		taken[f.Name] = 1
	}
	return append(t.evolveFields(&t.fields, l.fields, l.record, taken, ""), t.fixed...)
}

func (t *tableSchema) evolveFields(
	columns *[]iceberg.Field, fields []serde.Field, record string, taken nameSet, path string,
) []iceberg.Field {
	for _, c := range *columns {
		taken[strings.ToLower(c.Name)] = 1
	}
	used := make([]iceberg.Field, len(fields))
	for i, at := range t.match(*columns, fields, record) {
		f := fields[i]
		if at < 0 {
			at, *columns = len(*columns), append(*columns, t.newColumn("", f.Type))
		}
		c := &(*columns)[at]
		if o := t.origins[c.ID]; !slices.Contains(o.Names, f.Name) { // a new or renamed field
			name := notInColumnName.ReplaceAllString(f.Name, "_")
			if slices.ContainsFunc(*columns, func(other iceberg.Field) bool { return t.latestName(other) == f.Name }) {
				name += "_" + typeName(f.Type)
			}
			if c.Name = taken.claim(name); c.Name != f.Name {
				t.renamed = append(t.renamed, []any{"field", path + f.Name, "type", typeName(f.Type), "column", path + c.Name})
			}
			t.origins[c.ID] = origin{append(o.Names, f.Name), numberOf(record, f)}
		}
		used[i] = t.evolveColumn(c, f.Type, path+c.Name+".")
	}
	return used
}

func (t *tableSchema) latestName(c iceberg.Field) string {
	if names := t.origins[c.ID].Names; len(names) > 0 {
		return names[len(names)-1]
	}
	return "\x00"
}

func numberOf(record string, f serde.Field) string {
	if f.Number == 0 {
		return ""
	}
	return fmt.Sprint(record, "#", f.Number)
}

// match returns for each field the index of the column that can hold it, or -1. Stronger evidence is used first.
func (t *tableSchema) match(columns []iceberg.Field, fields []serde.Field, record string) []int {
	byNumber, byName, byAnyName := map[string][]int{}, map[string][]int{}, map[string][]int{}
	for i, c := range columns {
		o := t.origins[c.ID]
		if o.Number != "" {
			byNumber[o.Number] = append(byNumber[o.Number], i)
		}
		byName[t.latestName(c)] = append(byName[t.latestName(c)], i)
		for _, name := range o.Names {
			byAnyName[name] = append(byAnyName[name], i)
		}
	}
	matches, used := slices.Repeat([]int{-1}, len(fields)), make([]bool, len(columns))
	for _, candidates := range []func(f serde.Field) []int{
		func(f serde.Field) []int { return byNumber[numberOf(record, f)] },
		func(f serde.Field) []int { return byName[f.Name] },
		func(f serde.Field) []int { return byAnyName[f.Name] },
		func(f serde.Field) (all []int) {
			for _, alias := range f.Type.Aliases {
				all = append(all, byAnyName[alias]...)
			}
			return all
		},
	} {
		for i, f := range fields {
			for _, at := range candidates(f) {
				if matches[i] < 0 && !used[at] && holds(columns[at], f.Type) {
					matches[i], used[at] = at, true
				}
			}
		}
	}
	return matches
}

func icebergType(t *serde.Type) iceberg.Type { return iceberg.Type(columntype.Iceberg(t)) }

// holds reports whether a column can hold the values of a type, if necessary after a promotion.
func holds(c iceberg.Field, t *serde.Type) bool {
	typ := icebergType(t)
	switch {
	case c.Type == typ && t.Elem != nil:
		return holds(c.Fields[len(c.Fields)-1], t.Elem)
	case (c.Doc == jsonDoc) != (t.Kind == serde.Any):
		return false
	}
	return iceberg.Promotes(c.Type, typ) || iceberg.Promotes(typ, c.Type)
}

// newColumn returns a column with new ids. A struct has no members yet.
func (t *tableSchema) newColumn(name string, typ *serde.Type) iceberg.Field {
	t.lastID++
	c := iceberg.Field{ID: t.lastID, Name: name, Type: icebergType(typ)}
	switch typ.Kind {
	case serde.Any:
		c.Doc = jsonDoc
	case serde.List:
		c.Fields = []iceberg.Field{t.newColumn("element", typ.Elem)}
	case serde.Map:
		c.Fields = []iceberg.Field{t.newColumn("key", &serde.Type{Kind: serde.String}), t.newColumn("value", typ.Elem)}
		c.Fields[0].Required = true
	}
	return c
}

// evolveColumn extends a column that holds a type, and returns the part of it that the type uses.
func (t *tableSchema) evolveColumn(c *iceberg.Field, typ *serde.Type, path string) iceberg.Field {
	used := iceberg.Field{ID: c.ID, Type: icebergType(typ)}
	switch last := len(c.Fields) - 1; {
	case typ.Kind == serde.Record:
		used.Fields = t.evolveFields(&c.Fields, typ.Fields, typ.Name, nameSet{"": 1}, path)
	case typ.Elem != nil:
		used.Fields = append(slices.Clone(c.Fields[:last]), t.evolveColumn(&c.Fields[last], typ.Elem, path))
	case iceberg.Promotes(c.Type, used.Type):
		c.Type = used.Type
	}
	return used
}
