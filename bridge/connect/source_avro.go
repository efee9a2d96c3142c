package connect

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"sluice/bridge/internal/columntype"
	"sluice/bridge/registry"
	"sluice/core/serde"
	"sluice/core/serde/avro"
)

// rowEncoder writes the rows of one query as Avro. Each query registers its schema again, so the id stays valid after a
// restore of the registry.
type rowEncoder struct {
	registry *registry.Client
	subject  string

	columns *serde.Type
	names   []string // of the Avro fields
	schema  serde.Schema
	id      int32
}

func (e *rowEncoder) register(ctx context.Context, columns *serde.Type) (err error) {
	switch {
	case e.registry == nil || columns == nil:
		return errors.New("writing Avro requires a schema registry, and a source that describes its columns")
	case columns == e.columns:
		return nil
	}
	if err := e.describe(columns); err != nil {
		return err
	}
	e.id, err = e.registry.Register(ctx, e.subject, serde.Definition{Type: serde.Avro, Text: e.schema.Text()})
	return err
}

var avroTypes = map[serde.Kind]string{
	serde.Bool: `"boolean"`, serde.Int32: `"int"`, serde.Int64: `"long"`, serde.Float32: `"float"`,
	serde.Float64: `"double"`, serde.String: `"string"`, serde.Bytes: `"bytes"`,
	serde.Decimal:        `{"type":"bytes","logicalType":"big-decimal"}`,
	serde.UUID:           `{"type":"string","logicalType":"uuid"}`,
	serde.JSONText:       `{"type":"string","connect.name":"io.debezium.data.Json"}`,
	serde.Date:           `{"type":"int","logicalType":"date"}`,
	serde.TimeOfDay:      `{"type":"long","logicalType":"time-micros"}`,
	serde.Timestamp:      `{"type":"long","logicalType":"timestamp-micros"}`,
	serde.LocalTimestamp: `{"type":"long","logicalType":"local-timestamp-micros"}`,
}

// notInAvroName matches the characters that an Avro name cannot have.
var notInAvroName = regexp.MustCompile(`[^A-Za-z0-9_]`)

// describe builds the schema. Every field is nullable with a default, so adding or dropping a column is compatible.
func (e *rowEncoder) describe(columns *serde.Type) (err error) {
	var fields []string
	taken := map[string]bool{"": true}
	e.columns, e.names = columns, nil
	for _, c := range columns.Fields {
		taken[c.Name] = true
	}
	for _, c := range columns.Fields {
		name := notInAvroName.ReplaceAllString(c.Name, "_")
		if strings.IndexAny(name, "0123456789") == 0 {
			name = "_" + name
		}
		for name != c.Name && taken[name] {
			name += "_"
		}
		typ := avroTypes[c.Type.Kind]
		if c.Type.Precision > 0 {
			typ = fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d}`,
				c.Type.Precision, c.Type.Scale)
		}
		taken[name], e.names = true, append(e.names, name)
		fields = append(fields, fmt.Sprintf(`{"name":%q,"type":["null",%s],"default":null}`, name, typ))
	}
	text := `{"type":"record","name":"Row","namespace":"sluice","fields":[` + strings.Join(fields, ",") + `]}`
	if e.schema, err = avro.Parse(text, nil); err != nil {
		return fmt.Errorf("describe the table's columns in Avro: %w", err)
	}
	return nil
}

// encode returns the value of a record for the JSON of a row.
func (e *rowEncoder) encode(row []byte) ([]byte, error) {
	document, err := serde.ParseJSON(row)
	if err != nil {
		return nil, err
	}
	object, _ := document.(serde.Object)
	for i := range min(len(object), len(e.names)) {
		object[i] = serde.Member{Name: e.names[i], Value: avroValue(e.columns.Fields[i].Type.Kind, object[i].Value)}
	}
	data, err := e.schema.Encode("", serde.AppendJSON(nil, object))
	return serde.Frame(e.id, data), err
}

// avroValue gives the JSON of a column the form that Encode expects. It leaves an invalid value for Encode to reject.
func avroValue(kind serde.Kind, v any) any {
	text, isText := v.(string)
	switch {
	case v == nil:
	case kind == serde.JSONText || kind == serde.String && !isText:
		return string(serde.AppendJSON(nil, v))
	case kind == serde.Date && text == "infinity":
		return int32(columntype.InfiniteDate)
	case kind == serde.Date && text == "-infinity":
		return int32(-columntype.InfiniteDate)
	case kind == serde.Timestamp || kind == serde.LocalTimestamp: // the JSON of both is in UTC
		at, err := time.Parse(time.RFC3339, text)
		if text == "infinity" {
			at, err = columntype.InfiniteTime, nil
		} else if text == "-infinity" {
			at, err = columntype.MinusInfiniteTime, nil
		}
		if err == nil {
			return at.UnixMicro()
		}
	}
	return v
}
