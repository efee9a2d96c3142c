package history

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/reading"
	"sluice/core/inventory"
	"sluice/core/payload"
	"sluice/core/payload/decode"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a history with a fake cluster, on a simulated clock.
type site struct {
	*History
	t       *testing.T
	options Options
	client  *kgo.Client
	stop    func()
}

func simulate(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 7, 3, 12, 0, 0, 0, time.UTC)))
		var network kfake.VirtualNetwork
		cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(network.Listen),
			kfake.SeedTopics(1, "mqtt"))
		must(t, err)
		t.Cleanup(cluster.Close)
		s := &site{t: t, stop: func() {}, options: Options{
			Dir: t.TempDir(), Brokers: cluster.ListenAddrs(), Topics: []string{"mqtt"},
			KgoOptions: []kgo.Opt{kgo.Dialer(network.DialContext), kgo.DisableClientMetrics()},
		}}
		s.client, err = kgo.NewClient(append(s.options.KgoOptions, kgo.SeedBrokers(s.options.Brokers...))...)
		must(t, err)
		t.Cleanup(s.client.Close)
		t.Cleanup(func() { s.stop() })
		s.restart()
		test(s)
	})
}

func (s *site) restart() {
	s.stop()
	h, err := Open(s.options)
	must(s.t, err)
	ctx, cancel := context.WithCancel(s.t.Context())
	done := make(chan error)
	go func() { done <- h.Run(ctx) }()
	s.History, s.stop = h, func() { cancel(); must(s.t, <-done) }
}

// send produces a record from some hours ago, and waits until the history has read it.
func (s *site) send(key string, value any, hours time.Duration) time.Time {
	at := time.Now().Add(-hours * time.Hour)
	r := &kgo.Record{Topic: "mqtt", Key: []byte(key), Value: fmt.Append(nil, value), Timestamp: at}
	must(s.t, s.client.ProduceSync(s.t.Context(), r).FirstErr())
	time.Sleep(10 * time.Second)
	return at
}

func TestHistoryWithoutARegistry(t *testing.T) {
	simulate(t, func(s *site) {
		first := s.send("city/north/noise/1", `{"value":50,"unit":"dB"}`, 0)
		last := s.send("city/north/noise/1", `{"value":50,"unit":"dB"}`, 0)
		s.send("city/north/mode/1", `{"value":"auto"}`, 0)
		s.send("city/north/gone/1", 1, 0)
		s.Retire(Series{"north", "gone", "1"})
		s.restart()

		source := reading.Source{Zone: "north", Kind: "noise", Device: "1"}
		pace := reading.Pace{Last: last.UnixMilli(), Every: last.Sub(first).Milliseconds()}
		want := []Device{{source, "dB", 50, pace, Latest{payload.Int(50), "dB", pace.Last, pace.Last, pace, true}}}
		if diff := cmp.Diff(want, s.Devices(time.Time{})); diff != "" {
			t.Error(diff)
		}
		if got := s.DeviceID(source); got != (inventory.Address{Name: "1", Zone: "north"}).ID() {
			t.Errorf("the id is %q", got)
		}
		for _, name := range []Series{{"north", "noise", "1"}, {"north", "noise", ""}} {
			points, err := s.Points(name, Minute, last.Add(-time.Hour), last)
			want := []Point{{last.Truncate(time.Minute).UnixMilli(), 50, 50, 50, 2}}
			if err != nil || !cmp.Equal(points, want) || s.Unit(name) != "dB" {
				t.Errorf("%v has %v in %q: %v", name, points, s.Unit(name), err)
			}
		}
		// A history that has just begun shows its minutes, also in a chart that begins earlier.
		if got := s.Reaching(Minute, last.Add(-24*time.Hour)); got != Minute {
			t.Errorf("it shows points of %v", got.Length())
		}
	})
}

// Points from before the registry follow a device into the zones that the device list and the registry give it.
func TestHistoryFollowsItsDevice(t *testing.T) {
	simulate(t, func(s *site) {
		s.send("rooms/b/t", 20, 9)
		s.send("rooms/b/rare", 1, 9)

		registry := inventory.New(inventory.Limits{Total: 9, PerGateway: 9})
		must(t, registry.Refresh(s.t.Context(), s.client))
		write := func(name, text string) {
			must(t, os.WriteFile(filepath.Join(s.options.Dir, name), []byte(text), 0o600))
		}
		write("mappings.yaml", "devices: devices.csv")
		write("devices.csv", "device,zone\n")
		mappings, err := decode.Open(filepath.Join(s.options.Dir, "mappings.yaml"))
		must(t, err)
		s.options.Mappings = mappings.WithResolver(registry)
		s.restart()
		highs := func(zone, measure, want string) {
			t.Helper()
			points, err := s.Points(Series{zone, measure, "rooms/b"}, Hour, time.Now().Add(-24*time.Hour), time.Now())
			var got []float64
			for _, p := range points {
				got = append(got, p.Max)
			}
			if err != nil || fmt.Sprint(got) != want {
				t.Errorf("%s in %q has the maxima %v (%v), want %s", measure, zone, got, err, want)
			}
		}
		s.send("rooms/b/t", 21, 6)
		write("devices.csv", "device,zone\nrooms/b,School\n")
		must(t, mappings.Reload())
		s.send("rooms/b/t", 22, 3)
		highs("School", "t", "[20 21 22]")

		edits := []inventory.Edit{{Device: "rooms/b", Set: map[string]string{"place": "Works/2"}}}
		_, err = registry.Edit(s.t.Context(), s.client, "ana", edits, false)
		must(t, err)
		highs("Works", "t", "[20 21 22]") // before its next reading
		highs("Works", "rare", "[1]")
		highs("", "t", "[20 21 22]") // an old link
	})
}
