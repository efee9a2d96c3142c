package files

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"sluice/core/objstore"
	"sluice/core/serde"
)

const catalogFormat = 1

// catalog lists the columns that a topic's files have ever had. Readers combine files by column name, so a name is
// never reused for another field, or for a type that they cannot combine without loss. Entries are only added.
type catalog struct {
	Format  int             `json:"format"`
	Columns []*catalogEntry `json:"columns"`

	changed bool
	renamed [][]any // log attributes for the new columns that do not have their field's name
}

// catalogEntry is a column, or a member of a struct.
type catalogEntry struct {
	Field   string          `json:"field"`
	Name    string          `json:"name"`
	Types   []string        `json:"types"`
	Members []*catalogEntry `json:"members,omitempty"` // of the struct, which may be inside lists and maps
}

// catalogPath does not depend on the connector, because several may write to a topic's directory.
func catalogPath(topic string) string { return "_sluice/_columns/" + topic + ".json" }

var kindNames = map[serde.Kind]string{
	serde.Any: "json", serde.Bool: "boolean", serde.Int32: "int32", serde.Int64: "int64", serde.Uint64: "uint64",
	serde.Float32: "float", serde.Float64: "double", serde.String: "string", serde.Bytes: "bytes",
	serde.Timestamp: "timestamp", serde.Date: "date", serde.Decimal: "decimal", serde.Record: "struct",
	serde.List: "list", serde.Map: "map", serde.LocalTimestamp: "local_timestamp",
}

// typeName returns a name such as list_int32. It omits a struct's members and a decimal's precision, which may vary.
func typeName(t *serde.Type) string {
	switch t.Kind {
	case serde.List, serde.Map:
		return kindNames[t.Kind] + "_" + typeName(t.Elem)
	case serde.Decimal:
		return kindNames[t.Kind] + strconv.Itoa(t.Scale)
	}
	return kindNames[t.Kind]
}

// widens reports whether every value of one type is also a value of a larger one.
func widens(from, to string) bool {
	for _, pair := range [][2]string{{"int32", "int64"}, {"int32", "double"}, {"float", "double"}} {
		if outer, ok := strings.CutSuffix(from, pair[0]); ok && to == outer+pair[1] {
			return true
		}
	}
	return false
}

func (e *catalogEntry) accepts(typ string) bool {
	return !slices.ContainsFunc(e.Types, func(t string) bool { return t != typ && !widens(t, typ) && !widens(typ, t) })
}

// nameSet counts the uses of names in lower case, because SQL ignores case.
type nameSet map[string]int

// claim returns the name, with _, _2, _3 and so on appended if it is taken.
func (uses nameSet) claim(name string) string {
	unique := name
	for base := strings.ToLower(name); uses[strings.ToLower(unique)] > 0; uses[base]++ {
		if unique = name + "_"; uses[base] > 1 {
			unique += strconv.Itoa(uses[base])
		}
	}
	uses[strings.ToLower(unique)] = 1
	return unique
}

// name returns the stored fields of a schema with the names of their columns, and adds the columns that are new.
func (c *catalog) name(fields []serde.Field) []serde.Field {
	reserved := nameSet{"": 1, partitionKey: 1}
	for _, f := range originFields {
		reserved[f.Name] = 1
	}
	return c.nameFields(&c.Columns, fields, reserved, "")
}

func (c *catalog) nameFields(entries *[]*catalogEntry, fields []serde.Field, taken nameSet, path string) []serde.Field {
	byField := map[string][]*catalogEntry{}
	for _, e := range *entries {
		byField[e.Field], taken[strings.ToLower(e.Name)] = append(byField[e.Field], e), 1
	}
	named := make([]serde.Field, len(fields))
	for i, f := range fields {
		typ, earlier := typeName(f.Type), byField[f.Name]
		e := &catalogEntry{Field: f.Name, Name: f.Name}
		if at := slices.IndexFunc(earlier, func(e *catalogEntry) bool { return e.accepts(typ) }); at >= 0 {
			e = earlier[at]
		} else {
			if len(earlier) > 0 {
				e.Name += "_" + typ
			}
			if e.Name, *entries = taken.claim(e.Name), append(*entries, e); e.Name != f.Name {
				c.renamed = append(c.renamed, []any{"field", path + f.Name, "type", typ, "column", path + e.Name})
			}
		}
		if !slices.Contains(e.Types, typ) {
			e.Types, c.changed = append(e.Types, typ), true
		}
		named[i] = serde.Field{Name: e.Name, Type: c.nameMembers(e, *f.Type, path+e.Name+".")}
	}
	return named
}

func (c *catalog) nameMembers(e *catalogEntry, t serde.Type, path string) *serde.Type {
	switch t.Kind {
	case serde.Record:
		t.Fields = c.nameFields(&e.Members, t.Fields, nameSet{"": 1}, path)
	case serde.List, serde.Map:
		t.Elem = c.nameMembers(e, *t.Elem, path)
	}
	return &t
}

func (t *table) readCatalog(ctx context.Context, topic string) (*catalog, objstore.Version, error) {
	name, c := catalogPath(topic), &catalog{}
	data, version, err := t.store.Load(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return &catalog{Format: catalogFormat}, "", nil
	}
	if err != nil {
		return nil, "", err
	}
	err = json.Unmarshal(data, c)
	if c.Format > catalogFormat {
		return nil, "", fmt.Errorf("%s in %s was written by a later release (format version %d): upgrade sluice",
			name, t.store, c.Format)
	}
	if err != nil || c.Format != catalogFormat || !validEntries(c.Columns) {
		return nil, "", fmt.Errorf("the sink's column catalog %s in %s is corrupt: restore it, "+
			"or delete it so that the sink assigns the column names again",
			name, t.store)
	}
	return c, version, nil
}

func validEntries(entries []*catalogEntry) bool {
	names := nameSet{"": 1}
	return !slices.ContainsFunc(entries, func(e *catalogEntry) bool {
		return e == nil || names.claim(e.Name) != e.Name || !validEntries(e.Members)
	})
}

// nameColumns gives the files of records the column names of their topic's catalog. Buffered rows do not contain names.
func (t *table) nameColumns(ctx context.Context, b *batch, log *slog.Logger) error {
	byTopic := map[string][]*file{}
	for key, f := range b.files {
		if len(f.layout.fields) > 0 {
			byTopic[key.topic] = append(byTopic[key.topic], f)
		}
	}
	for topic, files := range byTopic {
		slices.SortFunc(files, func(a, b *file) int { return a.number - b.number }) // older records choose first
		var c *catalog
		var named map[*layout]*layout
		if err := retryConflicts(ctx, func() (err error) {
			var version objstore.Version
			if c, version, err = t.readCatalog(ctx, topic); err != nil {
				return err
			}
			named = map[*layout]*layout{}
			for _, f := range files {
				if named[f.layout] == nil {
					named[f.layout], _ = layoutOfFields(c.name(f.layout.fields))
				}
			}
			if !c.changed {
				return nil
			}
			data, err := json.Marshal(c)
			if err != nil {
				panic("BUG: encode the columns of a topic: " + err.Error())
			}
			return t.store.Swap(ctx, catalogPath(topic), data, version)
		}); err != nil {
			return err
		}
		for _, attributes := range c.renamed {
			log.With("topic", topic).Warn("column name conflict: writing a field under another column name, "+
				"because its own name is already used for a different field or type", attributes...)
		}
		for _, f := range files {
			f.layout = named[f.layout]
		}
	}
	return nil
}
