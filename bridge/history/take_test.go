package history

import (
	"testing"
	"time"
)

func TestAZoneDoesNotAverageDifferentUnits(t *testing.T) {
	h := openIn(t, t.TempDir(), time.UTC)
	send := func(hours float64, device, value string, want float64) {
		t.Helper()
		h.take(record(0, "city/cold/t/"+device, value, ago(hours)), noon)
		points, err := h.Points(Series{Zone: "cold", Measure: "t"}, Minute, ago(hours), ago(hours))
		if err != nil || len(points) != 1 || points[0].Average != want {
			t.Fatalf("after %s the zone has %v, want the average %v: %v", value, points, want, err)
		}
	}
	send(50, "1", "4 °C", 4)
	send(50, "2", "40 °F", 4)
	send(50, "3", `{"value":6,"unit":"Cel"}`, 5)
	if s := h.Status(); s.LeftOut != (LeftOut{ZoneUnit: 1}) || h.Unit(Series{"cold", "t", "2"}) != "°F" {
		t.Errorf("status %+v", s)
	}
	send(25, "2", "41 °F", 41) // a day without the zone's unit
	send(25, "1", "4 °C", 41)
	remap(t, h, `mappings: [{match: {filter: city/cold/t/2}, fields: {t: {offset: -36, unit: °C}}}]`)
	send(24, "2", "41 °F", 5)
	send(24, "1", "3 °C", 4)
}

func TestBadQualityIsAMissingReading(t *testing.T) {
	h := openIn(t, t.TempDir(), time.UTC)
	h.take(record(0, "city/cold/t/1", `{"v":12,"q":true}`, noon), noon)
	h.take(record(1, "city/cold/t/1", `{"v":0,"q":false}`, noon), noon)
	points, err := h.Points(Series{"cold", "t", "1"}, Minute, noon, noon)
	if err != nil || len(points) != 1 || points[0].Min != 12 || h.Status().LeftOut != (LeftOut{BadQuality: 1}) {
		t.Errorf("%+v, %+v, %v", points, h.Status().LeftOut, err)
	}
}
