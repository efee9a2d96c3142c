package iceberg

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
)

const hintName = metadataDir + "version-hint.text"

// metadataName matches table metadata files. Spark finds them by version-hint.text only if they have such names.
var metadataName = regexp.MustCompile(`^(` + tablePattern + `)/metadata/v(\d{1,18})\.metadata\.json$`)

func (t *table) metadataName(name string) string {
	return fmt.Sprintf("%s%sv%d.metadata.json", name, metadataDir, t.Version)
}

// pointerProperty is the table property that holds a copy of the pointer.
const pointerProperty = "sluice.pointer"

type object = map[string]any

// metadataJSON returns Iceberg's table metadata. Sluice only derives it from the pointer, for other programs.
func (t *table) metadataJSON(name string, extra map[string]string) object {
	schemas, snapshots, log := []object{}, []object{}, []object{}
	for id := range t.Schemas {
		schemas = append(schemas, t.schemaJSON(id))
	}
	for _, r := range t.Revisions {
		snapshots = append(snapshots, r.json(t.Location))
		log = append(log, object{"snapshot-id": r.ID, "timestamp-ms": r.Time})
	}
	order := []object{}
	for _, id := range t.SortBy {
		order = append(order,
			object{"source-id": id, "transform": "identity", "direction": "asc", "null-order": "nulls-first"})
	}
	// Without gc.enabled, Spark's maintenance procedures would delete the files that only Sluice knows.
	properties := map[string]string{"write.format.default": "parquet", "gc.enabled": "false"}
	maps.Copy(properties, t.Properties)
	maps.Copy(properties, extra)
	specs := []object{{"spec-id": 0, "fields": t.partitionJSON()}}
	if t.Ranges {
		specs = append(specs, object{"spec-id": rangeSpec, "fields": []object{}})
	}
	m := object{
		"format-version": 2, "table-uuid": t.UUID, "location": t.Location + "/" + name,
		"last-sequence-number": t.head().Sequence, "last-updated-ms": t.Updated, "last-column-id": t.lastFieldID(),
		"schemas": schemas, "current-schema-id": t.Schema,
		"partition-specs": specs, "default-spec-id": 0,
		"last-partition-id":     partitionFieldID - 1 + len(t.partitionJSON()),
		"sort-orders":           []object{{"order-id": t.sortOrder(), "fields": order}},
		"default-sort-order-id": t.sortOrder(),
		"properties":            properties, "snapshots": snapshots, "snapshot-log": log, "metadata-log": []object{},
	}
	if id := t.head().ID; id != 0 {
		m["current-snapshot-id"], m["refs"] = id, object{"main": object{"snapshot-id": id, "type": "branch"}}
	}
	return m
}

func (r revision) json(location string) object {
	text := func(n int64) string { return strconv.FormatInt(n, 10) }
	s := object{"snapshot-id": r.ID, "sequence-number": r.Sequence, "timestamp-ms": r.Time, "schema-id": r.Schema,
		"manifest-list": location + "/" + r.List,
		"summary": object{"operation": r.Operation, "total-records": text(r.Rows), "total-data-files": text(r.Files),
			"total-files-size": text(r.Bytes), "total-delete-files": "0", "total-position-deletes": "0",
			"total-equality-deletes": "0"}}
	if r.Parent != 0 {
		s["parent-snapshot-id"] = r.Parent
	}
	return s
}

// sortOrder is the id of the table's sort order. Iceberg reserves 0 for unsorted files.
func (t *table) sortOrder() int { return min(1, len(t.SortBy)) }

// partitionName is a valid Avro name that no column has.
func (t *table) partitionName() string {
	name := "partition_" + string(t.Transform)
	for slices.ContainsFunc(t.Schemas[t.Schema], func(f Field) bool { return f.Name == name }) {
		name += "_"
	}
	return name
}

func (t *table) partitionJSON() []object {
	if t.Transform == Unpartitioned {
		return []object{}
	}
	return []object{{"name": t.partitionName(), "transform": t.Transform, "source-id": t.PartitionBy,
		"field-id": partitionFieldID}}
}

func (t *table) schemaJSON(id int) object {
	schema := structJSON(t.Schemas[id])
	schema["schema-id"] = id
	return schema
}

func structJSON(fields []Field) object {
	list := make([]object, len(fields))
	for i, f := range fields {
		list[i] = object{"id": f.ID, "name": f.Name, "required": f.Required, "type": f.typeJSON()}
		if f.Doc != "" {
			list[i]["doc"] = f.Doc
		}
	}
	return object{"type": Struct, "fields": list}
}

func (f Field) typeJSON() any {
	switch f.Type {
	case Struct:
		return structJSON(f.Fields)
	case List:
		e := f.Fields[0]
		return object{"type": List, "element-id": e.ID, "element": e.typeJSON(), "element-required": e.Required}
	case Map:
		k, v := f.Fields[0], f.Fields[1]
		return object{"type": Map, "key-id": k.ID, "key": k.typeJSON(), "value-id": v.ID, "value": v.typeJSON(),
			"value-required": v.Required}
	}
	return f.Type
}
