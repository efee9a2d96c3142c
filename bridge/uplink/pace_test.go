package uplink

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/record"
	"sluice/core/vfs"
)

// site is a gateway's surroundings and load.
type site struct {
	kbit            int
	roundTrip, sync time.Duration
	rate            float64 // readings per second, at random times
	change          func(*Options)
}

// paceCost is what forwarding 400 readings took.
type paceCost struct {
	latency      time.Duration // median, from the buffer to the cluster
	bytes, syncs int
	pace         string // at the end
}

func (s site) forward(t *testing.T, linger time.Duration) (cost paceCost) {
	const readings = 400
	w := &narrow{kbit: s.kbit, roundTrip: s.roundTrip}
	narrowed(t, w, func(t *testing.T, b *buffer, c *kfake.Cluster, run func(...func(*Options)) running) {
		var disk *vfs.Fault
		u := run(func(o *Options) {
			disk = vfs.NewFault(o.FS)
			disk.SetHook(func(op vfs.Op, _ string) error {
				if op == vfs.OpSync {
					time.Sleep(s.sync)
				}
				return nil
			})
			o.FS, o.Linger, o.Codec = disk, linger, record.Gzip
			if s.change != nil {
				s.change(o)
			}
		})
		b.add(message{"mqtt", "device", "connects"})
		drained(t, b, time.Minute)
		disk.ResetCounts()
		cost.bytes = -w.carried()

		var mu sync.Mutex
		var added []time.Time
		var latencies []time.Duration
		c.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			mu.Lock()
			defer mu.Unlock()
			for range record.Batch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records).Count() {
				latencies = append(latencies, time.Since(added[len(latencies)]))
			}
			return nil, nil, false
		})
		r := rand.New(rand.NewPCG(1, 2))
		for range readings {
			time.Sleep(time.Duration(r.ExpFloat64() / s.rate * float64(time.Second)))
			mu.Lock()
			added = append(added, time.Now())
			mu.Unlock()
			b.add(message{"mqtt", fmt.Sprint("meter/", r.IntN(100)), fmt.Sprintf(`{"value":%.2f}`, r.Float64())})
		}
		drained(t, b, time.Hour)
		if err := u.stop(); err != nil || len(latencies) != readings {
			t.Fatalf("%d readings arrived; %v", len(latencies), err)
		}
		slices.Sort(latencies)
		cost = paceCost{latencies[readings/2], cost.bytes + w.carried(), int(disk.Calls(vfs.OpSync)), u.Status().Pace}
	})
	return cost
}

// TestPace compares the default with a linger of 50 ms, in simulated time. docs/reference/gateway-performance.md quotes
// its log.
func TestPace(t *testing.T) {
	const lan, ms = 1_000_000, time.Millisecond
	for _, c := range []struct {
		name    string
		site    site
		latency time.Duration // the highest acceptable median
		costly  bool          // the default must not need more bytes or syncs
	}{
		{"LAN, 20/s", site{lan, ms, ms / 2, 20, nil}, 2 * ms, false},
		{"LAN, 200/s", site{lan, ms, ms / 2, 200, nil}, 9 * ms, false},
		{"LAN, 2,000/s", site{lan, ms, ms / 2, 2000, nil}, 9 * ms, false},
		{"SD card, 20/s", site{lan, ms, 8 * ms, 20, nil}, 60 * ms, true},
		{"4G, 1/s", site{5000, 40 * ms, ms / 2, 1, nil}, 75 * ms, true},
		{"4G, 20/s", site{5000, 40 * ms, ms / 2, 20, nil}, 75 * ms, true},
		{"64 kbit/s, 20/s", site{64, 300 * ms, ms / 2, 20, nil}, 600 * ms, true},
		{"bandwidth cap", site{lan, ms, ms / 2, 20, func(o *Options) { o.BytesPerS = 1 << 20 }}, 52 * ms, true},
		{"buffer.linger", site{lan, ms, ms / 2, 20, func(o *Options) { o.Frugal = true }}, 52 * ms, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, fixed := c.site.forward(t, 0), c.site.forward(t, 50*ms)
			t.Logf("default %v, %d bytes, %d syncs; linger %v, %d bytes, %d syncs",
				got.latency, got.bytes, got.syncs, fixed.latency, fixed.bytes, fixed.syncs)
			if got.latency > c.latency || fixed.latency < 25*ms {
				t.Errorf("median latency %v, want at most %v; with a linger %v", got.latency, c.latency, fixed.latency)
			}
			if fixed.pace != paceLinger {
				t.Errorf("with a linger, the pace is %q", fixed.pace)
			}
			if c.costly && (got.bytes > fixed.bytes*101/100 || got.syncs > fixed.syncs*101/100) {
				t.Errorf("the default costs %+v, a linger %+v", got, fixed)
			}
		})
	}
}

