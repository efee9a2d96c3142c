package archive

import (
	"math"
	"testing"
	"time"

	"sluice/bridge/internal/aggregate"
	"sluice/bridge/internal/correction"
)

func TestAMoveDividesACorrectedTotal(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{Limits: Limits{Readings: 10 * dayLength}})
		day := r.swappedMeter().Add(2 * dayLength)
		r.Revise(correctionOf(correction.Total, day, dayLength, 48))
		from, moved := day.UnixMilli(), day.Add(6*time.Hour+30*time.Minute).UnixMilli()
		v := r.view()
		defer v.Close()
		var got []float64
		_, err := v.EachDevice(t.Context(), PointQuery{
			Measure: "energy", Calendar: aggregate.Calendar{Step: aggregate.Day, Zone: time.UTC},
			From: from, To: from + dayMs, Devices: [][]string{{meterID}, {meterID}, {meterID}},
			During: []During{{{0, moved}}, {{moved, forever}}, {{0, moved}}},
		}, func(_ int, points []aggregate.Point) error {
			for _, p := range points {
				got = append(got, math.Round(p.Consumption*1000)/1000)
			}
			return nil
		})
		must(t, err)
		equal(t, "consumption", got, []float64{13, 35, 13})
	})
}
