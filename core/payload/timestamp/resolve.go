package timestamp

import (
	"errors"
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

var errNoZone = errors.New(`the time has no offset; set "timezone" in the mappings file`)

// Resolve returns the time in a field, in milliseconds. If that time is invalid or ambiguous, it adds a warning to out
// and returns fallback.
func Resolve(in *payload.Input, n *payload.Node, fallback int64, out *payload.Batch) int64 {
	arrival, zone := time.UnixMilli(in.Time), in.Timezone
	if zone == nil {
		zone = time.UTC
	}
	t, err := FromValue(n.Value, zone, arrival)
	if err == nil && in.Timezone == nil && !hasOffset(n.Value, t, arrival) {
		if isLocalTime(t, arrival) {
			return fallback
		}
		err = errNoZone
	}
	if err != nil {
		out.Warn("field %q: %v; the record's time is used", payload.Abbreviate(n.Key), err)
		return fallback
	}
	return t.UnixMilli()
}

func hasOffset(v payload.Value, inUTC, arrival time.Time) bool {
	t, err := FromValue(v, probe, arrival)
	return err == nil && t.Equal(inUTC)
}

// isLocalTime reports whether a clock in some time zone showed t at the arrival. The record's time is then as good as
// the payload's, and no warning is needed.
func isLocalTime(t, arrival time.Time) bool {
	const tolerance, offsetStep, offsetMax = 2 * time.Minute, 15 * time.Minute, 14 * time.Hour
	d := t.Sub(arrival)
	return d.Abs() <= offsetMax+tolerance && (d-d.Round(offsetStep)).Abs() <= tolerance
}