// A backlog of large records does not wait one linger for each round.
func TestLingerDoesNotLimitThroughput(t *testing.T) {
	w := &narrow{kbit: 1_000_000, roundTrip: time.Millisecond}
	narrowed(t, w, func(t *testing.T, b *buffer, _ *kfake.Cluster, run func(...func(*Options)) running) {
		r := rand.New(rand.NewPCG(1, 2))
		for range 100 {
			b.add(random(r, 50_000))
		}
		u := run(func(o *Options) { o.Linger = 10 * time.Second })
		drained(t, b, 15*time.Second)
		if err := u.stop(); err != nil {
			t.Fatal(err)
		}
	})
}

// When a fast link turns slow, small rounds do not queue up behind each other.
func TestAtMostTwoSmallRoundsAreOpen(t *testing.T) {
	p, now := pace{link: slowSamples, disk: slowSamples}, time.Now()
	for open, want := range map[int]time.Duration{1: costlyWait, 2: requestTarget} {
		if got := p.due(now, open, false).Sub(now); got != want {
			t.Errorf("records wait %v behind %d rounds, want %v", got, open, want)
		}
	}
}

func TestRoundsGrowWithLoad(t *testing.T) {
	const ms = time.Millisecond
	for rate, want := range map[int32]time.Duration{20: 0, 40: 0, 100: 26 * ms, 200: gapMax, 200_000: gapMax} {
		p, now := pace{link: 1, disk: 1}, time.Now()
		for range 1000 {
			now = now.Add(50 * ms)
			p.cut(now, false)
			p.count(rate / 20)
		}
		if gap := p.due(now, 0, false).Sub(now).Round(ms); gap != want {
			t.Errorf("%d records per second: a round every %v, want %v", rate, gap, want)
		}
		if gap := p.due(now, 0, true).Sub(now); gap != max(want, costlyWait) {
			t.Errorf("%d records per second on a metered link: a round every %v", rate, gap)
		}
		if lone := now.Add(gapMax); p.due(lone, 0, false).After(lone) {
			t.Errorf("a lone record waits after %d records per second", rate)
		}
	}
}

// At 1,000 readings per second, the default lane's rounds are up to 75 ms apart. A quiet lane beside it sends at once.
func TestLoadDelaysOnlyItsOwnLane(t *testing.T) {
	for _, load := range []struct {
		newest, replicated bool
		least, most        uint64 // rounds
	}{{false, true, 20, 40}, {true, true, 20, 40}, {false, false, 70, 130}, {true, false, 70, 130}} {
		newest := load.newest
		w := &narrow{kbit: 1_000_000, roundTrip: time.Millisecond}
		narrowed(t, w, func(t *testing.T, b *buffer, c *kfake.Cluster, run func(...func(*Options)) running) {
			u := run(func(o *Options) {
				o.Lanes, o.Replicated = []LaneOptions{{Name: "alarms", NewestFirst: newest}}, load.replicated
			})
			b.add(message{"mqtt", "meter", "connects"}, message{"alarm", "door@alarms", "connects"})
			drained(t, b, time.Minute)
			readings := slices.Repeat([]message{{"mqtt", "meter", "1"}}, 10)
			const alarms = 30
			rounds := u.m.rounds.Get()
			for i := range int64(alarms) {
				b.add(message{"alarm", "door@alarms", "open"})
				time.Sleep(5 * time.Millisecond)
				if got := c.PartitionInfo("alarm", 0).HighWatermark; got != i+2 {
					t.Fatalf("newest first: %v; alarm %d has not arrived after 5 ms", newest, i)
				}
				for range 5 {
					b.add(readings...)
					time.Sleep(9 * time.Millisecond)
				}
			}
			if got := u.m.rounds.Get() - rounds - alarms; got < load.least || got > load.most {
				t.Errorf("the readings of 1.5 s took %d rounds, want %+v", got, load)
			}
			if err := u.stop(); err != nil {
				t.Error(err)
			}
		})
	}
}
