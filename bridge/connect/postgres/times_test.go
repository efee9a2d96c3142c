package postgres

import (
	"strings"
	"testing"
)

const (
	withZone    = "timestamp with time zone"
	withoutZone = "timestamp without time zone"
)

func TestOffsetsInAnySpellingAreApplied(t *testing.T) {
	for _, text := range []string{
		"2026-07-01T14:30:00+02:00", "2026-07-01 14:30:00 +02:00", "2026-07-01t14:30+02",
		"2026-07-01 14:30:00.000+0200", "20260701T143000+0200",
		"2026-07-01T14:30:00,0+02:00", " 2026-07-01  07:30 \u221205:00 ", "2026-07-01 18:15+5:45",
		"2026/07/01 14:30:00 +0200", "2026-07-01 14:30:00 +0200 CEST", "2026-07-01 14:30:00 +0200 +02",
		"2026-07-01T14:30+02:00[Europe/Paris]", "2026-07-01 14:30 GMT+2", "2026-07-01 14:30:00 UTC+02:00",
		"Wed, 01 Jul 2026 14:30:00 +0200", "Wed, 1 Jul 2026 12:30:00 GMT", "Wed Jul  1 14:30:00 +0200 2026",
		"Wed Jul 01 2026 14:30:00 GMT+0200 (Central European Summer Time)", "2026-07-01 2:30 pm +02:00",
		"2026-07-01 12:30:00z",
	} {
		for column, want := range map[string]string{
			withZone: "2026-07-01T12:30:00Z", withoutZone: "2026-07-01T12:30:00Z", "time without time zone": "12:30:00",
		} {
			if got, err := parameter(column, nil, text); string(got) != want {
				t.Errorf("%q in a column of type %s is %q, %v; want %s", text, column, got, err, want)
			}
		}
	}
}

func TestZonesAreNeverIgnored(t *testing.T) {
	const rejected = "would ignore the time zone"
	for _, c := range []struct{ column, text, want string }{
		{withoutZone, "2026-07-01 14:30:00", "2026-07-01 14:30:00"},
		{withoutZone, "2026-07-01 2:30 PM", "2026-07-01 2:30 PM"},
		{withoutZone, "Wed Jul 1 14:30:00 2026", "Wed Jul 1 14:30:00 2026"},
		{withoutZone, "infinity", "infinity"},
		{withoutZone, "07/01/2026 12:30 UTC", "07/01/2026 12:30"},
		{withoutZone, "07/01/2026 14:30 +02:00", rejected},
		{withoutZone, "2026-07-01 14:30:00 CEST", rejected},
		{withoutZone, "2026-07-01 14:30:00 Europe/Paris", rejected},
		{withoutZone, "2026-07-01T14:30[Europe/Paris]", rejected},
		{withoutZone, "Wed Jul 1 14:30:00 CEST 2026", rejected},
		{withZone, "2026-07-01 14:30:00 Europe/Paris", "2026-07-01 14:30:00 Europe/Paris"},
		{withZone, "07/01/2026 14:30 GMT+2", "07/01/2026 14:30 +02:00"},
		{"time without time zone", "00:30:00+02:00", "22:30:00"},
		{"time with time zone", "00:30:00 GMT-3", "00:30:00 -03:00"},
	} {
		got, err := parameter(c.column, nil, c.text)
		if err == nil && string(got) != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q in a column of type %s is %q, %v; want %s", c.text, c.column, got, err, c.want)
		}
	}
}

func FuzzTimeText(f *testing.F) {
	f.Add("Wed Jul 01 2026 14:30:00 GMT+0200 (CEST)")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := timeText(withZone, text); err != nil {
			t.Errorf("%q is not left to the server: %v", text, err)
		}
	})
}
