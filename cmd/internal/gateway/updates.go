package gateway

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice/bridge/uplink"
	"sluice/edge"
)

// backlogSecondsMax is the age of the oldest unsent reading above which a download pauses.
const backlogSecondsMax = 10

// localUpdates returns the part of `updates` that a remote configuration cannot change.
func localUpdates(c *Config) any {
	u := c.Updates
	u.CacheBytes, u.BytesPerSecond = 0, 0
	return u
}

// addUpdates connects the gateway's updater to the core and to the launcher.
func addUpdates(c Config, o *overview, f *format, restart context.CancelCauseFunc) error {
	if !c.Updates.Enabled() {
		return nil
	}
	if len(c.Updates.ProgramKeys) > 0 && !c.launched {
		return errors.New("updates.programKeys: only the program sluice-edge can update itself: " +
			"run it instead, or remove this setting")
	}
	status := func() (s uplink.Status, inWindow bool, limit int64) {
		up := o.line.up.Load()
		if up.up == nil {
			return up.status(), true, 0
		}
		inWindow, limit = up.up.Allowance(time.Now())
		return up.status(), inWindow, limit
	}
	atStart, _, _ := status()
	o.gateway.UseUpdateHost(edge.UpdateHost{
		Source: o.downlink, Version: c.Version, Program: c.program, FormatFinal: f.Final,
		Restart: func() { restart(edge.ErrRestart) },
		Uplink: func() (string, int64) {
			switch s, inWindow, limit := status(); {
			case !inWindow:
				return "the time is outside uplink.windows", limit
			case s.OldestSeconds > backlogSecondsMax:
				return fmt.Sprintf("readings have waited for the uplink for over %d s", backlogSecondsMax), limit
			default:
				return "", limit
			}
		},
		Forwarding: func() bool {
			s, inWindow, _ := status()
			_, reached := o.gateway.CoreClock().Now() // by a write to the core
			moves := s.Backlog == 0 || s.Confirmed > atStart.Confirmed || !inWindow
			return reached && moves && !o.line.up.Load().stopped.Load()
		},
	})
	return nil
}
