package bridge

import (
	"context"

	"github.com/VictoriaMetrics/metrics"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/commands"
	"sluice/bridge/internal/commands/group"
	"sluice/bridge/internal/desired"
	"sluice/bridge/internal/site/current"
)

// openDesired adds desired values. Setting them needs the same permission as a group command.
func (b *Bridge) openDesired(groups *group.Sender, c *commands.Service) {
	s := desired.New(desired.Options{
		Config: b.config.Desired, Store: b.edited, Registry: b.devices.Registry, Groups: groups,
		Logger: b.loggerFor("desired"), EditorScope: c.GroupScope,
		Current: func() current.Source { return b.dashboard.Current() },
		Connect: func() (*kgo.Client, error) { return b.newClient("sluice-desired") },
	})
	b.addRoutes(s.Routes())
	run := func(ctx context.Context, shared *kgo.Client) error {
		s.Inspector = shared
		return s.Run(ctx)
	}
	b.addPoller("desired", "brings devices to their desired values", run)
	set := metrics.NewSet()
	set.NewGauge("sluice_desired_differing_devices", func() float64 { return float64(s.Status().Differing) })
	b.addStatus("desired", set, func() any { return s.Status() })
	b.addAlert("desired values", "warning", s.Problem)
}
