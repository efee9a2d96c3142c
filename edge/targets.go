package edge

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"

	"sluice/core/vfs"
	targets "sluice/edge/internal/publish"
)

// openTargets must run after openInputs.
func (g *Gateway) openTargets(fs vfs.FS) (err error) {
	c := &g.config
	if len(c.MQTTTargets) == 0 {
		return nil
	}
	dir := filepath.Join(c.DataDir, "publish")
	if err := makeDir(fs, dir); err != nil {
		return fmt.Errorf("create the directory of the MQTT targets: %w", err)
	}
	if g.publisher, err = targets.Open(c.MQTTTargets, targets.Options{
		FS: fs, Dir: dir, Gateway: g.name, Buffer: g.buffer, ReserveBytes: c.Buffer.ReserveBytes,
		Sources: c.MQTTSources, Endpoint: g.Sources().Endpoint, Logger: g.logger.With("component", "mqtt-target"),
	}); err != nil {
		return err
	}
	g.door.PublishWith(g.publisher)
	g.http.Show(Component{Name: "mqtt_targets", Part: g.publisher})
	return nil
}

// startTargets publishes until stop is called, which must be after the last message and before the buffer stops.
func (g *Gateway) startTargets(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	if g.publisher != nil {
		running.Go(func() { g.publisher.Run(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// TargetAlarms reports the MQTT targets that are unreachable or have lost messages.
func (g *Gateway) TargetAlarms() []string {
	if g.publisher == nil {
		return nil
	}
	return g.publisher.Alarms()
}
