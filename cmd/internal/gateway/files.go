package gateway

import (
	"context"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"reflect"
	"sync"
	"syscall"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"sluice/cmd/internal/follow"
	"sluice/cmd/internal/machine"
	"sluice/core/tlsfile"
	"sluice/core/vfs"
	"sluice/edge"
)

// lookEvery is how often files are looked at.
const lookEvery = 2 * time.Second

// watcher has the running gateway follow its files: users, certificates and routes.
type watcher struct {
	logger  *slog.Logger
	gateway *edge.Gateway // set before Run
	files   follow.Files
	set     *metrics.Set
	ends    tlsfile.Ends
	signals bool // a simulated machine has none
}

// newWatcher finds what c names. It also returns the gateway's part of c, with a certificate for the MQTT listener that follows its files.
func newWatcher(fs vfs.FS, c Config, r *layers, logger *slog.Logger) (*watcher, edge.Config, error) {
	w := &watcher{logger: logger.With("component", "files"), set: metrics.NewSet()}
	w.signals = c.clock == nil && !machine.Simulated()
	w.files.Logger, w.files.Every = w.logger, lookEvery
	w.set.NewGauge("sluice_gateway_unusable_files", func() float64 { return float64(len(w.files.Alarms())) })
	if c.Users != "" {
		w.files.Add("users", func() error { return w.gateway.ReloadUsers() }, c.Users)
	}
	if lists := c.PointLists(); len(lists) > 0 {
		w.files.Add("point lists", func() error { return w.gateway.ReloadPointLists() }, lists...)
	}
	own := c.withKeyForDevices(fs, logger).Config
	if c.Devices.RevocationList != "" {
		w.files.Add("devices.revocationList", func() error { return w.gateway.ReloadDevices() }, c.Devices.RevocationList, c.MQTT.TLS.ClientCA)
	}
	if t := &own.MQTT.TLS; t.Listen+own.MQTT.WebSocket.TLSListen+own.HTTP.TLSListen != "" && t.Config == nil {
		source, err := tlsfile.Open(tlsfile.Files{Cert: t.Cert, Key: t.Key, CA: t.ClientCA}, nil) // what is wrong with them is told here
		if err != nil {
			return nil, own, err
		}
		t.Config = source.Server()
		w.ends.Watch("mqtt", source)
		w.files.Add("mqtt.tls", source.Reload, t.Cert, t.Key, t.ClientCA)
	}
	if files := (tlsfile.Files{Cert: c.Uplink.TLS.Cert, Key: c.Uplink.TLS.Key, CA: c.Uplink.TLS.CA}); files != (tlsfile.Files{}) && len(c.Uplink.Core) > 0 {
		if source, err := tlsfile.Open(files, nil); err == nil { // else the uplink says what is wrong
			w.ends.Watch("uplink", source)
		}
	}
	if c.source != nil {
		w.files.Add("routing", func() error { return w.reroute(&c, r) }, c.source.file)
	}
	return w, own, nil
}

// reroute reads the configuration again. Of it only the routes are taken over while the gateway runs.
func (w *watcher) reroute(now *Config, r *layers) error {
	c, err := now.source.again()
	if err != nil {
		return err
	}
	if err := w.gateway.Reroute(r.reroute(c.Routing)); err != nil {
		return err
	}
	before := *now
	now.Routing = c.Routing
	if !sameButRoutes(before, c) {
		w.logger.Warn("the configuration file changed, but only its routes were applied; other settings require a restart",
			"file", now.source.file)
	}
	return nil
}

func sameButRoutes(a, b Config) bool {
	a.Routing, b.Routing = nil, nil
	a.source, b.source, a.Version, b.Version = nil, nil, "", ""
	b.readiness = a.readiness
	if a.launched { // Launch has set these
		b.launched, b.program, b.PIDFile = true, a.program, a.PIDFile
	}
	return reflect.DeepEqual(a, b)
}

// hangups are the process's SIGHUPs. They are caught from the first gateway on, and for good: the signal would end the process.
var hangups = sync.OnceValue(func() chan os.Signal {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGHUP)
	return c
})

// Run follows the files until ctx ends. SIGHUP has all of them read at once.
func (w *watcher) Run(ctx context.Context) error {
	if w.files.Empty() { // SIGHUP keeps its meaning: the terminal is gone
		<-ctx.Done()
		return nil
	}
	if !w.signals {
		return w.files.Run(ctx, nil)
	}
	return w.files.Run(ctx, hangups())
}

// Status is what /status shows.
func (w *watcher) Status() any { return map[string]any{"alarms": w.files.Alarms()} }

// WritePrometheus writes the metrics.
func (w *watcher) WritePrometheus(out io.Writer) {
	w.set.WritePrometheus(out)
	w.ends.WritePrometheus(out)
}
