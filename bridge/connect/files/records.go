package files

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"unique"

	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/columntype"
	"sluice/core/serde"
)

const (
	// layoutsMax limits the cached layouts. Topics have a few versions of a schema each.
	layoutsMax = 256
	// partitionKey is the name in date=YYYY-MM-DD. Readers add it as a column, which would hide a field of that name.
	partitionKey = "date"
	// extraColumn holds the properties that a JSON record has and its schema does not declare. It is the last column.
	extraColumn = "_extra"
)

// originFields are the columns that follow the fields of a record's schema.
var originFields = []serde.Field{
	{Name: "_timestamp", Type: &serde.Type{Kind: serde.Timestamp}},
	{Name: "_partition", Type: &serde.Type{Kind: serde.Int32}},
	{Name: "_offset", Type: &serde.Type{Kind: serde.Int64}},
	{Name: "_key", Type: &serde.Type{Kind: serde.Bytes}},
	{Name: "_schema_id", Type: &serde.Type{Kind: serde.String}},
	{Name: extraColumn, Type: &serde.Type{Kind: serde.String}},
}

// recordLayout is the layout of the records of one schema.
type recordLayout struct {
	*layout
	columns []column // the schema's fields, then originFields
	wrapped bool     // the schema is not a record, and its value is the only field
}

// recordLayouts converts records that have a schema to Parquet rows.
type recordLayouts struct {
	byType map[*serde.Type]*recordLayout
	latest map[string]*recordLayout // by topic; tombstones have no schema, and use this one

	inferred map[string]*serde.Type // by topic, for JSON without a schema
	portable bool                   // all types are replaced as for an Iceberg table
}

func newRecordLayout(t *serde.Type) *recordLayout {
	l := &recordLayout{wrapped: t != nil && t.Kind != serde.Record}
	var fields []serde.Field
	var name string
	if l.wrapped {
		fields = []serde.Field{{Name: "value", Type: t}}
	} else if t != nil {
		fields, name = t.Fields, t.Name
	}
	fields = storedFields(fields, 0)
	// The names are provisional until table.nameColumns. Rows share a file only if they will get the same ones.
	l.layout, l.columns = layoutOfFields(new(catalog).name(fields))
	identity, err := json.Marshal(fields)
	if err != nil {
		panic("BUG: encode the fields of a schema: " + err.Error())
	}
	l.layout.fields, l.layout.record, l.layout.columns = fields, name, unique.Make(name+string(identity))
	return l
}

// layoutOfFields returns the layout for stored fields with unique names.
func layoutOfFields(fields []serde.Field) (*layout, []column) {
	columns, root := new(columnBuilder).group(slices.Concat(fields, originFields))
	return parquetLayout(parquet.NewSchema("record", root)), columns
}

// layoutOf returns the layout for a type, which is nil for a tombstone.
func (ls *recordLayouts) layoutOf(topic string, t *serde.Type, portable bool) *recordLayout {
	if l := ls.latest[topic]; t == nil && l != nil {
		return l
	}
	if ls.byType[t] == nil {
		if ls.byType == nil || len(ls.byType) >= layoutsMax {
			ls.byType, ls.latest = map[*serde.Type]*recordLayout{}, map[string]*recordLayout{}
		}
		stored := t
		if portable && t != nil {
			stored = columntype.Portable(*t)
		}
		ls.byType[t] = newRecordLayout(stored)
	}
	ls.latest[topic] = ls.byType[t]
	return ls.byType[t]
}

func (ls *recordLayouts) convert(r *kgo.Record, schema serde.ID, v serde.Value) (row, error) {
	registered := schema != serde.ID{}
	if v.Type == nil && v.Data != nil {
		v = ls.infer(r.Topic, v.Data)
	}
	l := ls.layoutOf(r.Topic, v.Type, ls.portable || !registered)
	object, _ := v.Data.(serde.Object)
	if l.wrapped {
		object = serde.Object{{Name: "value", Value: v.Data}}
	}
	s := shredder{leaves: make([]parquet.Row, len(l.kinds))}
	fields := len(l.columns) - len(originFields)
	if err := s.record(l.columns[:fields], object, levels{}); err != nil {
		return row{}, err
	}
	var key, id, extra any
	if r.Key != nil {
		key = r.Key
	}
	if registered {
		id = schema.String()
	}
	if len(s.extra) > 0 {
		extra = string(serde.AppendJSON(nil, s.extra))
	}
	for i, value := range []any{r.Timestamp, r.Partition, r.Offset, key, id, extra} {
		if err := s.value(&l.columns[fields+i], value, levels{}); err != nil {
			return row{}, err
		}
	}
	return row{l.layout, dayOf(r.Timestamp), encodeRow(slices.Concat(s.leaves...))}, nil
}

// UsesSchemas implements connect.SchemaSink.
func (s *PartitionedSink) UsesSchemas() bool { return s.layout == nil }

// SetLogger implements connect.SchemaSink.
func (s *PartitionedSink) SetLogger(log *slog.Logger) { s.log = log }

// ConvertValue implements connect.SchemaSink.
func (s *PartitionedSink) ConvertValue(r *kgo.Record, schema serde.ID, v serde.Value) (_ any, size int, _ error) {
	one, err := s.records.convert(r, schema, v)
	if err != nil {
		return nil, 0, fmt.Errorf("convert the record to Parquet: %w", err)
	}
	return []row{one}, len(one.data), nil
}

var errNotDecoded = errors.New("the record cannot be written as a row, " +
	"because its value was not decoded with its schema")
