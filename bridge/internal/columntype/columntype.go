// Package columntype maps the types of a record's schema to the column types of the sinks that create tables.
package columntype

import (
	"fmt"
	"math"
	"time"

	"sluice/core/serde"
)

const (
	// DecimalDigitsMax is the limit of Iceberg, DuckDB and Spark. Longer decimals are stored as text.
	DecimalDigitsMax = 38
	// unsignedDigits holds every unsigned 64-bit integer.
	unsignedDigits = 20
	// numericDigitsMax is PostgreSQL's limit for a declared precision.
	numericDigitsMax = 1000
)

// The values with which the table source represents PostgreSQL's infinite timestamps. Debezium uses these, or the
// limits of a 64-bit integer, which lie beyond them.
var (
	InfiniteTime      = time.UnixMicro(9223372036825200000).UTC()
	MinusInfiniteTime = time.UnixMicro(-9223372036832400000).UTC()
)

// InfiniteDate is the date "infinity". Its negation is "-infinity".
const InfiniteDate serde.Days = math.MaxInt32

var postgresTypes = map[serde.Kind]string{
	serde.Bool: "boolean", serde.Int32: "integer", serde.Int64: "bigint", serde.Uint64: "numeric(20)",
	serde.Float32: "real", serde.Float64: "double precision", serde.Decimal: "numeric",
	serde.String: "text", serde.Enum: "text", serde.UUID: "uuid", serde.Bytes: "bytea",
	serde.Timestamp: "timestamptz", serde.LocalTimestamp: "timestamp", serde.Date: "date", serde.TimeOfDay: "time",
	serde.Duration: "interval",
}

// Postgres returns the type of the column that the PostgreSQL sink creates for a field.
func Postgres(t *serde.Type) string {
	switch {
	case t.Kind == serde.Decimal && t.Precision > 0 && t.Precision <= numericDigitsMax:
		return fmt.Sprintf("numeric(%d, %d)", t.Precision, t.Scale)
	case t.Kind == serde.List && postgresTypes[t.Elem.Kind] != "":
		return Postgres(t.Elem) + "[]"
	case postgresTypes[t.Kind] != "":
		return postgresTypes[t.Kind]
	}
	return "jsonb"
}

// Portable replaces the types that Iceberg or one of its common readers lacks, also inside nested types. A time of day
// and a duration become microseconds.
func Portable(t serde.Type) *serde.Type {
	switch t.Kind {
	case serde.Uint64:
		t.Kind, t.Precision, t.Scale = serde.Decimal, unsignedDigits, 0
	case serde.TimeOfDay, serde.Duration:
		t.Kind = serde.Int64
	case serde.UUID, serde.Enum, serde.JSONText:
		t.Kind = serde.String
	case serde.Decimal:
		if t.Precision == 0 || t.Precision > DecimalDigitsMax {
			t.Kind, t.Precision, t.Scale = serde.String, 0, 0
		}
	case serde.List, serde.Map:
		t.Elem = Portable(*t.Elem)
	case serde.Record:
		fields := make([]serde.Field, len(t.Fields))
		for i, f := range t.Fields {
			f.Type = Portable(*f.Type)
			fields[i] = f
		}
		t.Fields = fields
	}
	return &t
}

var icebergTypes = map[serde.Kind]string{
	serde.Bool: "boolean", serde.Int32: "int", serde.Int64: "long", serde.Float32: "float", serde.Float64: "double",
	serde.String: "string", serde.Any: "string", serde.Bytes: "binary",
	serde.Timestamp: "timestamptz", serde.LocalTimestamp: "timestamp", serde.Date: "date",
	serde.Record: "struct", serde.List: "list", serde.Map: "map",
}

// Iceberg returns the type of the column that the Iceberg sink creates for a field, without its nested types.
func Iceberg(t *serde.Type) string {
	if t.Fields == nil && t.Elem == nil {
		t = Portable(*t)
	}
	if t.Kind == serde.Decimal {
		return fmt.Sprintf("decimal(%d, %d)", t.Precision, t.Scale)
	}
	return icebergTypes[t.Kind]
}
