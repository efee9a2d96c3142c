package timestamp

import (
	"strconv"
	"strings"
	"time"

	"sluice/core/payload"
)

// Exact returns the time of a number since 1970 with all of its digits. t is that time in whole milliseconds, as
// FromNumber returns it. The decimal digits are the same in every unit, and have none of a float's rounding errors.
func Exact(t time.Time, number payload.Value) time.Time {
	const fractionDigits = 6 // of a millisecond
	digits, nanosMax := strings.TrimSpace(number.String()), 999_999
	if f, _ := number.Float(); number.Kind() == payload.Number { // it can be a little below the millisecond it means
		digits, nanosMax = strconv.FormatFloat(f, 'f', -1, 64), 999_000
	}
	digits = strings.Replace(digits, ".", "", 1)
	var buf [24]byte
	for _, ms := range [...]int64{t.UnixMilli(), t.UnixMilli() - 1} { // t may have been rounded up
		if fraction, ok := strings.CutPrefix(digits, string(strconv.AppendInt(buf[:0], ms, 10))); ok && fraction != "" {
			nanos, err := strconv.ParseUint((fraction + "00000")[:fractionDigits], 10, 32)
			if err == nil && int(nanos) <= nanosMax {
				return time.UnixMilli(ms).Add(time.Duration(nanos))
			}
		}
	}
	return t
}
