package iceberg

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// Type is an Iceberg type. Types with parameters are written as in the specification, such as "decimal(9, 2)".
type Type string

// The types without parameters.
const (
	Boolean     Type = "boolean"
	Int         Type = "int"
	Long        Type = "long"
	Float       Type = "float"
	Double      Type = "double"
	Date        Type = "date"
	Timestamp   Type = "timestamp"   // microseconds, without a zone
	Timestamptz Type = "timestamptz" // microseconds
	String      Type = "string"
	Binary      Type = "binary"
	Struct      Type = "struct"
	List        Type = "list" // has one field: the element
	Map         Type = "map"  // has two fields: the key and the value
)

// Field is a column, or a part of one. Its ID is the field id in the Parquet files.
type Field struct {
	ID       int     `json:"id"`
	Name     string  `json:"name"`
	Type     Type    `json:"type"`
	Required bool    `json:"required,omitempty"`
	Doc      string  `json:"doc,omitempty"`
	Fields   []Field `json:"fields,omitempty"` // of a Struct, List or Map
}

// Transform divides a table into partitions by a time, in UTC.
type Transform string

// The transforms.
const (
	Unpartitioned Transform = ""
	Day           Transform = "day"
	Month         Transform = "month"
)

// Spec defines a table. Only its fields and properties can change later.
type Spec struct {
	Fields      []Field
	Transform   Transform
	PartitionBy int   // the id of a top-level date or timestamp field, unless the table is unpartitioned
	SortBy      []int // the field ids by which every data file is sorted, ascending
	Properties  map[string]string
}

// fieldsByID returns all fields, including nested ones.
func fieldsByID(fields []Field) (map[int]Field, error) {
	all := map[int]Field{}
	for queue := slices.Clone(fields); len(queue) > 0; queue = queue[1:] {
		f := queue[0]
		if _, used := all[f.ID]; used || f.ID <= 0 {
			return nil, fmt.Errorf("field %s has the id %d: use a positive id that no other field has", f.Name, f.ID)
		}
		if f.Type == List && len(f.Fields) != 1 || f.Type == Map && len(f.Fields) != 2 {
			return nil, fmt.Errorf("field %s is a %s with %d fields", f.Name, f.Type, len(f.Fields))
		}
		all[f.ID], queue = f, append(queue, f.Fields...)
	}
	return all, nil
}

// define applies a Spec to a new or existing table.
func (t *table) define(s Spec) error {
	fields, err := fieldsByID(s.Fields)
	if err != nil {
		return err
	}
	if s.Transform != Unpartitioned &&
		!slices.Contains([]Type{Date, Timestamp, Timestamptz}, fields[s.PartitionBy].Type) {
		return fmt.Errorf("the partition field %d is not a date or timestamp", s.PartitionBy)
	}
	for _, id := range s.SortBy {
		if _, ok := fields[id]; !ok {
			return fmt.Errorf("the sort field %d does not exist", id)
		}
	}
	if len(t.Schemas) > 0 &&
		(s.Transform != t.Transform || s.PartitionBy != t.PartitionBy || !slices.Equal(s.SortBy, t.SortBy)) {
		return errors.New("the partitions and the sort order cannot change: use a new table")
	}
	if err := t.checkEvolution(fields); err != nil {
		return err
	}
	t.Transform, t.PartitionBy, t.SortBy, t.Properties = s.Transform, s.PartitionBy, s.SortBy, s.Properties
	t.Schema = slices.IndexFunc(t.Schemas, func(old []Field) bool { return reflect.DeepEqual(old, s.Fields) })
	if t.Schema < 0 {
		t.Schema, t.Schemas = len(t.Schemas), append(slices.Clip(t.Schemas), s.Fields)
	}
	return nil
}

// checkEvolution returns an error unless the files of all earlier schemas can be read with these fields.
func (t *table) checkEvolution(fields map[int]Field) error {
	if len(t.Schemas) == 0 {
		return nil
	}
	current, _ := fieldsByID(t.Schemas[t.Schema])
	names := map[int][]string{}
	for _, schema := range t.Schemas {
		earlier, _ := fieldsByID(schema)
		for id, f := range fields {
			old, existed := earlier[id]
			if existed {
				names[id] = append(names[id], old.Name)
			}
			switch {
			case existed && !Promotes(old.Type, f.Type):
				return fmt.Errorf("field %s cannot change from %s to %s: add a new field", f.Name, old.Type, f.Type)
			case f.Required && !old.Required && (existed || !inNewField(id, fields, earlier)):
				return fmt.Errorf("field %s is required, but existing rows may lack it: make it optional", f.Name)
			}
		}
	}
	for id, earlier := range names {
		if _, exists := current[id]; !exists && !slices.Contains(earlier, fields[id].Name) {
			return fmt.Errorf("field %s has the id of the removed field %s: use a new id", fields[id].Name, earlier[0])
		}
	}
	return nil
}

// inNewField reports whether the parent of a field is absent from an earlier schema.
func inNewField(id int, fields, earlier map[int]Field) bool {
	for _, parent := range fields {
		if slices.ContainsFunc(parent.Fields, func(f Field) bool { return f.ID == id }) {
			_, existed := earlier[parent.ID]
			return !existed
		}
	}
	return false
}

// Promotes reports whether a column of one type can be read as another, which may be the same.
func Promotes(from, to Type) bool {
	var precision, scale [2]int
	_, errFrom := fmt.Sscanf(string(from), "decimal(%d,%d)", &precision[0], &scale[0])
	_, errTo := fmt.Sscanf(string(to), "decimal(%d,%d)", &precision[1], &scale[1])
	return from == to || from == Int && to == Long || from == Float && to == Double ||
		cmp.Or(errFrom, errTo) == nil && scale[0] == scale[1] && precision[0] <= precision[1]
}

// lastFieldID is the highest id that any schema has used.
func (t *table) lastFieldID() (last int) {
	for _, schema := range t.Schemas {
		fields, _ := fieldsByID(schema)
		for id := range fields {
			last = max(last, id)
		}
	}
	return last
}
