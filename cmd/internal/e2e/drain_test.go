//go:build e2e

package e2e

import (
	"path/filepath"
	"testing"

	"sluice/loadtest"
)

// Alarms overtake what a gateway has taken during an outage, and then all of it arrives.
func TestGatewayDrains(t *testing.T) {
	t.Setenv("TMPDIR", "/var/tmp") // the test counts disk writes, and the usual directory may be in memory
	const readings = 20_000
	measure := func(t *testing.T, l loadtest.Drain) loadtest.DrainResult {
		l.Nodes = loadtest.Nodes{Binary: filepath.Join(root(t), "bin", "sluice"), Data: t.TempDir(), Address: port}
		logOnFailure(t, filepath.Join(l.Data, "*.log"))
		l.MQTT = loadtest.MQTT{Clients: 5, Window: 20, Messages: readings}
		r, err := l.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if r.Operations != readings || r.SyncsPerReading <= 0 || r.DiskBytesPerReading <= 0 {
			t.Errorf("taken: %+v", r)
		}
		return r
	}
	t.Run("whole", func(t *testing.T) {
		if r := measure(t, loadtest.Drain{}); r.DrainSeconds <= 0 || r.SentPerReading <= 0 {
			t.Errorf("%+v", r)
		}
	})
	t.Run("alarms first", func(t *testing.T) {
		if r := measure(t, loadtest.Drain{Kbit: 64, Alarms: 1}); len(r.AlarmSeconds) != 1 || r.BacklogLeft == 0 {
			t.Errorf("%+v", r)
		}
	})
}
