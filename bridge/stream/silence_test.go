package stream

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

func utc(t *testing.T, text string) time.Time {
	t.Helper()
	at, err := time.Parse("2006-01-02 15:04", text)
	must(t, err)
	return at
}

func enter(t *testing.T, b *Book, c Change, written time.Time) {
	t.Helper()
	text, err := json.Marshal(c)
	must(t, err)
	b.Take(b.Read(), written, text)
}

func TestWeeklyWindows(t *testing.T) {
	for _, c := range []struct {
		windows, at string // Paris is an hour ahead, and two from Sunday, 29 March
		want        time.Duration
	}{
		{"mon-fri 22:00-06:00", "2026-03-27 20:59", 0},
		{"mon-fri 22:00-06:00", "2026-03-27 21:00", 8 * time.Hour},
		{"mon-fri 22:00-06:00", "2026-03-28 04:59", time.Minute},
		{"mon-fri 22:00-06:00", "2026-03-28 21:00", 0},
		{"mon-fri 22:00-06:00", "2026-03-30 02:00", 0},
		{"mon-fri 22:00-06:00", "2026-03-30 20:00", 8 * time.Hour},
		{"Sat, Sun", "2026-03-21 11:00", 36 * time.Hour},
		{"mon 0:00-8:00; sat-sun; fri 18:00-24:00", "2026-03-20 17:00", 62 * time.Hour},
		{"sat 23:00-01:00", "2026-03-21 23:30", 30 * time.Minute},
	} {
		w, err := parseWeekly(c.windows, "Europe/Paris")
		must(t, err)
		if got := w.remaining(utc(t, c.at)); got != c.want {
			t.Errorf("%q at %s: got %v, want %v", c.windows, c.at, got, c.want)
		}
	}
}

