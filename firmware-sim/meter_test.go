package firmwaresim

import (
	"math"
	"testing"
	"time"
)

func TestMeterCountsItsPower(t *testing.T) {
	m, start := &meter{meanKW: 20}, time.Date(2026, time.March, 1, 0, 0, 0, 0, time.UTC)
	for hour := range meterLogHours {
		at := start.Add(time.Duration(hour) * time.Hour)
		kW, before := m.at(at)
		if _, after := m.at(at.Add(time.Minute)); kW <= 0 || math.Abs((after-before)*60-kW) > 0.1 {
			t.Fatalf("at %v: %v kW, but %v kWh in a minute", at, kW, after-before)
		}
	}
}
