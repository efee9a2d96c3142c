package timestamp

import (
	"errors"
	"slices"
	"strings"
	"time"

	"sluice/core/payload"
)

// NumberMin is less than any number that is a plausible time: it is the end of 2000 in seconds.
const NumberMin = 978_000_000

// FromValue reads a number or text as a time. A date without an offset is in zone.
func FromValue(v payload.Value, zone *time.Location, arrival time.Time) (time.Time, error) {
	const compactDigits = 14 // 20261220100000
	f, numeric := v.Float()
	if numeric && (v.Kind() != payload.Integer || f < 1e13 || len(v.Numeral()) < compactDigits) {
		return FromNumber(f, arrival)
	}
	return Parse(strings.TrimSpace(v.String()), zone, arrival)
}

// probe is a zone in which a date without an offset is a different time than in UTC.
var probe = time.FixedZone("", 3600)

var errNoZone = errors.New(`the time has no UTC offset; set "timezone" in the mappings file`)

// Resolve returns the time in a field, in milliseconds. If that time is invalid or ambiguous, it adds a warning to out
// and returns fallback.
func Resolve(in *payload.Input, n *payload.Node, fallback int64, out *payload.Batch) int64 {
	return ResolveExact(in, n, time.UnixMilli(fallback), out).UnixMilli()
}

// ResolveExact is like Resolve, but keeps the precision of the field.
func ResolveExact(in *payload.Input, n *payload.Node, fallback time.Time, out *payload.Batch) time.Time {
	arrival, zone := time.UnixMilli(in.Time), in.Timezone
	if zone == nil {
		zone = time.UTC
	}
	t, err := FromValue(n.Value, zone, arrival)
	if err == nil && in.Timezone == nil && n.Declared == payload.DeclaredLocalTime {
		out.Warn(`field %q: the schema declares a local time, which is read as UTC; set "timezone" in the mappings file`,
			payload.Abbreviate(n.Key))
	} else if err == nil && in.Timezone == nil && !hasOffset(n.Value, t, arrival) {
		// Only one time in a message can be the present.
		if isLocalTime(t, arrival) && (out.LocalTime == 0 || out.LocalTime == t.UnixMilli()) {
			out.LocalTime = t.UnixMilli()
			return fallback
		}
		err = errNoZone
	}
	if err != nil {
		out.Warn("field %q: %v; %s", payload.Abbreviate(n.Key), err, FallbackText(in, fallback.UnixMilli()))
		return fallback
	}
	out.Dated = true
	return Exact(t, n.Value)
}

// FallbackText ends a warning about an invalid time. It names the time that replaces it.
func FallbackText(in *payload.Input, fallback int64) string {
	if fallback == in.Time {
		return "the Kafka record's timestamp is used"
	}
	return "the enclosing object's time is used"
}

func hasOffset(v payload.Value, inUTC, arrival time.Time) bool {
	t, err := FromValue(v, probe, arrival)
	return err == nil && t.Equal(inUTC)
}

// isLocalTime reports whether a clock in some time zone showed t at the arrival. The record's time is then as good as
// the payload's, and no warning is needed.
func isLocalTime(t, arrival time.Time) bool {
	const tolerance = 2 * time.Minute
	d := t.Sub(arrival)
	offset := d.Round(15 * time.Minute)
	exists := offset%time.Hour == 0 && offset >= -11*time.Hour && offset <= 14*time.Hour ||
		slices.Contains(fractionalOffsets, offset.Hours())
	return exists && (d-offset).Abs() <= tolerance
}

// fractionalOffsets are those of the time zones that are not a whole number of hours from UTC.
var fractionalOffsets = []float64{-9.5, -3.5, -2.5, 3.5, 4.5, 5.5, 5.75, 6.5, 8.75, 9.5, 10.5, 12.75, 13.75}
