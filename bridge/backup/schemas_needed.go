package backup

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"sluice/core/record"
	"sluice/core/schemabackup"
	"sluice/core/serde"
)

// neededSchemas returns the registry's records for the topics of s: their subjects TOPIC-key and TOPIC-value, the
// schemas that their records name, and all that these reference.
func (r *restore) neededSchemas(ctx context.Context, s *State) ([]schemabackup.Record, error) {
	selection, err := newSchemaSelection(s.Schemas)
	if err != nil {
		return nil, err
	}
	for _, t := range s.Topics {
		for _, key := range slices.Concat(selection.bySubject[t.Name+"-key"], selection.bySubject[t.Name+"-value"]) {
			selection.addVersion(key)
		}
	}
	for i := range s.Topics {
		t := &s.Topics[i]
		for n, p := range t.Partitions {
			spans, _ := p.chain(r.copies[dirOf(t, n)+"/"+p.Copy], p.Start)
			for _, span := range spans {
				if err := r.eachRecord(ctx, span, selection.addNamedBy); err != nil {
					return nil, err
				}
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(s.Schemas), func(r schemabackup.Record) bool {
		return !selection.selected[r.Key]
	}), nil
}

func (r *restore) eachRecord(ctx context.Context, s span, visit func(record.Record)) error {
	data, err := r.Store.Get(ctx, s.object.Name)
	for err == nil && len(data) > 0 {
		var b record.Batch
		if b, data, err = record.Next(data); err == nil {
			err = b.Each(func(r record.Record) error {
				visit(r)
				return nil
			})
		}
	}
	return wrap(err, "find the schema ids in %s", s.object.Name)
}

// schemaSelection is a subset of the registry's records. core/schema/FORMAT.md describes their keys and values.
type schemaSelection struct {
	selected  map[string]bool // by key
	schemas   map[serde.ID]*storedSchema
	versions  map[string]storedVersion // by key
	bySubject map[string][]string      // keys of versions
	byID      map[int32][]string       // keys of versions
}

type storedSchema struct {
	ID         int32
	GUID       string
	References []serde.Reference
	selected   bool
}

type storedVersion struct {
	ID      int32
	subject string
}

func newSchemaSelection(records []schemabackup.Record) (*schemaSelection, error) {
	s := &schemaSelection{
		selected: map[string]bool{}, schemas: map[serde.ID]*storedSchema{}, versions: map[string]storedVersion{},
		bySubject: map[string][]string{}, byID: map[int32][]string{},
	}
	for _, r := range records {
		var err error
		switch parts := strings.SplitN(r.Key, "/", 3); {
		case parts[0] == "schema":
			schema := new(storedSchema)
			err = json.Unmarshal(r.Value, schema)
			s.schemas[serde.ID{Number: schema.ID}] = schema
			if guid, _ := hex.DecodeString(strings.ReplaceAll(schema.GUID, "-", "")); len(guid) == 16 {
				s.schemas[serde.ID{GUID: [16]byte(guid)}] = schema
			}
		case parts[0] == "version" && len(parts) == 3:
			v := storedVersion{subject: parts[2]}
			err = json.Unmarshal(r.Value, &v)
			s.versions[r.Key] = v
			s.bySubject[v.subject] = append(s.bySubject[v.subject], r.Key)
			s.byID[v.ID] = append(s.byID[v.ID], r.Key)
		}
		if err != nil {
			return nil, fmt.Errorf("the schema registry record %s in the backup is invalid: %w", r.Key, err)
		}
	}
	return s, nil
}

// addNamedBy adds the schemas of a record's key and value. One that no selected version has brings all its versions,
// because a schema is readable only through a subject.
func (s *schemaSelection) addNamedBy(r record.Record) {
	for _, part := range [...]struct {
		header string
		data   []byte
	}{{serde.KeyHeader, r.Key}, {serde.ValueHeader, r.Value}} {
		var header []byte
		for _, h := range r.Headers {
			if h.Key == part.header {
				header = h.Value
			}
		}
		id, _, ok := serde.Unframe(header, part.data)
		if schema := s.schemas[id]; ok && schema != nil && !schema.selected {
			s.addSchema(schema)
			for _, key := range s.byID[schema.ID] {
				s.addVersion(key)
			}
		}
	}
}

func (s *schemaSelection) addVersion(key string) {
	if v, ok := s.versions[key]; ok {
		s.selected[key], s.selected["settings/"+v.subject] = true, true
		s.addSchema(s.schemas[serde.ID{Number: v.ID}])
	}
}

func (s *schemaSelection) addSchema(schema *storedSchema) {
	if schema == nil || schema.selected {
		return
	}
	schema.selected, s.selected[fmt.Sprintf("schema/%d", schema.ID)] = true, true
	for _, r := range schema.References {
		s.addVersion(fmt.Sprintf("version/%d/%s", r.Version, r.Subject))
	}
}
