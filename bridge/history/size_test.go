package history

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// BenchmarkSize reports how much the file grows in a day, for devices that send a temperature every ten seconds.
func BenchmarkSize(b *testing.B) {
	const devices = 200
	for b.Loop() {
		h, random := open(b, b.TempDir(), Limits{}), rand.New(rand.NewPCG(1, 1))
		begin, empty := time.Date(2026, 7, 3, 0, 0, 0, 0, time.UTC), h.store.bytes()
		for at := begin; at.Before(begin.Add(24 * time.Hour)); at = at.Add(10 * time.Second) {
			for d := range devices {
				value := float64(1500+random.IntN(1000)) / 100
				h.take(record(0, fmt.Sprint("city/north/temperature/", d), value, at), at)
			}
			if at.Sub(begin)%saveInterval == 0 {
				if err := h.save(at); err != nil {
					b.Fatal(err)
				}
			}
		}
		if err := h.save(begin.Add(24 * time.Hour)); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(h.store.bytes()-empty)/devices, "bytes/device-day")
	}
}
