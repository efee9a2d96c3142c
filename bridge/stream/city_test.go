package stream

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"sluice/core/inventory"
	"sluice/core/payload/decode"
	"sluice/core/record"
)

// cityEngine has the rules of the history benchmark, and the limits that apply to 100,000 devices.
func cityEngine() *Engine {
	e := NewEngine("city", []Rule{
		{
			Name: "hot", Topic: "city", Measures: []string{"temperature"}, By: "device", Function: "average",
			Window: 10 * time.Minute, Above: new(60.0),
		},
		{Name: "overload", Topic: "city", Measures: []string{"power"}, By: "device", Function: "last", Above: new(5e3)},
	})
	e.deviceCells, e.packFrom = 0, 0
	e.SetDecoder(decode.Fixed(decode.Default()).WithResolver(inventory.New(inventory.Limits{})).Decoder())
	return e
}

// cityMinute returns a record of each device, with the names and the noise of the history benchmark.
func cityMinute(devices, districts, minute int) []Record {
	r, records := rand.New(rand.NewPCG(uint64(minute), 1)), make([]Record, devices)
	for i := range records {
		zone := fmt.Sprint("district-", i%districts)
		at := began.UnixMilli() + int64(minute)*msMinute + int64(i)*(msMinute-200)/int64(devices) + r.Int64N(200)
		records[i] = Record{
			Partition: int32(i % 6), Offset: int64(minute*100_000 + i), Time: at,
			Key: fmt.Sprintf("city/%s/temperature/sensor-%05d", zone, i),
			Value: fmt.Appendf(nil, `{"temperature":%.2f,"humidity":51.2,"power":%.1f,"energy":%d.25,"door":false}`,
				float64(10+i%15)+r.NormFloat64()*0.06, float64(100+i*37%2000)*(1+r.NormFloat64()/20), i+minute),
			Headers: []record.Header{
				{Key: "gateway.name", Value: []byte(zone)}, {Key: "gateway.time", Value: fmt.Append(nil, at)},
			},
		}
	}
	return records
}

func addAll(e *Engine, records []Record) {
	for i, r := range records {
		if e.Add(r); i%1000 == 0 {
			e.Changes()
		}
	}
	e.Changes()
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// After 32 minutes, a group has as many readings as it ever keeps without an outage.
func TestBytesOfAGroup(t *testing.T) {
	const devices, districts = 1500, 2
	e := cityEngine()
	addAll(e, cityMinute(1, districts, 0))
	e.States() // fills the caches of the decoder and the encoder
	before := liveHeap()
	check := func(when string, bytesMax int64) {
		each := (liveHeap() - before) / int64(e.Groups())
		if t.Logf("%s: %d bytes", when, each); each > bytesMax || e.Groups() != 2*devices {
			t.Errorf("%s: %d groups of %d bytes, want at most %d", when, e.Groups(), each, bytesMax)
		}
	}
	for minute := range 32 {
		if addAll(e, cityMinute(devices, districts, minute)); minute == 5 {
			check("after six minutes", 140)
		}
	}
	check("after 32 minutes", 220)
	old := e
	e = cityEngine()
	for batch := range old.stateBatches() {
		for _, s := range batch {
			must(t, e.Load(s))
		}
	}
	check("loaded", 260)
}

// BenchmarkCity evaluates b.N minutes of 50,000 devices, and saves the states every third minute.
func BenchmarkCity(b *testing.B) {
	const devices = 50_000
	before, e := liveHeap(), cityEngine()
	for minute := 0; b.Loop(); minute++ {
		b.StopTimer()
		records := cityMinute(devices, 80, minute)
		b.StartTimer()
		if addAll(e, records); minute%3 == 2 {
			for range e.stateBatches() {
			}
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*devices), "ns/message")
	b.ReportMetric(float64(liveHeap()-before)/float64(e.Groups()), "B/group")
	runtime.KeepAlive(e)
}
