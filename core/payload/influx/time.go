package influx

import (
	"fmt"
	"math"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/timestamp"
)

// HeaderPrecision is the record header with the unit of a payload's timestamps, as ParsePrecision returns it. It also
// marks the payload as line protocol.
const HeaderPrecision = "ingest.precision"

// automatic is the precision of a request that states none.
const automatic = "auto"

var precisions = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "ms": time.Millisecond, "s": time.Second, "m": time.Minute,
	"h": time.Hour,
}

// ParsePrecision returns the value of HeaderPrecision for the precision parameter of InfluxDB 1 or 2.
func ParsePrecision(s string) (string, error) {
	switch s {
	case "", automatic:
		return automatic, nil
	case "n":
		return "ns", nil
	case "u", "µ", "µs":
		return "us", nil
	}
	if precisions[s] == 0 {
		return "", fmt.Errorf("invalid precision %q: use ns, us, ms, s, m or h", payload.Abbreviate(s))
	}
	return s, nil
}

// timeOf returns the point's time. If the timestamp is not plausible in the stated unit, its magnitude decides: clients
// state nanoseconds by default, whatever their users pass.
func (p *point) timeOf(unit time.Duration, recordTime int64) (time.Time, error) {
	arrival := time.UnixMilli(recordTime)
	n, err := p.parseTimestamp()
	if err != nil || p.timestamp == "" {
		return arrival, err
	}
	if n > 0 && n <= math.MaxInt64/int64(unit) {
		if t, err := timestamp.Check(time.Unix(0, n*int64(unit)), arrival); err == nil {
			return t, nil
		}
	}
	t, err := timestamp.FromNumber(float64(n), arrival)
	if err != nil {
		return arrival, err
	}
	return timestamp.Exact(t, payload.Int(n)), nil
}
