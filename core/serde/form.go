package serde

import (
	"fmt"
	"strings"
	"time"
)

// Form selects how DecodeAs represents a value.
type Form uint8

// The forms of decoded values.
const (
	// Plain is the result of Schema.Decode. It has no Kind after Map, so stored columns keep their types.
	Plain Form = iota
	// Typed has every type that the schema declares. A value that does not fit its type is an error. The Type of an Avro
	// union at the top is that of its branch.
	Typed
	// Lenient is like Typed, but a value that does not fit its type stays as in Plain. A JSON Schema document keeps its
	// numbers and its members as they were sent.
	Lenient
	// Reversible is for AppendJSON: Schema.Encode gives the same value back. It is like Lenient, but names the branch of
	// an Avro union where necessary, and leaves a JSON Schema document unchanged. Its Type is not meaningful.
	Reversible
)

// DecodeAs is Schema.Decode with a choice of form.
func DecodeAs(s Schema, form Form, data []byte) (Value, error) {
	if forms, ok := s.(interface {
		DecodeAs(Form, []byte) (Value, error)
	}); ok {
		return forms.DecodeAs(form, data)
	}
	return s.Decode(data)
}

// LocalTime is a date and a time of day without a time zone. The fields of Time, in UTC, are those of the wall clock.
type LocalTime struct{ time.Time }

// String returns the time as in RFC 3339, without an offset.
func (t LocalTime) String() string { return t.Format("2006-01-02T15:04:05.999999999") }

// Clock is a time of day in nanoseconds since midnight, up to and including 24 hours.
type Clock int64

// String returns a time such as 10:30:00.25.
func (c Clock) String() string {
	s := c / 1e9
	return trimFraction(fmt.Sprintf("%02d:%02d:%02d.%09d", int64(s/3600), int64(s/60%60), int64(s%60), int64(c%1e9)))
}

// seconds returns a duration as Protobuf's JSON does.
func seconds(d time.Duration) string {
	sign, nanos := "", uint64(d)
	if d < 0 {
		sign, nanos = "-", -nanos
	}
	return trimFraction(fmt.Sprintf("%s%d.%09d", sign, nanos/1e9, nanos%1e9)) + "s"
}

func trimFraction(number string) string {
	return strings.TrimSuffix(strings.TrimRight(number, "0"), ".")
}
