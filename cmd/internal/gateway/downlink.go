package gateway

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"sluice/bridge/downlink"
	"sluice/bridge/fleet"
	"sluice/cmd/internal/proc"
	"sluice/core/systopic"
	"sluice/edge"
)

func (c *Config) checkDownlink() error {
	if len(c.KafkaSources) > 0 && len(c.Uplink.Core) == 0 {
		return errors.New("uplink.core: must not be empty when kafkaSources is set")
	}
	if (c.Commands.Enabled || c.Presence.Enabled) && len(c.Uplink.Core) == 0 {
		return errors.New("uplink.core: must not be empty when commands or presence are enabled")
	}
	if name := c.EffectiveName(); c.Commands.Enabled && fleet.CheckTopic("", systopic.CommandsOf(name)) != nil {
		return fmt.Errorf("name: %q: must have only ASCII letters, digits, '.', '_' and '-' when commands are enabled, "+
			"because the gateway's command topic is named after the gateway", name)
	}
	return nil
}

// addDownlink adds the link for commands and presence to the process. It returns nil if both are disabled.
func addDownlink(p *proc.Process, c Config, g *edge.Gateway, up *line, logger *slog.Logger) (*downlink.Link, error) {
	if g.Presence() == nil || up == nil {
		return nil, nil
	}
	o := downlink.Options{
		Gateway: c.EffectiveName(), Tracker: g.Presence(), Clock: g.CoreClock(), Heartbeat: c.Presence.Heartbeat,
		Poll: c.Commands.Poll, Roaming: c.Commands.Roaming, Logger: logger.With("component", "downlink"),
		Deposed: c.term.lost(),
	}
	if g.Commands() != nil {
		o.Queue = g.Commands()
	}
	if g.Shadows() != nil {
		o.Shadows = g.Shadows()
	}
	link := downlink.New(o)
	if err := connectDownlink(link, c.Uplink, logger); err != nil {
		return nil, err
	}
	g.Show(edge.Component{Name: "downlink", Part: link})
	p.Add(proc.Part{
		Name: "downlink", Why: "reports devices as offline at shutdown, so must stop before the gateway",
		Run: func(ctx context.Context) error {
			select {
			case <-up.released: // a remote configuration on trial may lead to another cluster
			case <-ctx.Done():
			}
			return link.Run(ctx)
		},
	})
	return link, nil
}

// connectDownlink makes a link, which may be nil, use the cluster of the uplink.
func connectDownlink(link *downlink.Link, u Uplink, logger *slog.Logger) error {
	if link == nil {
		return nil
	}
	options, err := u.Options(logger)
	if err != nil {
		return err
	}
	return link.Use(u.Core, options)
}
