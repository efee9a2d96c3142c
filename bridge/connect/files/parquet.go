package files

import (
	"bufio"
	"encoding/binary"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"strconv"
	"time"

	"github.com/parquet-go/parquet-go"

	"sluice/bridge/connect"
)

// integerBytes is the size of a decimal with 20 digits, which holds both signed and unsigned 64-bit integers.
const integerBytes = 9

// schemaOf builds the schema from a struct type, because a parquet.Group would sort the columns by name.
func schemaOf(optional connect.Columns, nullableValue bool) *parquet.Schema {
	var fields []reflect.StructField
	add := func(tag string, zero any) {
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", len(fields)), Type: reflect.TypeOf(zero),
			Tag: reflect.StructTag(`parquet:"` + tag + `"`)})
	}
	add("time,timestamp(millisecond)", time.Time{})
	add("zone,dict", "")
	add("measure,dict", "")
	add("device,dict", "")
	if nullableValue {
		add("value,optional", 0.0)
	} else {
		add("value", 0.0)
	}
	add("unit,dict", "")
	for _, c := range optional {
		switch c.Type {
		case connect.NumberColumn:
			add(c.Name+",optional", 0.0)
		case connect.LongColumn:
			add(c.Name+",optional", int64(0))
		case connect.TimeColumn:
			add(c.Name+",timestamp(microsecond),optional", int64(0))
		case connect.IntegerColumn:
			add(c.Name+",decimal(0:20),optional", [integerBytes]byte{})
		default:
			add(c.Name+",dict,optional", "")
		}
	}
	return parquet.NewSchema("reading", parquet.SchemaOf(reflect.Zero(reflect.StructOf(fields)).Interface()))
}

// rowsInGroup bounds the memory that a file takes to write.
const rowsInGroup = 100_000

// writeParquet writes the readings of a gathered file as Parquet, and syncs them.
func writeParquet(from, to string, optional connect.Columns) error {
	in, err := os.Open(from)
	if err != nil {
		return fmt.Errorf("read a staging file: %w", err)
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return fmt.Errorf("write a Parquet file: %w", err)
	}
	defer out.Close()
	schema := schemaOf(optional, optional.HasText())
	w := parquet.NewWriter(out, schema, parquet.Compression(&parquet.Zstd), parquet.MaxRowsPerRowGroup(rowsInGroup))
	lines := csv.NewReader(bufio.NewReader(in))
	lines.ReuseRecord, lines.FieldsPerRecord = true, len(schema.Fields())
	for {
		cells, err := lines.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		var row parquet.Row
		if err == nil {
			row, err = parse(cells, optional, schema.Fields())
		}
		if err != nil {
			return fmt.Errorf("read the staging file %s: %w", from, err)
		}
		if _, err := w.WriteRows([]parquet.Row{row}); err != nil {
			return fmt.Errorf("write a Parquet file: %w", err)
		}
	}
	if err := errors.Join(w.Close(), out.Sync()); err != nil {
		return fmt.Errorf("write a Parquet file: %w", err)
	}
	return nil
}

// parse converts a gathered line to a row.
func parse(cells []string, optional connect.Columns, fields []parquet.Field) (parquet.Row, error) {
	const valueColumn, fixedColumns = 4, 6
	row := make(parquet.Row, len(cells))
	for i, text := range cells {
		var value parquet.Value
		var err error
		switch {
		case text == "" && fields[i].Optional():
			row[i] = parquet.NullValue().Level(0, 0, i)
			continue
		case i == 0:
			var at time.Time
			at, err = time.Parse(timeLayout, text)
			value = parquet.Int64Value(at.UnixMilli())
		case i == valueColumn:
			value, err = parseValue(text, connect.NumberColumn)
		case i < fixedColumns:
			value, err = parseValue(text, connect.TextColumn)
		default:
			if text, err = strconv.Unquote(text); err == nil {
				value, err = parseValue(text, optional[i-fixedColumns].Type)
			}
		}
		if err != nil {
			return nil, err
		}
		if row[i] = value.Level(0, 0, i); fields[i].Optional() {
			row[i] = value.Level(0, 1, i)
		}
	}
	return row, nil
}

func parseValue(text string, t connect.ColumnType) (parquet.Value, error) {
	switch t {
	case connect.NumberColumn:
		f, err := strconv.ParseFloat(text, 64)
		return parquet.DoubleValue(f), err
	case connect.LongColumn:
		i, err := strconv.ParseInt(text, 10, 64)
		return parquet.Int64Value(i), err
	case connect.TimeColumn:
		at, err := time.Parse(time.RFC3339, text)
		return parquet.Int64Value(at.UnixMicro()), err
	case connect.IntegerColumn: // big-endian two's complement
		if i, err := strconv.ParseInt(text, 10, 64); err == nil && i < 0 {
			return parquet.FixedLenByteArrayValue(binary.BigEndian.AppendUint64([]byte{0xff}, uint64(i))), nil
		}
		u, err := strconv.ParseUint(text, 10, 64)
		return parquet.FixedLenByteArrayValue(binary.BigEndian.AppendUint64([]byte{0}, u)), err
	}
	return parquet.ByteArrayValue([]byte(text)), nil
}
