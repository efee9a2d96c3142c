package inventory

import (
	"strings"
	"testing"
	"time"
)

func TestErasedDeviceKeepsOnlyItsID(t *testing.T) {
	simulate(t, "", func(s *site) {
		from, began := Sender{Gateway: "gw", Client: "flat-7"}, time.Now()
		s.publish(from, "flat/7/energy", "1")
		s.publish(from, "flat/8/energy", "1")
		s.edit(Edit{Device: "flat/7", Set: map[string]string{"place": "north", "tag.tenant": "Dupont"}})
		id := Address{Name: "flat/7"}.ID()
		at := map[string]time.Time{id: time.Now()}
		records := s.erasures(at)
		record, err := recordOf(records[0])
		text := string(record.Value)
		if err != nil || strings.Contains(text, "flat") || strings.Contains(text, "Dupont") {
			t.Fatalf("the record is %s: %v", text, err)
		}
		s.append(records)
		s.take(sent(from, "flat/7/energy", "1", began)) // as a rebuild does
		if _, err := s.Find("flat/7"); err == nil || s.Status().Invalid != 0 || len(s.erasures(at)) != 0 {
			t.Fatalf("the device is not erased: %s, %+v", s.list(), s.Status())
		}

		time.Sleep(time.Minute)
		s.publish(from, "flat/7/energy", "2")
		d, err := s.Find("flat/7")
		if err != nil || d.ID != id || d.Place != "" || len(s.index.named("flat/7")) != 1 || len(s.erasures(at)) != 0 {
			t.Errorf("the device that reports again is %+v: %v", d, err)
		}
	})
}
