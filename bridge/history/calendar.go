package history

import "time"

// Resolution is how long a time each point sums up.
type Resolution uint8

// The resolutions. Days are those of the process's time zone.
const (
	Minute Resolution = iota
	Hour
	Day
	resolutions
)

const minuteMs = 60_000

// minuteOf is the number of a time's minute. Times before 1970 give 0.
func minuteOf(t time.Time) uint32 { return uint32(max(0, t.Unix()) / 60) }

// Length is that of a point.
func (r Resolution) Length() time.Duration {
	return [resolutions]time.Duration{time.Minute, time.Hour, 24 * time.Hour}[r]
}

// slots is how many points lie in one block on disk.
func (r Resolution) slots() uint32 { return [resolutions]uint32{60, 24, 32}[r] }

// calendar numbers minutes and hours since 1970, and days as they stand in the calendar of a place.
type calendar struct{ place *time.Location }

// slot is the number of the point that has a minute.
func (c calendar) slot(r Resolution, minute uint32) uint32 {
	switch r {
	case Minute:
		return minute
	case Hour:
		return minute / 60
	}
	_, offset := time.Unix(int64(minute)*60, 0).In(c.place).Zone()
	return uint32(max(0, int64(minute)*60+int64(offset)) / 86400)
}

// begin is when a point begins, in milliseconds since 1970.
func (c calendar) begin(r Resolution, slot uint32) int64 {
	if r != Day {
		return int64(slot) * r.Length().Milliseconds()
	}
	day := time.Unix(int64(slot)*86400, 0).UTC()
	return time.Date(day.Year(), day.Month(), day.Day(), 0, 0, 0, 0, c.place).UnixMilli()
}