func TestInvalidSilences(t *testing.T) {
	now := time.Now()
	for want, c := range map[string]Change{
		`window "weekend"`:     {Weekly: "weekend", TimeZone: "UTC"},
		`window "sat 8-25:00"`: {Weekly: "sat 8-25:00", TimeZone: "UTC"},
		`window ""`:            {Weekly: "sat;", TimeZone: "UTC"},
		`time zone ""`:         {Weekly: "sat"},
		`time zone "Local"`:    {Weekly: "sat", TimeZone: "Local"},
		"selector":             {Select: "colour=red"},
		"after its start":      {Since: now.Add(2 * time.Hour)},
	} {
		c = Silence(c, now, now.Add(time.Hour))
		if err := NewBook().CheckSilence(&c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// An earlier release ignores unknown fields, so it must not recognise the state of a record that depends on them.
func TestEarlierReleasesIgnoreScheduledSilences(t *testing.T) {
	now := time.Now()
	for c, plain := range map[Change]bool{
		{Zone: "north"}: true, {Since: now.Add(-time.Hour)}: true, {Since: now.Add(time.Minute)}: false,
		{Select: "place=north"}: false, {Weekly: "sat"}: false, {Scope: &[]string{"place=north"}}: false,
	} {
		begin := Silence(c, now, now.Add(time.Hour))
		end := Unsilence(begin, "ana", now)
		if (begin.State == Silenced) != plain || (end.State == Unsilenced) != plain ||
			string(begin.recordKey()) != string(end.recordKey()) {
			t.Errorf("%+v: states %s and %s, keys %s and %s", c, begin.State, end.State, begin.recordKey(), end.recordKey())
		}
	}
}

func TestWeeklySilenceNotifiesAfterEachWindow(t *testing.T) {
	b, created := NewBook(), utc(t, "2026-03-02 12:00")
	weekends := Change{Weekly: "sat,sun", TimeZone: "UTC", Since: utc(t, "2026-03-10 00:00")}
	enter(t, b, Silence(weekends, created, time.Time{}), created)
	alert := Change{ID: "a-firing", Alert: "a", State: Firing, Topic: "t"}
	if b.IsSilenced(&alert, utc(t, "2026-03-07 12:00")) || b.IsSilenced(&alert, utc(t, "2026-03-13 23:59")) {
		t.Error("silenced before the start, or outside a window")
	}
	ids := map[string]bool{}
	for _, step := range []struct{ state, written, sunday, monday string }{
		{Firing, "2026-03-14 01:00", "2026-03-15 23:59", "2026-03-16 00:00"},
		{Resolved, "2026-03-21 01:00", "2026-03-22 23:59", "2026-03-23 00:01"},
	} {
		alert.ID, alert.State = "a-"+step.state, step.state
		enter(t, b, alert, utc(t, step.written))
		early, due := b.Unheard("t", utc(t, step.sunday)), b.Unheard("t", utc(t, step.monday))
		if len(early) != 0 || len(due) != 1 || due[0].State != step.state || ids[due[0].ID] {
			t.Fatalf("%s: got %+v in the window, and %+v after it", step.state, early, due)
		}
		ids[due[0].ID] = true
		enter(t, b, due[0], utc(t, step.monday))
		if again := b.Unheard("t", utc(t, step.monday)); len(again) > 0 {
			t.Errorf("notified again: %+v", again)
		}
	}
}

func TestSelectorsOfSilences(t *testing.T) {
	now, north := time.Now(), &[]string{"place=north"}
	alerts := map[string]Change{
		"device": {Zone: "north", Device: "pump"}, "zone": {Zone: "north"}, "south": {Zone: "south", Device: "pump"},
		"builtin": {Key: "gw"}, "own": {Key: "k", Scope: north},
	}
	for c, want := range map[Change]string{
		{Select: "place=north"}:                   "device zone",
		{Select: "place=north name!=fan"}:         "device",
		{Select: "pump"}:                          "device south",
		{Select: "place=north/depot"}:             "",
		{Scope: north}:                            "device zone own",
		{Scope: north, Select: "place=south"}:     "",
		{Scope: north, Zone: "*", Device: "pump"}: "device",
	} {
		b := NewBook()
		enter(t, b, Silence(c, now, now.Add(time.Hour)), now)
		for name, alert := range alerts {
			if got := b.IsSilenced(&alert, now); got != strings.Contains(want, name) {
				t.Errorf("%+v silences %s: %v", c, name, got)
			}
		}
	}
}

// The topic's retention is 366 days.
func TestLongSilencesAreRenewed(t *testing.T) {
	b, began := NewBook(), time.Now()
	long, later := Silence(Change{Zone: "north"}, began, began.AddDate(3, 0, 0)), began.Add(renewAfter)
	enter(t, b, long, began)
	enter(t, b, Silence(Change{Zone: "south"}, began, began.Add(time.Hour)), began)
	renewed := b.renewals(later)
	if len(b.renewals(later.Add(-time.Hour))) != 0 || len(renewed) != 1 || renewed[0].Alert != long.Alert {
		t.Fatalf("got %+v", renewed)
	}
	if enter(t, b, renewed[0], later); len(b.renewals(later)) != 0 {
		t.Error("renewed twice")
	}
	enter(t, b, Unsilence(long, "ana", later), later)
	enter(t, b, renewed[0], later) // from another bridge
	if got := b.renewals(later); len(b.Silences(later)) != 0 || len(got) != 1 || got[0].State != Unsilenced {
		t.Errorf("after a renewal that crossed the end: silences %+v, renewals %+v", b.Silences(later), got)
	}
}

func TestHistoryOfAlerts(t *testing.T) {
	b, began := NewBook(), utc(t, "2026-03-01 00:00")
	for i := range pastMax + 2 {
		at := began.Add(time.Duration(i) * time.Second)
		b.judgedLocked(Change{Alert: at.String(), State: Resolved, Time: at}, int64(i), at)
	}
	all := b.Find(began, func(*Alert) bool { return true })
	if len(all) != pastMax || len(b.Alerts(began)) != endedMax || !b.Forgotten().Equal(began.Add(time.Second)) {
		t.Errorf("%d alerts, forgotten up to %v", len(all), b.Forgotten())
	}
}
