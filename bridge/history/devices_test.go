package history

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/inventory"
	"sluice/core/payload/decode"
)

// Points from before the registry follow a device into the zones that the device list and the registry give it.
func TestHistoryFollowsItsDevice(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cluster := kfake.MustCluster(kfake.NumBrokers(1))
	defer cluster.Close()
	kafka, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics())
	must(err)
	defer kafka.Close()
	dir, registry := t.TempDir(), inventory.New(inventory.Limits{Total: 9, PerGateway: 9})
	must(registry.Refresh(t.Context(), kafka))
	earlier, err := Open(Options{Dir: dir})
	must(err)
	earlier.take(record(0, "rooms/b/t", 20, ago(9)), noon)
	earlier.take(record(1, "rooms/b/rare", 1, ago(9)), noon)
	must(earlier.save(noon))
	must(earlier.store.close())

	write := func(name, text string) { must(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
	write("mappings.yaml", "devices: devices.csv")
	write("devices.csv", "device,zone\n")
	mappings, err := decode.Open(filepath.Join(dir, "mappings.yaml"))
	must(err)
	h, err := Open(Options{Dir: dir, Mappings: mappings.WithResolver(registry)})
	must(err)
	defer func() { must(h.store.close()) }()
	averages := func(zone, measure, want string) {
		t.Helper()
		points, err := h.Points(Series{zone, measure, "rooms/b"}, Hour, ago(24), noon.Add(time.Hour))
		var got []float64
		for _, p := range points {
			got = append(got, p.Average)
		}
		if err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s in %q has the averages %v (%v), want %s", measure, zone, got, err, want)
		}
	}
	h.take(record(2, "rooms/b/t", 21, ago(6)), noon)
	write("devices.csv", "device,zone\nrooms/b,School\n")
	must(mappings.Reload())
	h.take(record(3, "rooms/b/t", 22, ago(3)), noon)
	averages("School", "t", "[20 21 22]")

	edits := []inventory.Edit{{Device: "rooms/b", Set: map[string]string{"place": "Works/2"}}}
	_, err = registry.Edit(t.Context(), kafka, "ana", edits, false)
	must(err)
	averages("Works", "t", "[20 21 22]") // before its next reading
	averages("Works", "rare", "[1]")
	averages("", "t", "[20 21 22]") // an old link
}
