package history

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
)

func TestAggregatesOfOneWindowAreMerged(t *testing.T) {
	h := openIn(t, t.TempDir(), time.UTC)
	for _, r := range []payload.Reading{
		{Value: payload.Float(2), Window: &payload.Window{Millis: 60_000, Count: 3, Min: -1, Max: 4, Sum: 6}},
		{Value: payload.Float(10), Window: &payload.Window{Millis: 60_000, Count: 1, Min: 10, Max: 10, Sum: 10}},
		{Quality: payload.QualityBad},
	} {
		r.Zone, r.Device, r.Measure, r.Time, r.Interval = "north", "meter", "power", ago(1).UnixMilli(), 65_000
		one := record(0, "meter", string(canonical.Append(nil, &r)), ago(1))
		one.Headers = []kgo.RecordHeader{{Key: canonical.HeaderFormat, Value: []byte("reading")}}
		h.take(one, noon)
	}
	for _, device := range []string{"meter", ""} {
		points, err := h.Points(Series{"north", "power", device}, Minute, ago(1), ago(1))
		if err != nil || len(points) != 1 {
			t.Fatal(points, err)
		}
		if p := points[0]; p.Count != 4 || p.Average != 4 || p.Min != -1 || p.Max != 10 {
			t.Errorf("device %q has %+v", device, p)
		}
	}
	if held := h.Devices(ago(2))[0].Pace.Held; held != 65_000 || h.unrecognised != 0 {
		t.Errorf("held %d ms; %d records are unrecognised", held, h.unrecognised)
	}
}
