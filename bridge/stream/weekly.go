package stream

import (
	"fmt"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // all bridges must agree on a silence's windows, also in a container without time zones
)

const (
	dayMinutes  = 24 * 60
	weekMinutes = 7 * dayMinutes
	// weeklyBytesMax has room for several windows on each day.
	weeklyBytesMax = 500
)

// weekdays are in the order of time.Weekday.
var weekdays = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}

// weekly is the windows of a silence. They follow the wall clock, also when daylight saving time begins or ends.
type weekly struct {
	zone    *time.Location
	windows []weekWindow
}

// weekWindow is in minutes. start counts from Sunday at 00:00.
type weekWindow struct{ start, length int }

// parseWeekly parses windows such as "mon-fri 22:00-06:00; sat,sun". A window that does not end after its start ends
// on the next day.
func parseWeekly(text, zone string) (*weekly, error) {
	location, err := time.LoadLocation(zone)
	if err != nil || zone == "" || zone == "Local" {
		return nil, fmt.Errorf("invalid time zone %q: weekly windows need a name such as Europe/Paris or UTC", zone)
	}
	w := &weekly{zone: location}
	for part := range strings.SplitSeq(strings.ToLower(text), ";") {
		list, hours, _ := strings.Cut(strings.TrimSpace(strings.ReplaceAll(part, ", ", ",")), " ")
		days := parseDays(list)
		start, length := parseHours(strings.TrimSpace(hours))
		if days == nil || length == 0 || len(text) > weeklyBytesMax {
			return nil, fmt.Errorf(`invalid weekly window %.100q: give days and optional times, such as "sat,sun" or `+
				`"mon-fri 22:00-06:00", and separate several windows with semicolons`, part)
		}
		for _, day := range days {
			w.windows = append(w.windows, weekWindow{day*dayMinutes + start, length})
		}
	}
	return w, nil
}

// parseDays returns nil for an invalid list.
func parseDays(list string) (days []int) {
	for item := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(item, "-")
		if !isRange {
			to = from
		}
		first, last := slices.Index(weekdays, from), slices.Index(weekdays, to)
		if first < 0 || last < 0 {
			return nil
		}
		for n := range (last-first+7)%7 + 1 {
			days = append(days, (first+n)%7)
		}
	}
	return days
}

// parseHours returns the length 0 for invalid times.
func parseHours(hours string) (start, length int) {
	if hours == "" {
		return 0, dayMinutes
	}
	from, to, _ := strings.Cut(hours, "-")
	begins, errFrom := time.Parse("15:04", from)
	ends, errTo := time.Parse("15:04", strings.Replace(to, "24:00", "00:00", 1))
	if errFrom != nil || errTo != nil {
		return 0, 0
	}
	return begins.Hour()*60 + begins.Minute(), (int(ends.Sub(begins).Minutes())+dayMinutes-1)%dayMinutes + 1
}

// remaining returns for how long the windows last from t on, up to a week. It is 0 outside them.
func (w *weekly) remaining(t time.Time) time.Duration {
	t = t.In(w.zone)
	minute, left := int(t.Weekday())*dayMinutes+t.Hour()*60+t.Minute(), 0
	for before := -1; left > before && left < weekMinutes; {
		before = left
		for _, window := range w.windows {
			left += max(0, window.length-(minute+left-window.start+weekMinutes)%weekMinutes)
		}
	}
	return time.Duration(left) * time.Minute
}
