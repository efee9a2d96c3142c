package schedule

import (
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // a container may have no time zones

	"sluice/core/inventory"
)

// offsetMax keeps a run within the night or the day of its sunset or sunrise.
// Limit: Offset of a schedule from sunrise or sunset.
const offsetMax = 6 * time.Hour

const sunrise, sunset = "sunrise", "sunset"

// weekdays are in the order of time.Weekday.
var weekdays = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}

// Times says when a schedule runs: at most once for each local date.
type Times struct {
	At            string   `json:"at"` // a local time such as 18:30, sunrise or sunset
	OffsetMinutes int      `json:"offset_minutes,omitempty"`
	Days          []string `json:"days,omitempty"` // mon to sun; all if empty
	TimeZone      string   `json:"timezone"`
	Lat           *float64 `json:"lat,omitempty"`
	Lon           *float64 `json:"lon,omitempty"`
}

func invalid(format string, args ...any) error {
	return inventory.InvalidError(fmt.Sprintf(format, args...))
}

// Check returns an inventory.InvalidError unless the times are valid.
func (t *Times) Check() error {
	_, err := time.Parse("15:04", t.At)
	solar := t.At == sunrise || t.At == sunset
	switch {
	case !solar && err != nil:
		return invalid("invalid time %q: use a local time such as 18:30, sunrise or sunset", t.At)
	case zoneOf(t.TimeZone) == nil:
		return invalid("invalid time zone %q: use a name such as Europe/Paris", t.TimeZone)
	case !solar && (t.OffsetMinutes != 0 || t.Lat != nil || t.Lon != nil):
		return invalid("an offset and a position apply only to sunrise and sunset, not to %s: remove them", t.At)
	case solar && (t.Lat == nil || t.Lon == nil || !(math.Abs(*t.Lat) <= 90 && math.Abs(*t.Lon) <= 180)):
		return invalid("%s needs a position: give a latitude from -90 to 90 and a longitude from -180 to 180", t.At)
	case math.Abs(float64(t.OffsetMinutes)) > offsetMax.Minutes():
		return invalid("invalid offset of %d minutes: it must be within %v", t.OffsetMinutes, offsetMax)
	}
	for _, day := range t.Days {
		if !slices.Contains(weekdays, day) {
			return invalid("invalid day %q: use %s", day, strings.Join(weekdays, ", "))
		}
	}
	return nil
}

var zones sync.Map // of *time.Location by name, because loading one reads a file

// zoneOf returns nil for an unknown name, and for the host's zone, which may differ between bridges.
func zoneOf(name string) *time.Location {
	if zone, ok := zones.Load(name); ok {
		return zone.(*time.Location)
	}
	zone, err := time.LoadLocation(name)
	if err != nil || name == "" || strings.EqualFold(name, "Local") || name == "localtime" {
		return nil
	}
	zones.Store(name, zone)
	return zone
}

// occurrence is a run of a schedule.
type occurrence struct {
	date time.Time // the local date, as midnight in UTC
	due  time.Time
}

// between yields the occurrences of valid times after from, up to and including to.
func (t *Times) between(from, to time.Time) iter.Seq[occurrence] {
	return func(yield func(occurrence) bool) {
		const day, margin = 24 * time.Hour, 48 * time.Hour // for the zone and the offset
		zone := zoneOf(t.TimeZone)
		for date := from.UTC().Truncate(day).Add(-margin); date.Before(to.Add(margin)); date = date.Add(day) {
			if due, ok := t.on(date, zone); ok && due.After(from) && !due.After(to) && !yield(occurrence{date, due}) {
				return
			}
		}
	}
}

func (t *Times) on(date time.Time, zone *time.Location) (time.Time, bool) {
	if len(t.Days) > 0 && !slices.Contains(t.Days, weekdays[date.Weekday()]) {
		return time.Time{}, false
	}
	if clock, err := time.Parse("15:04", t.At); err == nil {
		return instant(date.Add(time.Duration(clock.Hour()*60+clock.Minute())*time.Minute), zone), true
	}
	event, ok := sunEvent(instant(date.Add(12*time.Hour), zone), *t.Lat, *t.Lon, t.At == sunrise)
	return event.Add(time.Duration(t.OffsetMinutes) * time.Minute), ok
}

// instant returns when the clocks of a zone first show a time, which is given in UTC. If they skip it, the offset
// before the change applies, so 02:30 becomes 03:30. time.Date guarantees neither.
func instant(local time.Time, zone *time.Location) time.Time {
	offset := func(at time.Time) time.Duration {
		_, seconds := at.In(zone).Zone()
		return time.Duration(seconds) * time.Second
	}
	before, after := offset(local.Add(-24*time.Hour)), offset(local.Add(24*time.Hour))
	if offset(local.Add(-before)) != before && offset(local.Add(-after)) == after {
		return local.Add(-after)
	}
	return local.Add(-before)
}

// Next returns the first n runs of valid times after a moment, in their time zone. It searches one year, which covers a
// polar night.
func (t *Times) Next(after time.Time, n int) []time.Time {
	next := []time.Time{}
	for o := range t.between(after, after.AddDate(1, 0, 7)) {
		if next = append(next, o.due.In(zoneOf(t.TimeZone))); len(next) == n {
			break
		}
	}
	return next
}
