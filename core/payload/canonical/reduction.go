package canonical

import (
	"bytes"
	"errors"
	"math"
	"strconv"

	"sluice/core/payload"
)

// HeaderInterval is on a device's own message that has passed a dead band. It has the Interval of the message's
// readings, in decimal.
const HeaderInterval = "gateway.interval"

const (
	intervalField = `,"interval_ms":`
	// millisMax limits intervals and windows to a year, so that sums of times cannot overflow.
	millisMax = 366 * 24 * 3600 * 1000
	// countMax limits the readings of one aggregate, so that sums of counts cannot overflow.
	countMax = 1 << 40
)

// appendReduction appends the fields that a dead band or a window adds to a reading.
func appendReduction(dst []byte, r *payload.Reading) []byte {
	if r.Interval > 0 {
		dst = strconv.AppendInt(append(dst, intervalField...), r.Interval, 10)
	}
	if w := r.Window; w != nil {
		dst = strconv.AppendInt(append(dst, `,"window_ms":`...), w.Millis, 10)
		dst = strconv.AppendInt(append(dst, `,"count":`...), w.Count, 10)
		dst = strconv.AppendFloat(append(dst, `,"min":`...), w.Min, 'g', -1, 64)
		dst = strconv.AppendFloat(append(dst, `,"max":`...), w.Max, 'g', -1, 64)
		dst = strconv.AppendFloat(append(dst, `,"sum":`...), w.Sum, 'g', -1, 64)
	}
	if w := r.Window; w != nil && w.Ends {
		dst = strconv.AppendFloat(append(dst, `,"first":`...), w.First, 'g', -1, 64)
		dst = strconv.AppendFloat(append(dst, `,"last":`...), w.Last, 'g', -1, 64)
		dst = strconv.AppendInt(append(dst, `,"first_ms":`...), w.FirstMs, 10)
		dst = strconv.AppendInt(append(dst, `,"last_ms":`...), w.LastMs, 10)
	}
	return dst
}

var errAggregate = errors.New("invalid aggregate: window_ms and count must be positive, " +
	"and min, max and sum must be valid numbers")

func readReduction(doc *payload.Node, r *payload.Reading) error {
	number := func(name string, low, high float64) (float64, bool) {
		f, ok := doc.Lookup(name).Float()
		return f, ok && f >= low && f <= high
	}
	if interval, ok := number("interval_ms", 0, millisMax); ok {
		r.Interval = int64(interval)
	}
	if n := doc.Lookup("window_ms"); n == nil || n.Shape == payload.Null {
		return nil
	}
	millis, hasMillis := number("window_ms", 1, millisMax)
	count, hasCount := number("count", 1, countMax)
	low, hasMin := number("min", -payload.NumberMax, payload.NumberMax)
	high, hasMax := number("max", low, payload.NumberMax)
	sum, hasSum := doc.Lookup("sum").Float()
	if !hasMillis || !hasCount || !hasMin || !hasMax || !hasSum || !(math.Abs(sum) <= countMax*payload.NumberMax) {
		return errAggregate
	}
	r.Window = &payload.Window{Millis: int64(millis), Count: int64(count), Min: low, Max: high, Sum: sum}
	first, hasFirst := number("first", low, high)
	last, hasLast := number("last", low, high)
	firstMs, hasFirstMs := number("first_ms", 0, millis)
	lastMs, hasLastMs := number("last_ms", firstMs, millis)
	if w := r.Window; hasFirst && hasLast && hasFirstMs && hasLastMs {
		w.First, w.Last, w.FirstMs, w.LastMs, w.Ends = first, last, int64(firstMs), int64(lastMs), true
	}
	return nil
}

// windowStart applies a gateway's clock correction to the start of a window, if that was a time of the gateway's clock.
func windowStart(m *payload.Message, start int64, correction []byte) int64 {
	digits, _, _ := bytes.Cut(correction, []byte(" ")) // "guessed" may follow
	add, err := strconv.ParseInt(string(digits), 10, 64)
	switch {
	case err != nil: // the gateway's time is unknown; the timestamp is missing unless it is the device's
		return m.Time
	case m.Time == m.Arrival().UnixMilli():
		return start + add
	}
	return start
}

// Interval returns the Interval of a record's readings without decoding them, or 0.
func Interval(m *payload.Message) int64 {
	if !IsReading(m) {
		return IntervalHeader(m)
	}
	_, rest, _ := bytes.Cut(m.Value, []byte(intervalField)) // within a string, the quotes would be escaped
	return max(parseInterval(rest[:max(0, bytes.IndexAny(rest, ",}"))]), IntervalHeader(m))
}

// IntervalHeader returns the value of HeaderInterval, or 0.
func IntervalHeader(m *payload.Message) int64 { return parseInterval(m.Header(HeaderInterval)) }

func parseInterval(digits []byte) int64 {
	if len(digits) == 0 { // the usual case, for which ParseInt would allocate an error
		return 0
	}
	if ms, err := strconv.ParseInt(string(digits), 10, 64); err == nil && ms > 0 && ms <= millisMax {
		return ms
	}
	return 0
}

// IsFault reports whether a record is a reading without a value, such as that of a failed poll.
func IsFault(m *payload.Message) bool {
	return IsReading(m) && bytes.Contains(m.Value, []byte(`,"type":"none"`))
}
