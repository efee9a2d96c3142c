// Package logical lists the types that a schema declares on top of another: Avro's logical types, those of Kafka
// Connect and Debezium, the well-known messages of Protobuf, and the formats of JSON Schema. The types that
// Schema.Decode knows, such as timestamp-millis in Avro, belong to their language.
package logical

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"sluice/core/serde"
)

// Type converts between the values of an underlying type and those of the declared one.
type Type struct {
	kind             serde.Kind
	precision, scale int // of a decimal, if the schema fixes them

	from   serde.Kind // Int64 includes Int32
	decode func(underlying any) (any, bool)
	encode func(text string) (underlying any, ok bool) // nil if both have the same JSON
}

var types = map[string]*Type{
	"time-millis":            timeOfDay(time.Millisecond),
	"time-micros":            timeOfDay(time.Microsecond),
	"local-timestamp-millis": avroLocalTime,
	"local-timestamp-micros": avroLocalTime,
	"local-timestamp-nanos":  avroLocalTime,
	"big-decimal":            bigDecimal,
	"uuid":                   uuid,

	"date-time": timestampText,
	"date":      dateText,

	"google.protobuf.Duration": durationText,
	"google.type.Date":         dateMessage,
	"google.type.TimeOfDay":    timeOfDayMessage,
	"google.type.Decimal":      googleDecimal,
	"confluent.type.Decimal":   confluentDecimal,

	"org.apache.kafka.connect.data.Date":      days,
	"org.apache.kafka.connect.data.Time":      timeOfDay(time.Millisecond),
	"org.apache.kafka.connect.data.Timestamp": timestamp(serde.Timestamp, time.Millisecond),
	"io.debezium.time.Date":                   days,
	"io.debezium.time.Time":                   timeOfDay(time.Millisecond),
	"io.debezium.time.MicroTime":              timeOfDay(time.Microsecond),
	"io.debezium.time.NanoTime":               timeOfDay(time.Nanosecond),
	"io.debezium.time.Timestamp":              timestamp(serde.LocalTimestamp, time.Millisecond),
	"io.debezium.time.MicroTimestamp":         timestamp(serde.LocalTimestamp, time.Microsecond),
	"io.debezium.time.NanoTimestamp":          timestamp(serde.LocalTimestamp, time.Nanosecond),
	"io.debezium.time.ZonedTimestamp":         timestampText,
	"io.debezium.time.MicroDuration":          microseconds,
	"io.debezium.data.Uuid":                   uuid,
	"io.debezium.data.Json":                   text(serde.JSONText, func(s string) bool { return json.Valid([]byte(s)) }),
	"io.debezium.data.Enum":                   text(serde.Enum, func(string) bool { return true }),
	"io.debezium.data.VariableScaleDecimal":   debeziumDecimal,
}

// Find returns the type of the first name that applies to the underlying kind, or nil.
func Find(underlying serde.Kind, names ...string) *Type {
	if underlying == serde.Int32 {
		underlying = serde.Int64
	}
	for _, name := range names {
		if t := types[name]; t != nil && t.from == underlying {
			return t
		}
	}
	return nil
}

// Describe returns the type of the converted values.
func (t *Type) Describe() *serde.Type {
	return &serde.Type{Kind: t.kind, Precision: t.precision, Scale: t.scale}
}

var expected = map[serde.Kind]string{
	serde.Timestamp: "an RFC 3339 time with a UTC offset", serde.Date: "a date", serde.TimeOfDay: "a time of day",
	serde.LocalTimestamp: "a timestamp", serde.Enum: "a string",
	serde.Duration: "a duration of at most 292 years", serde.UUID: "a UUID", serde.JSONText: "JSON",
	serde.Decimal: "a decimal number with the declared scale and at most 1,000 digits",
}

// Example returns the JSON of a value, or "" if any value of the underlying type can be encoded.
func (t *Type) Example() string {
	if t.encode == nil {
		return ""
	}
	return map[serde.Kind]string{
		serde.Timestamp: `"2026-01-31T10:00:00Z"`, serde.LocalTimestamp: `"2026-01-31T10:00:00"`,
		serde.Date: `"2026-01-31"`, serde.TimeOfDay: `"10:00:00"`, serde.Duration: `"1.5s"`, serde.Decimal: "19.90",
	}[t.kind]
}

// Decode converts a value of the underlying type. The Type may be nil.
func (t *Type) Decode(v any, form serde.Form, budget *serde.Budget) (any, error) {
	if t == nil || v == nil || form == serde.Plain {
		return v, nil
	}
	converted, ok := t.decode(v)
	if number, isDecimal := converted.(serde.Scaled); ok && isDecimal {
		if err := budget.Spend(1, number.Scale+t.scale+number.Unscaled.BitLen()/3); err != nil {
			return nil, err
		}
		if form == serde.Typed {
			converted, ok = t.rescale(number)
		}
	}
	switch {
	case ok && (form == serde.Typed || hasFourDigitYear(converted)):
		return converted, nil
	case form == serde.Typed:
		return nil, fmt.Errorf("expected %s, got %s", expected[t.kind], serde.Abbreviate(string(serde.AppendJSON(nil, v))))
	}
	return v, nil
}

// Underlying returns the JSON of the underlying type for that of a converted value, and any other JSON unchanged.
func (t *Type) Underlying(v any) (_ any, changed bool) {
	if t == nil || t.encode == nil {
		return v, false
	}
	s, ok := v.(string)
	if number, isNumber := v.(json.Number); isNumber && t.kind == serde.Decimal {
		s, ok = string(number), true
	}
	if ok {
		if underlying, ok := t.encode(s); ok {
			return underlying, true
		}
	}
	return v, false
}

func text(kind serde.Kind, valid func(string) bool) *Type {
	return &Type{kind: kind, from: serde.String, decode: func(v any) (any, bool) {
		s, ok := v.(string)
		return v, ok && valid(s)
	}}
}

var uuid = text(serde.UUID, func(s string) bool {
	const layout = "00000000-0000-0000-0000-000000000000"
	for i := range min(len(s), len(layout)) {
		if layout[i] == '-' && s[i] != '-' || layout[i] != '-' && !strings.Contains("0123456789abcdefABCDEF", s[i:i+1]) {
			return false
		}
	}
	return len(s) == len(layout)
})

func integer(v any) (int64, bool) {
	switch n := v.(type) {
	case int32:
		return int64(n), true
	case int64:
		return n, true
	}
	return serde.Integer(v)
}

// member returns a field of a record, or nil.
func member(record any, name string) any {
	object, _ := record.(serde.Object)
	v, _ := object.Get(name)
	return v
}

// integerMember returns an integer field of a message, where an absent one is 0.
func integerMember(message any, name string) int64 {
	n, _ := integer(member(message, name))
	return n
}
