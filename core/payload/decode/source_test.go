package decode

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		write := func(name, text string) {
			t.Helper()
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		polls := func(n time.Duration) {
			<-time.After(n * pollInterval)
			synctest.Wait()
		}
		write("m.yaml", `mappings: [{match: {filter: "#"}, device: a}]`)
		s, err := Open(filepath.Join(dir, "m.yaml"))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = s.Run(ctx, slog.New(slog.DiscardHandler)) }()
		expect := func(step, reading, problem string) {
			t.Helper()
			got, status := describe(s.Decoder(), message("x/t", "1"))[0], s.Status()
			if got != reading || (status.Error == "") != (problem == "") || !strings.Contains(status.Error, problem) {
				t.Fatalf("%s: reading %q and error %q, want %q and %q", step, got, status.Error, reading, problem)
			}
		}

		first := s.Decoder()
		if polls(3); s.Decoder() != first {
			t.Fatal("unchanged files were reloaded")
		}
		write("m.yaml", "")
		polls(1)
		expect("an editor has truncated the file", "a | t = 1 *", "")
		write("m.yaml", "devices: d.csv\n"+`mappings: [{match: {filter: "#"}, device: b}]`)
		polls(2)
		expect("the device list is missing", "a | t = 1 *", "read the device list")
		write("d.csv", "device,zone\nb,north\n")
		polls(2)
		expect("the device list exists", "b | t = 1 zone:north *", "")
		write("d.csv", "device,zone\nb,harbour\n")
		polls(2)
		expect("the device list has changed", "b | t = 1 zone:harbour *", "")
		write("m.yaml", "mappings: [{device: c}]")
		polls(2)
		expect("the mapping is invalid", "b | t = 1 zone:harbour *", "match is missing")
	})
}
