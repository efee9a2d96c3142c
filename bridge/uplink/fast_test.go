package uplink

import (
	"testing"
	"time"
)

// A replicated gateway always saves bytes, so it is the reference for every site but the first.
func TestOnlyAFastLinkTradesBytesForLatency(t *testing.T) {
	const lan, ms = 1_000_000, time.Millisecond
	for name, c := range map[string]struct {
		site site
		pace string
	}{
		"LAN":           {site{lan, ms, ms / 2, 200, nil}, paceLatency},
		"4G":            {site{5000, 40 * ms, ms / 2, 200, nil}, paceBytes},
		"5G":            {site{100_000, 8 * ms, ms / 2, 200, nil}, paceBytes},
		"1 Mbit/s":      {site{1000, ms / 2, ms / 2, 200, nil}, paceBytes},
		"SD card":       {site{lan, ms, 8 * ms, 200, nil}, paceBytes},
		"bandwidth cap": {site{lan, ms, ms / 2, 200, func(o *Options) { o.BytesPerS = 1 << 20 }}, paceBytes},
		"buffer.linger": {site{lan, ms, ms / 2, 200, func(o *Options) { o.Frugal = true }}, paceBytes},
	} {
		t.Run(name, func(t *testing.T) {
			replicated := c.site
			replicated.change = func(o *Options) {
				o.Replicated = true
				if c.site.change != nil {
					c.site.change(o)
				}
			}
			got, saving := c.site.forward(t, 0), replicated.forward(t, 0)
			t.Logf("%+v; replicated: %+v", got, saving)
			if got.pace != c.pace || saving.pace != paceBytes {
				t.Errorf("the pace is %q, want %q; replicated, it is %q", got.pace, c.pace, saving.pace)
			}
			if c.pace == paceBytes && got.bytes > saving.bytes*101/100 {
				t.Errorf("%d bytes, want %d", got.bytes, saving.bytes)
			}
			if c.pace == paceLatency && (got.latency > fastGap/2 || saving.latency <= fastGap/2) {
				t.Errorf("median latency %v, and %v when replicated; want only the first within %v",
					got.latency, saving.latency, fastGap/2)
			}
		})
	}
}

func TestFastLinkDoesNotAlternate(t *testing.T) {
	const ms = time.Millisecond
	var link fastLink
	now := time.Now()
	for _, step := range []struct {
		name      string
		responses int
		every     time.Duration
		took      time.Duration
		bytes     int
		fast      bool
	}{
		{"between the limits", 1000, 10 * ms, 7 * ms, 500, false},
		{"a large request over 4G", 1000, 50 * ms, 50 * ms, 500_000, false},
		{"a quick response", 1, 10 * ms, 2 * ms, 500, true},
		{"between the limits again", 1000, 10 * ms, 7 * ms, 500, true},
		{"a stall of 4 s", 80, 50 * ms, 50 * ms, 500, true},
		{"a backlog", 1000, 50 * ms, 50 * ms, 500_000, true},
		{"a few slow responses in an hour", 10, 6 * time.Minute, 50 * ms, 500, true},
		{"recovered", 1, 10 * ms, 2 * ms, 500, true},
		{"a failover to 4G", 101, 50 * ms, 50 * ms, 500, false},
		{"quick for 9 minutes", 540, time.Second, 2 * ms, 500, false},
		{"quick for 10 minutes", 60, time.Second, 2 * ms, 500, true},
	} {
		changes := 0
		for range step.responses {
			now = now.Add(step.every)
			before := link.fast
			link.observe(now, response{bytes: step.bytes, took: step.took, speed: 1e6, quickDisk: true})
			if link.fast != before {
				changes++
			}
		}
		if link.fast != step.fast || changes > 1 {
			t.Fatalf("%s: fast is %v after %d changes, want %v", step.name, link.fast, changes, step.fast)
		}
	}
}

func TestGapOnAFastLink(t *testing.T) {
	const ms = time.Millisecond
	for rate, want := range map[float64]time.Duration{20: 0, 200: fastGap, 2000: fastGap, 5000: 36 * ms, 20_000: gapMax} {
		p := pace{rate: rate, lastCut: time.Now()}
		if got := p.dueFast().Sub(p.lastCut); got != want {
			t.Errorf("%v records per second: a round every %v, want %v", rate, got, want)
		}
	}
}
