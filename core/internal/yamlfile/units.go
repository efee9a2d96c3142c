package yamlfile

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	errSize     = errors.New("must be a size such as 65536, 512MiB or 20GB")
	errDuration = errors.New("must be a duration with a unit, such as 500ms, 30s, 10m, 12h or 7d")

	sizePattern  = regexp.MustCompile(`^(?i)(\d+(?:\.\d+)?) ?(?:([kmgt])(i)?)?b?(?:/s)?$`)
	durationPart = regexp.MustCompile(`(\d+(?:\.\d+)?) ?([a-zµ]+) ?`)
)

// ParseSize parses a number of bytes. kB, MB, GB and TB are powers of 1000, and KiB, MiB, GiB and TiB powers of 1024.
// Case does not matter, and the B is optional.
func ParseSize(text string) (int64, error) {
	m := sizePattern.FindStringSubmatch(text)
	if m == nil {
		return 0, errSize
	}
	size, _ := strconv.ParseFloat(m[1], 64) // the pattern admits only numbers; the range is checked below
	if m[2] != "" {
		base := 1000.0
		if m[3] != "" {
			base = 1024
		}
		size = math.Round(size * math.Pow(base, float64(1+strings.Index("kmgt", strings.ToLower(m[2])))))
	}
	if size >= math.MaxInt64 || size != math.Trunc(size) {
		return 0, errSize
	}
	return int64(size), nil
}

const day = 24 * time.Hour

var durationUnits = map[string]time.Duration{
	"ms": time.Millisecond,
	"s":  time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day,
	"w": 7 * day, "week": 7 * day, "weeks": 7 * day,
	"y": 365 * day, "year": 365 * day, "years": 365 * day,
}

// ParseDuration is like time.ParseDuration, but also accepts days, weeks and years (7d, 1d12h) and words (2 weeks).
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	if text == "" || durationPart.ReplaceAllString(text, "") != "" {
		return 0, errDuration
	}
	var total float64
	for _, m := range durationPart.FindAllStringSubmatch(text, -1) {
		n, _ := strconv.ParseFloat(m[1], 64) // as in ParseSize
		unit, ok := durationUnits[m[2]]
		if total += n * float64(unit); !ok || total >= math.MaxInt64 {
			return 0, errDuration
		}
	}
	return time.Duration(math.Round(total)), nil
}
