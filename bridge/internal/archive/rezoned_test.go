package archive

import (
	"testing"

	"sluice/bridge/internal/aggregate"
)

func TestDaysAfterAChangeOfTheTimeZone(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		for hour := range 60 { // from midnight in UTC
			r.send("meter", ago(float64(60-hour)), 100+float64(hour), "kWh")
		}
		r.save()
		r.settle()
		r.o.Zone = zoneNamed(t, "Asia/Tokyo")
		r.kill()
		r.send("meter", ago(0), 160, "kWh")
		r.inEachStage(func() {
			r.expectPoints("meter", aggregate.Day,
				"01T00:00 15 107 kWh +15", "02T00:00 24 126.5 kWh +24", "03T00:00 22 149 kWh +21")
			q := PointQuery{
				Measure: "m", Calendar: aggregate.Calendar{Step: aggregate.Hour}, From: ago(45).UnixMilli(),
				To: ago(44).UnixMilli(),
			}
			points := r.points("z", "meter", q) // the first hour of a day in Tokyo
			equal(t, "hour", []any{len(points), points[0].Count, points[0].Consumption}, []any{1, int64(1), 1.0})
		})
	})
}
