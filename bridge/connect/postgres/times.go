package postgres

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"sluice/core/serde"
)

var (
	// afterClock divides a text at the end of its time of day.
	afterClock = regexp.MustCompile(`^(.*?(?:\d:\d\d(?::\d\d)?|(?:T|^\d{8} )(?:\d\d){2,3})` +
		`(?:[.,]\d+)?(?: ?[AP]M\b)?) *(.*?)( \d{4})?$`)
	// zoneText matches UTC or an offset. The zone's name may follow, as Go, Java and JavaScript print it.
	zoneText = regexp.MustCompile(`^(?:Z|UTC?|GMT)? ?(?:([+-])(\d\d?)(?::?([0-5]\d))?)?` +
		`(?: [A-Z]{2,5}| [+-]\d+| ?\(.*\)|\[.*\])?$`)
)

// The spellings of a date and of a time of day that are converted to UTC.
var (
	dateLayouts = []string{
		"2006-01-02T", "2006-01-02 ", "20060102T", "20060102 ", "2006/01/02 ", "Mon, 2 Jan 2006 ", "2 Jan 2006 ",
		"Mon Jan 2 2006 ", "Mon Jan 2 ", "Jan 2, 2006 ", "",
	}
	clockLayouts = []string{"15:04:05", "15:04", "150405", "1504", "3:04:05 PM", "3:04 PM", "15:04:05 2006"}
)

// timeText returns the text for a column of a time or a timestamp. The server ignores any zone for a column without
// one, and reverses the sign of GMT+2.
func timeText(column, text string) ([]byte, error) {
	normal := strings.ReplaceAll(strings.ToUpper(strings.Join(strings.Fields(text), " ")), "\u2212", "-")
	parts := afterClock.FindStringSubmatch(normal)
	if parts == nil || parts[2] == "" || parts[2] == "BC" || parts[2] == "AD" || isYear(parts[2]) {
		return scalarText(text), nil
	}
	local := parts[1] + parts[3]
	zone, known := parseZone(parts[2])
	if strings.HasSuffix(column, " with time zone") {
		if !known {
			return scalarText(text), nil // the server has the zones' names, and rejects what it does not know
		}
		if at, ok := parseLocal(local, zone); ok && at.Year() > 0 && column != "time with time zone" {
			return scalarText(at), nil
		}
		return []byte(local + " " + time.Time{}.In(zone).Format("-07:00")), nil
	}
	if known {
		at, ok := parseLocal(local, zone)
		switch _, offset := at.Zone(); {
		case ok && column == "time without time zone":
			return at.UTC().AppendFormat(nil, "15:04:05.999999"), nil
		case ok && at.Year() > 0:
			return scalarText(at), nil
		case offset == 0:
			return []byte(local), nil
		}
	}
	return nil, fmt.Errorf("a column of type %s would ignore the time zone of %s: send a time such as "+
		"2026-01-31T12:00:00+01:00, or use a column with a time zone", column, serde.Describe(text))
}

func isYear(text string) bool { return len(text) == 4 && strings.Trim(text, "0123456789") == "" }

func parseZone(text string) (*time.Location, bool) {
	m := zoneText.FindStringSubmatch(text)
	if m == nil || strings.ContainsAny(text[:1], "([") { // a name alone
		return nil, false
	}
	hours, _ := strconv.Atoi(cmp.Or(m[2], "0")) // the pattern has only digits there
	minutes, _ := strconv.Atoi(cmp.Or(m[3], "0"))
	seconds := 3600*hours + 60*minutes
	if m[1] == "-" {
		seconds = -seconds
	}
	return time.FixedZone("", seconds), hours <= 15 // the server's limit
}

// parseLocal parses a time without its zone. The year is 0 if it has none. The result is in the zone even if it fails.
func parseLocal(text string, zone *time.Location) (time.Time, bool) {
	for _, date := range dateLayouts {
		for _, clock := range clockLayouts {
			if at, err := time.ParseInLocation(date+clock, text, zone); err == nil {
				return at, true
			}
		}
	}
	return time.Time{}.In(zone), false
}
