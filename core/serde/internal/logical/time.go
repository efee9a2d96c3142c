package logical

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"time"

	"sluice/core/serde"
)

const (
	day         = 24 * time.Hour
	secondsADay = int64(day / time.Second)
	localLayout = "2006-01-02T15:04:05"
)

func number[T int | int64](n T) json.Number { return json.Number(strconv.FormatInt(int64(n), 10)) }

// hasFourDigitYear reports false for a time or date that RFC 3339 cannot express, such as PostgreSQL's infinity.
func hasFourDigitYear(v any) bool {
	year := 1
	switch t := v.(type) {
	case time.Time:
		year = t.Year()
	case serde.LocalTime:
		year = t.Year()
	case serde.Days:
		year = t.Time().Year()
	}
	return year >= 0 && year <= 9999
}

// timestamp is a number of units since 1970.
func timestamp(kind serde.Kind, unit time.Duration) *Type {
	perSecond, layout := int64(time.Second/unit), time.RFC3339
	if kind == serde.LocalTimestamp {
		layout = localLayout
	}
	at := func(n int64) time.Time { return time.Unix(n/perSecond, n%perSecond*int64(unit)).UTC() }
	return &Type{kind: kind, from: serde.Int64,
		decode: func(v any) (any, bool) {
			n, ok := integer(v)
			if kind == serde.LocalTimestamp {
				return serde.LocalTime{Time: at(n)}, ok
			}
			return at(n), ok
		},
		encode: func(s string) (any, bool) {
			t, err := time.Parse(layout, s)
			n := t.Unix()*perSecond + int64(t.Nanosecond())/int64(unit)
			return number(n), err == nil && at(n).Equal(t)
		}}
}

// avroLocalTime builds on package avro, which reads a local timestamp like one in UTC.
var avroLocalTime = &Type{kind: serde.LocalTimestamp, from: serde.Timestamp,
	decode: func(v any) (any, bool) {
		t, ok := v.(time.Time)
		return serde.LocalTime{Time: t}, ok
	},
	encode: func(s string) (any, bool) {
		_, err := time.Parse(localLayout, s)
		return s + "Z", err == nil
	}}

var timestampText = &Type{kind: serde.Timestamp, from: serde.String, decode: func(v any) (any, bool) {
	s, _ := v.(string)
	t, err := time.Parse(time.RFC3339, strings.Replace(strings.ToUpper(s), " ", "T", 1)) // the RFC allows both
	return t.UTC(), err == nil
}}

func daysOf(midnight time.Time) serde.Days { return serde.Days(midnight.Unix() / secondsADay) }

var dateText = &Type{kind: serde.Date, from: serde.String, decode: func(v any) (any, bool) {
	s, _ := v.(string)
	t, err := time.Parse(time.DateOnly, s)
	return daysOf(t), err == nil
}}

var days = &Type{kind: serde.Date, from: serde.Int64,
	decode: func(v any) (any, bool) {
		n, ok := integer(v)
		return serde.Days(n), ok && n == int64(int32(n))
	},
	encode: func(s string) (any, bool) {
		t, err := time.Parse(time.DateOnly, s)
		return number(int(daysOf(t))), err == nil
	}}

// dateMessage rejects the partial dates that google.type.Date also allows, such as a birthday without a year.
var dateMessage = &Type{kind: serde.Date, from: serde.Record,
	decode: func(v any) (any, bool) {
		y, m, d := int(integerMember(v, "year")), time.Month(integerMember(v, "month")), int(integerMember(v, "day"))
		t := time.Date(y, m, d, 0, 0, 0, 0, time.UTC)
		return daysOf(t), y >= 1 && y <= 9999 && t.Year() == y && t.Month() == m && t.Day() == d
	},
	encode: func(s string) (any, bool) {
		t, err := time.Parse(time.DateOnly, s)
		return serde.Object{{Name: "year", Value: t.Year()}, {Name: "month", Value: int(t.Month())},
			{Name: "day", Value: t.Day()}}, err == nil
	}}

func parseClock(s string) (time.Duration, bool) {
	if s == "24:00:00" {
		return day, true
	}
	t, err := time.Parse(localLayout, "1970-01-01T"+s)
	return time.Duration(t.UnixNano()), err == nil
}

// timeOfDay is a number of units since midnight.
func timeOfDay(unit time.Duration) *Type {
	return &Type{kind: serde.TimeOfDay, from: serde.Int64,
		decode: func(v any) (any, bool) {
			n, ok := integer(v)
			return serde.Clock(n * int64(unit)), ok && n >= 0 && n <= int64(day/unit)
		},
		encode: func(s string) (any, bool) {
			d, ok := parseClock(s)
			return number(int64(d / unit)), ok && d%unit == 0
		}}
}

var timeOfDayMessage = &Type{kind: serde.TimeOfDay, from: serde.Record,
	decode: func(v any) (any, bool) {
		h, m, s := integerMember(v, "hours"), integerMember(v, "minutes"), integerMember(v, "seconds")
		nanos := integerMember(v, "nanos")
		c := serde.Clock(((h*60+m)*60+s)*1e9 + nanos)
		return c, min(h, m, s, nanos) >= 0 && h <= 24 && max(m, s) < 60 && nanos < 1e9 && c <= serde.Clock(day)
	},
	encode: func(s string) (any, bool) {
		d, ok := parseClock(s)
		return serde.Object{{Name: "hours", Value: int(d / time.Hour)}, {Name: "minutes", Value: int(d / time.Minute % 60)},
			{Name: "seconds", Value: int(d / time.Second % 60)}, {Name: "nanos", Value: int(d % time.Second)}}, ok
	}}

// durationText builds on package protobuf, which reads a Duration as text.
var durationText = &Type{kind: serde.Duration, from: serde.String, decode: func(v any) (any, bool) {
	s, _ := v.(string)
	d, err := time.ParseDuration(s)
	return d, err == nil
}}

var microseconds = &Type{kind: serde.Duration, from: serde.Int64,
	decode: func(v any) (any, bool) {
		const limit = math.MaxInt64 / int64(time.Microsecond)
		n, ok := integer(v)
		return time.Duration(n) * time.Microsecond, ok && n >= -limit && n <= limit
	},
	encode: func(s string) (any, bool) {
		d, err := time.ParseDuration(s)
		return number(d.Microseconds()), err == nil && d%time.Microsecond == 0
	}}
