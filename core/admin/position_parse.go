package admin

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// PositionHelp describes the forms that ParsePosition accepts, for the help text of a command.
const PositionHelp = "A position can be earliest, latest, or an offset such as 1500.\n" +
	"A negative position counts records back from the end: -10 is the tenth record from the end.\n" +
	"A position can also be a time: 2026-01-31, \"2026-01-31 14:00\", 14:00 or 2026-01-31T14:00:00Z.\n" +
	"A time without a time zone is interpreted as local time.\n" +
	"A time can also be relative: now, today, yesterday, or a negative duration such as -90m, -2d or -1d12h."

// positionForms lists the same forms for an error message.
const positionForms = "earliest, latest, an offset (1500), a number of records before the end (-10), a local " +
	"time (2026-01-31, \"2026-01-31 14:00\", 14:00), a time with a zone (2026-01-31T14:00:00Z), or a relative time " +
	"(now, today, yesterday, -90m, -1d12h)"

// ParsePosition parses a position. Its error begins with the quoted text, so that the caller can prefix a name.
func ParsePosition(text string) (Position, error) { return parsePositionAt(text, time.Now()) }

func parsePositionAt(text string, now time.Time) (Position, error) {
	switch text {
	case "earliest", "beginning", "start":
		return Position{Kind: AtStart}, nil
	case "latest", "end":
		return Position{Kind: AtEnd}, nil
	case "now":
		return positionAt(now), nil
	case "today":
		return parsePositionAt("00:00", now)
	case "yesterday":
		return parsePositionAt("00:00", now.AddDate(0, 0, -1))
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		if text[0] == '-' {
			return Position{Kind: FromEnd, Offset: -n}, nil
		}
		return Position{Kind: AtOffset, Offset: n}, nil
	}
	if t, ok := parseAgo(text, now); ok {
		return positionAt(t), nil
	}
	if t, ok := parseTime(text, now); ok {
		return positionAt(t), nil
	}
	return Position{}, fmt.Errorf("%q: use %s", text, positionForms)
}

// positionAt is the position of a time, 1970 at the earliest: in ListOffsets negative times have other meanings.
func positionAt(t time.Time) Position {
	if t.UnixMilli() < 0 {
		t = time.UnixMilli(0)
	}
	return Position{Kind: AtTime, Time: t}
}

// timeLayouts are the times that are understood; those without a zone are local. Seconds may have a fraction.
var timeLayouts = []string{
	time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05 Z07:00",
	"2006-01-02 15:04Z07:00", "2006-01-02 15:04 Z07:00",
	"2006-01-02T15:04:05Z0700", "2006-01-02 15:04:05Z0700", "2006-01-02 15:04:05 Z0700", // strftime's %z
	"2006-01-02 15:04:05Z07", // PostgreSQL
	"2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02 15:04:05", "2006-01-02 15:04", "2006-01-02",
}

func parseTime(text string, now time.Time) (time.Time, bool) {
	for _, layout := range timeLayouts {
		if t, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return t, true
		}
	}
	for _, layout := range []string{"15:04:05", "15:04"} {
		if t, err := time.Parse(layout, text); err == nil {
			year, month, day := now.Date()
			return time.Date(year, month, day, t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), now.Location()), true
		}
	}
	return time.Time{}, false
}

var ago = regexp.MustCompile(`^-(?:(\d+)w)?(?:(\d+)d)?(.*)$`)

// parseAgo parses -90m, -1.5h, -2d and -1w2d3h. Days are calendar days, also across a daylight saving change.
func parseAgo(text string, now time.Time) (time.Time, bool) {
	m := ago.FindStringSubmatch(text)
	if m == nil || len(text) < 2 {
		return time.Time{}, false
	}
	days := 0
	for i, each := range []int{7, 1} {
		if m[i+1] == "" {
			continue
		}
		const most = 200 * 365 // more would overflow
		n, err := strconv.Atoi(m[i+1])
		if err != nil || n > most {
			return time.Time{}, false
		}
		days += n * each
	}
	t := now.AddDate(0, 0, -days)
	if m[3] == "" {
		return t, true
	}
	d, err := time.ParseDuration(m[3])
	if err != nil || strings.HasPrefix(m[3], "-") || strings.HasPrefix(m[3], "+") {
		return time.Time{}, false
	}
	return t.Add(-d), true
}
