package aggregate

import "time"

// Step is the length of the intervals of a Calendar.
type Step uint8

// The steps.
const (
	Minute Step = iota
	Hour
	Day
	Month
)

const (
	minuteMs = 60_000
	hourMs   = 60 * minuteMs
	dayMs    = 24 * hourMs
)

// Calendar divides time into the minutes, hours, days or months of a time zone.
type Calendar struct {
	Step Step
	Zone *time.Location // nil is UTC
}

// Interval returns the start and the exclusive end of the interval that contains a time.
func (c Calendar) Interval(ms int64) (start, end int64) {
	switch {
	case c.Step == Minute:
		return divide(ms, minuteMs, 0)
	case c.Zone == nil && c.Step != Month:
		return divide(ms, [...]int64{Hour: hourMs, Day: dayMs}[c.Step], 0)
	case c.Zone == nil:
		c.Zone = time.UTC
	}
	t := time.UnixMilli(ms).In(c.Zone)
	if c.Step == Hour {
		_, offset := t.Zone()
		start, end = divide(ms, hourMs, int64(offset)*1000)
		// Daylight saving time on Lord Howe Island moves the clock by half an hour.
		from, to := t.ZoneBounds()
		if !from.IsZero() {
			start = max(start, from.UnixMilli())
		}
		if to.After(t) {
			end = min(end, to.UnixMilli())
		}
		return start, end
	}
	year, month, day := t.Date()
	months, days := time.Month(0), 1
	if c.Step == Month {
		day, months, days = 1, 1, 0
	}
	start, end = c.midnight(year, month, day), c.midnight(year, month+months, day+days)
	if ms >= end { // the clock was set back across midnight
		return c.Interval(c.midnight(year, month+months, day+days) + 2*hourMs)
	}
	return start, end
}

// Start returns the start of the interval that contains a time.
func (c Calendar) Start(ms int64) int64 {
	start, _ := c.Interval(ms)
	return start
}

// midnight returns the first instant of a date. In some zones, daylight saving time skips or repeats 00:00.
func (c Calendar) midnight(year int, month time.Month, day int) int64 {
	t := time.Date(year, month, day, 0, 0, 0, 0, c.Zone)
	from, to := t.ZoneBounds()
	if t.Day() != time.Date(year, month, day, 0, 0, 0, 0, time.UTC).Day() && t.Hour() > 12 {
		return to.UnixMilli()
	}
	if before := from.Add(-time.Second); !from.IsZero() && t.Sub(from) < 2*time.Hour && before.Day() == t.Day() {
		_, offset := before.Zone()
		start, _ := divide(before.UnixMilli(), dayMs, int64(offset)*1000)
		return start
	}
	return t.UnixMilli()
}

func divide(ms, length, offset int64) (start, end int64) {
	start = ms - ((ms+offset)%length+length)%length
	return start, start + length
}
