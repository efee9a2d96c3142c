package stream

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestPatterns(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{{"*", "plant/7/level", true}, {"*", "", true}, {"plant/*", "plant/7/level", true}, {"plant/*", "city/7", false}, {"plant/?/level", "plant/7/level", true}, {"dock-*", "dock-1", true}, {"[", "[", true}} {
		if got := Fits([]string{c.pattern}, c.name); got != c.want {
			t.Errorf("%q fits %q: %v, want %v", c.pattern, c.name, got, c.want)
		}
	}
}

// Who silences one machine wants to hear of the others.
func TestSilenceOfOneKey(t *testing.T) {
	b, now := NewBook(), time.Now()
	text, err := json.Marshal(Silence(Change{Rule: "worn", Key: "press-7"}, now, now.Add(time.Hour)))
	if err != nil {
		t.Fatal(err)
	}
	b.Take(0, now, text)
	if !b.IsSilenced(&Change{Rule: "worn", Key: "press-7"}, now) || b.IsSilenced(&Change{Rule: "worn", Key: "press-8"}, now) {
		t.Errorf("in force are %+v", b.Silences(now))
	}
}

// Silences that are over make room for new ones.
func TestOldSilencesMakeRoom(t *testing.T) {
	b, now := NewBook(), time.Now()
	silence := func(offset int, zone string, from time.Time) {
		text, err := json.Marshal(Silence(Change{Zone: zone}, from, from.Add(time.Hour)))
		if err != nil {
			t.Fatal(err)
		}
		b.Take(int64(offset), from, text)
	}
	for i := range silencesMax {
		silence(i, "south", now.Add(-48*time.Hour))
	}
	silence(silencesMax, "north", now)
	if !b.IsSilenced(&Change{Zone: "north"}, now) || b.IsSilenced(&Change{Zone: "south"}, now) {
		t.Errorf("in force are %+v", b.Silences(now))
	}
}

// A topic of states that a backup has brought back has terms of the offsets that it had before. What is written then counts all the same.
func TestStatesOfARestoredTopic(t *testing.T) {
	found := &kept{positions: map[string]progress{}}
	write := func(offset int64, term, value string) {
		found.keep(&kgo.Record{
			Offset: offset, Key: []byte(`["t","r","","","",""]`), Value: []byte(value),
			Headers: []kgo.RecordHeader{{Key: termHeader, Value: []byte(term)}},
		})
	}
	write(10, "90000", "restored")
	write(12, "11", "new")
	write(14, "9", "of a bridge that has lost the partition")
	if got := found.takeOffsets(); len(got) != 1 || got[0] != 12 {
		t.Errorf("the states that count have the offsets %v", got)
	}
}

// An alert that begins during a silence and outlasts it is news when the silence is over, once.
func TestUnheardAlerts(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2026, 3, 1, 12, minute, 0, 0, time.UTC) }
	b, offset := NewBook(), int64(0)
	take := func(c Change, written time.Time) {
		text, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		b.Take(offset, written, text)
		offset++
	}
	alert := func(id, zone string) Change {
		return Change{ID: id + "-firing", Alert: id, State: Firing, Topic: "t", Zone: zone}
	}
	expect := func(now time.Time, want ...string) []Change {
		t.Helper()
		var got []string
		list := b.Unheard("t", now)
		for _, c := range list {
			got = append(got, c.Alert)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("at %s unheard are %v, want %v", now.Format(time.TimeOnly), got, want)
		}
		return list
	}
	take(alert("before", "north"), at(1))
	silence := Silence(Change{Zone: "north"}, at(2), at(10))
	take(silence, at(2))
	take(alert("during", "north"), at(3))
	take(alert("elsewhere", "south"), at(3))
	take(alert("known", "north"), at(3))
	take(Acknowledge("known", "ana", "", at(4)), at(4))
	expect(at(9))
	again := expect(at(11), "during")
	take(Unsilence(silence, "ana", at(6)), at(6)) // ended by hand instead
	expect(at(7), "during")
	if len(again) == 1 && again[0].ID == "during-firing" {
		t.Error("it has the id of the change that nobody was told of")
	}
	take(again[0], at(11))
	expect(at(12))
}

// Who was told of an alert hears that it is over, also when that happened during a silence.
func TestAlertsThatEndDuringASilence(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2026, 3, 1, 12, minute, 0, 0, time.UTC) }
	b, offset := NewBook(), int64(0)
	take := func(c Change, minute int) {
		text, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		b.Take(offset, at(minute), text)
		offset++
	}
	change := func(alert, state string) Change {
		return Change{ID: alert + "-" + state, Alert: alert, State: state, Topic: "t", Rule: "warm", Zone: "north"}
	}
	take(change("told", Firing), 1)
	take(Silence(Change{Zone: "north"}, at(2), at(10)), 2)
	take(change("told", Resolved), 3)
	take(change("short", Firing), 4)
	take(change("short", Resolved), 5)
	take(change("told", Resolved), 10) // a repeat by another bridge
	if list := b.Unheard("t", at(9)); len(list) > 0 {
		t.Errorf("during the silence people are told of %+v", list)
	}
	if list := b.Unheard("t", at(11).Add(endIsNews)); len(list) > 0 {
		t.Errorf("a day later people are told of %+v", list)
	}
	list := b.Unheard("t", at(11))
	if len(list) != 1 || list[0].Alert != "told" || list[0].State != Resolved {
		t.Fatalf("after it people are told of %+v", list)
	}
	if on := change("next", Firing); string(list[0].recordKey()) == string(on.recordKey()) {
		t.Error("compaction would drop a newer alert of the same group")
	}
	take(list[0], 11)
	if list := b.Unheard("t", at(12)); len(list) > 0 {
		t.Errorf("people are told again of %+v", list)
	}
}
