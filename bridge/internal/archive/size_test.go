package archive

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"sluice/core/vfs"
)

// BenchmarkSize reports the size of a day, for devices that send a temperature every ten seconds.
func BenchmarkSize(b *testing.B) {
	const devices, every = 200, 10 * time.Second
	for b.Loop() {
		r, random := newRig(b, newTopic(), Options{}), rand.New(rand.NewPCG(1, 1))
		begin := time.Now().Truncate(dayLength).Add(-2 * dayLength)
		for since := time.Duration(0); since < dayLength; since += every {
			for d := range devices {
				jitter := time.Duration(random.IntN(200)) * time.Millisecond
				r.topic.add(fmt.Sprint("city/north/temperature/", d), float64(1500+random.IntN(1000))/100,
					begin.Add(since+jitter))
			}
			if (since+every)%time.Hour == 0 {
				r.save()
				r.topic.records = nil
			}
		}
		r.settle()
		b.ReportMetric(float64(r.kept())/devices/float64(dayLength/every), "bytes/reading")
	}
}

// BenchmarkCity reports the memory of 100,000 devices with five measures, and the time to commit and to start.
func BenchmarkCity(b *testing.B) {
	const devices, measures = 100_000, 5
	for b.Loop() {
		r := newRig(b, newTopic(), Options{Dir: b.TempDir(), FS: vfs.OS})
		empty := liveHeap()
		for minute := range 5 {
			cityMinute(r.topic, devices, time.Now().Add(time.Duration(minute-6)*time.Minute))
			r.readAll()
			r.topic.records = nil
		}
		b.ReportMetric((liveHeap()-empty)/1e6, "MB-buffered")
		start := time.Now()
		r.save()
		b.ReportMetric(time.Since(start).Seconds(), "s/commit")
		start = time.Now()
		r.kill()
		b.ReportMetric(time.Since(start).Seconds(), "s/start")
		b.ReportMetric((liveHeap()-empty)/devices/measures, "bytes/series")
		start = time.Now()
		_, err := r.upkeep(b.Context())
		must(b, err)
		b.ReportMetric(time.Since(start).Seconds(), "s/upkeep")
		size, err := r.store.Size(b.Context(), r.mu.state.Checkpoints[0])
		must(b, err)
		b.ReportMetric(float64(size)/1e6, "MB/checkpoint")
	}
}
