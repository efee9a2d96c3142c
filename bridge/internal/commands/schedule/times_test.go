package schedule

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

func utc(t *testing.T, text string) time.Time {
	t.Helper()
	at, err := time.Parse("2006-01-02 15:04", text)
	if err != nil {
		t.Fatal(err)
	}
	return at
}

func TestLocalTimes(t *testing.T) {
	paris := func(at string, days ...string) Times { return Times{At: at, TimeZone: "Europe/Paris", Days: days} }
	for _, c := range []struct {
		times       Times
		after, want string
	}{
		{paris("02:30"), "2027-03-27 00:00", "03-27 02:30+01 03-28 03:30+02 03-29 02:30+02"}, // it is skipped
		{paris("02:30"), "2027-10-30 00:00", "10-30 02:30+02 10-31 02:30+02 11-01 02:30+01"}, // it occurs twice
		{paris("18:00"), "2027-03-27 17:00", "03-28 18:00+02 03-29 18:00+02 03-30 18:00+02"},
		{paris("00:15", "sat", "mon"), "2027-01-01 00:00", "01-02 00:15+01 01-04 00:15+01 01-09 00:15+01"},
		{Times{At: "00:00", TimeZone: "America/Santiago"}, "2024-09-07 00:00",
			"09-07 00:00-04 09-08 01:00-03 09-09 00:00-03"},
		{Times{At: "7:00", TimeZone: "Pacific/Kiritimati", Days: []string{"sun"}}, "2027-01-01 00:00",
			"01-03 07:00+14 01-10 07:00+14 01-17 07:00+14"},
	} {
		var got []string
		for _, next := range c.times.Next(utc(t, c.after), 3) {
			got = append(got, next.Format("01-02 15:04-07"))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %s, want %s", c.times, got, c.want)
		}
	}
}

// The expected times are from the US Naval Observatory's tables "Rise and Set for the Sun".
func TestSunMatchesAlmanac(t *testing.T) {
	sanFrancisco := Times{TimeZone: "Etc/GMT+8", Lat: new(37 + 46.0/60), Lon: new(-122 - 26.0/60)}
	fredonia := Times{TimeZone: "America/Phoenix", Lat: new(36.95), Lon: new(-112.52)}
	for _, c := range []struct {
		times           Times
		date, rise, set string
	}{
		{sanFrancisco, "2012-01-01", "07:25", "17:01"}, {sanFrancisco, "2012-02-29", "06:42", "18:03"},
		{sanFrancisco, "2012-03-20", "06:12", "18:22"}, {sanFrancisco, "2012-06-21", "04:48", "19:35"},
		{sanFrancisco, "2012-09-22", "05:58", "18:06"}, {sanFrancisco, "2012-11-03", "06:38", "17:08"},
		{sanFrancisco, "2012-12-21", "07:22", "16:55"}, {fredonia, "2023-01-01", "07:43", "17:24"},
		{fredonia, "2023-04-01", "06:16", "18:52"}, {fredonia, "2023-07-01", "05:14", "19:54"},
		{fredonia, "2023-10-01", "06:25", "18:14"},
	} {
		for event, clock := range map[string]string{sunrise: c.rise, sunset: c.set} {
			zone := zoneOf(c.times.TimeZone)
			c.times.At, c.times.OffsetMinutes = event, -20
			got, _ := c.times.on(utc(t, c.date+" 00:00"), zone)
			want := instant(utc(t, c.date+" "+clock), zone).Add(-20 * time.Minute)
			if got.Sub(want).Abs() > time.Minute {
				t.Errorf("20 minutes before %s: got %v, want %v", event, got.In(zone), want.In(zone))
			}
		}
	}
}

// Lights that sunset switches on and sunrise off must be on for the whole polar night, and off for the polar day.
func TestSunriseAndSunsetAlternate(t *testing.T) {
	for zone, c := range map[string]struct {
		lat, lon       float64
		june, december string // the last event before the solstice, if it was over a week earlier
	}{
		"Europe/Oslo":         {69.65, 18.96, sunrise, sunset},
		"Arctic/Longyearbyen": {78.22, 15.65, sunrise, sunset},
		"Antarctica/McMurdo":  {-77.85, 166.67, sunset, sunrise},
		"Atlantic/Reykjavik":  {64.15, -21.94, "", ""}, // the sun sets after midnight
		"Pacific/Kiritimati":  {1.87, -157.43, "", ""}, // the zone is a day ahead of the sun
	} {
		events := map[time.Time]string{}
		for _, event := range []string{sunrise, sunset} {
			times := Times{At: event, TimeZone: zone, Lat: &c.lat, Lon: &c.lon}
			for o := range times.between(utc(t, "2027-01-01 00:00"), utc(t, "2028-04-01 00:00")) {
				events[o.due] = event
			}
		}
		all := slices.SortedFunc(maps.Keys(events), time.Time.Compare)
		for i := 1; i < len(all); i++ {
			if events[all[i]] == events[all[i-1]] {
				t.Errorf("%s: %s at %v and at %v", zone, events[all[i]], all[i-1], all[i])
			}
		}
		for day, want := range map[string]string{"2027-06-21": c.june, "2027-12-21": c.december} {
			solstice, got := utc(t, day+" 12:00"), ""
			if i, _ := slices.BinarySearchFunc(all, solstice, time.Time.Compare); solstice.Sub(all[i-1]).Hours() > 7*24 {
				got = events[all[i-1]]
			}
			if got != want {
				t.Errorf("%s on %s: got %q, want %q", zone, day, got, want)
			}
		}
	}
}

func TestInvalidTimes(t *testing.T) {
	for want, times := range map[string]Times{
		`invalid time "24:00"`:      {At: "24:00", TimeZone: "UTC"},
		`invalid time zone ""`:      {At: "18:00"},
		`invalid time zone "Local"`: {At: "18:00", TimeZone: "Local"},
		`invalid day "monday"`:      {At: "18:00", TimeZone: "UTC", Days: []string{"monday"}},
		"apply only to sunrise":     {At: "18:00", TimeZone: "UTC", OffsetMinutes: 5},
		"sunset needs a position":   {At: sunset, TimeZone: "UTC", Lat: new(91.0), Lon: new(0.0)},
		"invalid offset of -361":    {At: sunset, TimeZone: "UTC", Lat: new(0.0), Lon: new(0.0), OffsetMinutes: -361},
	} {
		if got := fmt.Sprint(times.Check()); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
