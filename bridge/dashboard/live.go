package dashboard

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"golang.org/x/sync/errgroup"

	"sluice/bridge/health"
	pos "sluice/bridge/position"
	"sluice/core/inventory"
	"sluice/core/payload"
	"sluice/core/payload/undecoded"
)

// Live has the current values of all devices, and when each was last heard. It needs no web server: the dashboard is
// one of its readers, like rollouts, commands and desired values.
type Live struct {
	from      Options
	model     *model
	restored  chan struct{} // closed when the model has the stored devices
	set       *metrics.Set
	records   *metrics.Counter
	unknown   *metrics.Counter
	partial   *metrics.Counter
	undecoded undecoded.Log

	source    *health.Monitor
	positions *pos.Log
	backlog   atomic.Int64 // offsets that remain to be read
	connected atomic.Bool  // it has reached the core since the start
	caughtUp  atomic.Int64 // when it last had no backlog, in milliseconds
}

// NewLive uses the options Topics, Logger, Mappings, Registry, Feed, SeriesLimit, History and Data, without defaults.
func NewLive(o Options) *Live {
	d := &Live{from: o, model: newModel(), restored: make(chan struct{}), set: metrics.NewSet()}
	d.model.registry = cmp.Or(o.Registry, inventory.Of(o.Mappings.Decoder()))
	if o.SeriesLimit > 0 {
		d.model.budget = payload.NewBudget(o.SeriesLimit)
	}
	d.records = d.set.NewCounter("sluice_dashboard_records_total")
	d.unknown = d.set.NewCounter("sluice_dashboard_records_not_understood_total")
	d.partial = d.set.NewCounter("sluice_dashboard_records_partly_decoded_total")
	d.source = &health.Monitor{Name: "dashboard", Logger: o.Logger}
	d.positions = pos.NewLog("dashboard", o.Logger, d.set)
	return d
}

// Follow keeps the values current until ctx ends.
func (d *Live) Follow(ctx context.Context) error {
	c := newConsumer(d)
	close(d.restored)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return d.keepDetails(ctx) })
	c.consume(ctx)
	return g.Wait()
}

// Outdated reports whether readings may be missing, so that a device's silence proves nothing.
func (d *Live) Outdated() bool { return d.fault().Kind != "" }

// fault returns why the values are outdated, or the zero Fault.
func (d *Live) fault() Fault {
	now, source, caughtUp := d.model.now(), d.source.State(), d.caughtUp.Load()
	switch {
	case source.Denied:
		return Fault{FaultDenied, source.Since.UnixMilli(), source.Cause}
	case source.Cause != "" && now.Sub(source.Since) >= FaultDelay:
		return Fault{FaultCore, source.Since.UnixMilli(), source.Cause}
	case !d.connected.Load():
		return Fault{Kind: FaultStarting}
	case now.Sub(time.UnixMilli(caughtUp)) >= behindDelay:
		return Fault{Kind: FaultBehind, Since: caughtUp}
	}
	return Fault{}
}
