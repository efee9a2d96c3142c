package dashboard

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/history"
	"sluice/bridge/internal/feed"
	"sluice/bridge/reading"
	"sluice/core/inventory"
	"sluice/core/payload"
)

// report gives the model one message of five measures from each of the first n devices.
func (b *bench) report(n int) {
	for i := range n {
		id := fmt.Sprintf("sensor-%06d", i)
		in := &message{Arrival: history.Arrival{Time: b.now.UnixMilli(), Sender: id}, topic: "meters/" + id}
		in.record = &payload.Message{Topic: "mqtt", Value: make([]byte, 80), Time: in.Time}
		for _, measure := range []string{"a", "b", "c", "d", "e"} {
			in.readings = append(in.readings, payload.Reading{
				Zone: fmt.Sprint("z", i%10), Device: id, Measure: measure,
				Value: payload.Float(float64(i)), Time: in.Time,
			})
		}
		_, _ = b.model.add(in)
	}
}

// city sends one minute of the messages of the history benchmark, with the ids that a registry gives them.
func (b *bench) city(devices int) {
	decoder := reading.Decoder{Mappings: b.o.Mappings}
	for i := range devices {
		b.now = b.now.Add(time.Minute / time.Duration(devices))
		zone, name := fmt.Sprint("district-", i%80), fmt.Sprint("sensor-", i)
		r := &kgo.Record{
			Topic: "city", Key: []byte("city/" + zone + "/temperature/" + name), Timestamp: b.now,
			Value:   []byte(`{"temperature":21.53,"humidity":54.2,"power":1234.5,"energy":23456.78,"door":false}`),
			Headers: []kgo.RecordHeader{{Key: payload.HeaderGateway, Value: []byte(zone)}},
		}
		m, result := decoder.Decode(r)
		id := inventory.Address{Name: name, Zone: zone}.ID()
		for i := range result.Readings {
			result.Readings[i].DeviceID = id
		}
		r.Offset = b.progressOf(r).next
		b.consumer.take(&feed.Record{Record: r, Message: m, Result: result, Mappings: b.o.Mappings.Decoder()})
	}
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestTheMemoryAndTheWorkOfACity(t *testing.T) {
	const devices, bytesMax = 12_000, 320
	b := newBench(t, Options{})
	b.city(80) // the charts take the same memory in a city of any size
	before := liveHeap()
	b.city(devices)
	b.city(devices)
	for range devices/devicesPerFrame + 1 {
		b.model.step()
	}
	if each := (liveHeap() - before) / devices; each > bytesMax {
		t.Errorf("%d bytes for each device", each)
	}
	surveyed := func() (areas int) {
		b.now = b.now.Add(time.Second)
		b.model.step()
		for _, a := range b.model.areaList {
			if a.surveyed == b.now.UnixMilli() {
				areas++
			}
		}
		return areas
	}
	quiet := surveyed()
	b.send("a", "city/district-7/temperature/sensor-7", "20")
	if changed := surveyed(); quiet != 0 || changed != 1 {
		t.Errorf("a frame surveys %d zones without a message, and %d after one", quiet, changed)
	}
}

func TestALargeFleet(t *testing.T) {
	const devices, bytesMax = 12_000, 400
	b := newBench(t, Options{Data: t.TempDir()})
	before := liveHeap()
	for _, pause := range []time.Duration{0, time.Minute, time.Hour} { // an outage leaves a mark in each series
		b.now = b.now.Add(pause)
		b.report(devices)
	}
	if each := (liveHeap() - before) / devices; each > bytesMax {
		t.Errorf("%d bytes for each device", each)
	}

	// One frame does a part of the work, and a few do all.
	b.now = b.now.Add(time.Hour)
	b.report(100)
	if f := b.model.step(); f.Distinct != devices || f.Silent > devicesPerFrame || len(f.Latest) != latestMax {
		t.Errorf("the first frame has %d devices, %d silent ones and %d readings", f.Distinct, f.Silent, len(f.Latest))
	}
	b.model.step()
	f := b.model.snapshot()
	if f.Silent != devices-100 || len(f.Series) != 50 {
		t.Fatalf("%d silent devices, %d charts", f.Silent, len(f.Series))
	}
	for i, s := range f.Series {
		if s.Now.Count != 10 || s.Now.Inactive != devices/10-10 || s.Now.Average != float64(45+i/5) {
			t.Errorf("%s of %s: %+v", s.Kind, s.Zone, s.Now)
		}
	}
	b.expect("offset=59998", "z9|sensor-011989|e 11989", "z9|sensor-011999|e 11999")
	b.expect("sort=device&offset=4&limit=2", "z0|sensor-000000|e 0", "z0|sensor-000010|a 10")

	// Browsers share a response for a moment.
	b.expect("q=new")
	b.send("a", "city/z1/a/new", "1")
	b.expect("q=new")
	b.now = b.now.Add(time.Second)
	b.expect("q=new", "z1|new|a 1")

	if err := b.saveDetails(); err != nil {
		t.Fatal(err)
	}
	last := func() *device { return b.model.deviceLocked(deviceKey{"z9", "sensor-011999"}) }
	last().message = lastMessage{}
	b.model.storeLocked(last())
	if b.loadDetails(); last().message.Size != 80 {
		t.Errorf("the details file has the message %+v", last().message)
	}
}

func TestALeftOutDeviceIsNotSaidToHaveNoReadings(t *testing.T) {
	b := newBench(t, Options{SeriesLimit: 40})
	b.report(2)
	const query = "GET /api/v1/device?zone=z9&device=sensor-000019"
	if _, body, _ := request(t, b.Dashboard, query); !strings.Contains(body, "no current readings") {
		t.Errorf("below the limit: %s", body)
	}
	b.report(20)
	if code, body, _ := request(t, b.Dashboard, query); code != 404 || !strings.Contains(body, "dashboard.series") ||
		!b.model.step().LeftOut {
		t.Errorf("at the limit: %d %s", code, body)
	}
}

func TestLagIsShown(t *testing.T) {
	b := newBench(t, Options{Exposition: func(text []byte) []byte { return text }})
	b.now = time.Now()
	b.connected.Store(true)
	b.noteProgress()
	b.backlog.Store(60_000)
	b.now = b.now.Add(time.Minute)
	_, metrics, _ := request(t, b.Dashboard, "GET /metrics")
	if s := b.Status(); s.LagSeconds != 60 || s.Backlog != 60_000 || s.Faults[0].Kind != FaultBehind ||
		!strings.Contains(metrics, "sluice_dashboard_lag_seconds 60\n") {
		t.Errorf("status: %+v", s)
	}
}

type twoAlerts struct{ Alerts }

func (twoAlerts) List() []byte {
	return []byte(`{"devices":{"0":{"000001":"warning","000002":"critical"}}}`)
}

func TestALargeMapShowsEveryZoneAndWhatNeedsAttention(t *testing.T) {
	dots, shown := make([]dot, 5*dotsMax), map[string]int{}
	for i := range dots {
		dots[i] = dot{Zone: fmt.Sprint(i / dotsMax), Device: fmt.Sprintf("%06d", i), Silent: i%1000 == 0}
	}
	for _, d := range sample(dots, twoAlerts{}) {
		if shown[d.Zone]++; d.Silent || d.Device <= "000002" {
			shown["urgent"]++
		}
	}
	if shown["urgent"] != 102 || min(shown["0"], shown["1"], shown["2"], shown["3"], shown["4"]) < dotsMax/6 {
		t.Errorf("shown: %v", shown)
	}
}

func TestSlowFramesAreSpacedOut(t *testing.T) {
	for cost, want := range map[time.Duration]int{0: 120, 200 * time.Millisecond: 28, time.Second: 12} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute+time.Millisecond)
			defer cancel()
			frames := 0
			err := newHub().run(ctx, func() frame { frames++; time.Sleep(cost); return frame{} }, nil)
			if err != nil || frames != want {
				t.Errorf("%d frames of %v in a minute, want %d: %v", frames, cost, want, err)
			}
		})
	}
}
