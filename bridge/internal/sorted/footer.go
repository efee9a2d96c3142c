package sorted

import (
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// The Parquet footer is for other programs. This package never reads it.

var physical = [...]format.Type{
	Float: format.Double, Int: format.Int64, Bool: format.Boolean, Text: format.ByteArray, Time: format.Int64,
}

// rowGroup describes the chunks that the encoder holds, once they are written as g.
func (e *encoder) rowGroup(g *group) format.RowGroup {
	start := g.offset + int64(g.indexBytes)
	out := format.RowGroup{
		NumRows: g.rows, FileOffset: start, TotalCompressedSize: int64(len(e.data)),
		SortingColumns: []format.SortingColumn{{ColumnIdx: 0}, {ColumnIdx: 1}, {ColumnIdx: 2}},
		Columns:        make([]format.ColumnChunk, len(e.metas)),
	}
	for i, meta := range e.metas {
		if int64(e.chunks[i].pages[0].offset) != meta.DataPageOffset {
			meta.DictionaryPageOffset += start
		}
		meta.DataPageOffset += start
		out.TotalByteSize += meta.TotalUncompressedSize
		out.Columns[i].MetaData = meta
	}
	return out
}

func appendFooter(dst []byte, schema *Schema, groups []format.RowGroup) ([]byte, error) {
	columns := schema.All()
	meta := format.FileMetaData{
		Version: 2, RowGroups: groups, CreatedBy: "sluice version 1.0.0 (build sorted)",
		Schema: []format.SchemaElement{{Name: "table", NumChildren: thrift.New(int32(len(columns)))}},
	}
	for i := range groups {
		groups[i].Ordinal = int16(i)
		meta.NumRows += groups[i].NumRows
	}
	for i, c := range columns {
		meta.Schema = append(meta.Schema, schemaElement(c, i < len(keyColumns)))
		meta.ColumnOrders = append(meta.ColumnOrders, format.ColumnOrder{Value: &format.TypeDefinedOrder{}})
	}
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), &meta)
	return append(appendFixed(append(dst, footer...), uint64(len(footer)), 4), parquetMagic...), err
}

func schemaElement(c Column, required bool) format.SchemaElement {
	e := format.SchemaElement{
		Name: c.Name, FieldID: int32(c.ID), Type: thrift.New(physical[c.Type]),
		RepetitionType: thrift.New(format.Optional),
	}
	if required {
		e.RepetitionType = thrift.New(format.Required)
	}
	switch c.Type {
	case Text:
		e.ConvertedType, e.LogicalType.Value = thrift.New(deprecated.UTF8), &format.StringType{}
	case Time:
		e.ConvertedType = thrift.New(deprecated.TimestampMicros)
		e.LogicalType.Value = &format.TimestampType{
			IsAdjustedToUTC: true, Unit: format.TimeUnit{Value: &format.MicroSeconds{}},
		}
	}
	return e
}
