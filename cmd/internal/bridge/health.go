package bridge

import (
	"errors"
	"strings"

	"sluice/bridge/watch"
)

// workingParts returns the parts that must make progress for the bridge to be healthy. The checks look the parts up
// when they are called, so they can be listed before the parts are opened.
func (b *Bridge) workingParts() []watch.Part {
	parts := []watch.Part{
		{Name: "alerts", Severity: "critical", Health: func() error { return b.alerts.stream.Health() }},
		{Name: "notifications", Severity: "critical", Health: func() error { return b.alerts.notifier.Health() }},
	}
	if b.config.Data != "" {
		parts = append(parts, watch.Part{
			Name: "history", Severity: "warning", Health: func() error { return b.history.Health() },
		})
	}
	if b.config.Readings.Topic != "" {
		parts = append(parts, watch.Part{
			Name: "readings topic", Severity: "warning", Health: func() error { return b.readings.Health() },
		})
	}
	return parts
}

// health returns why the bridge is unhealthy, or nil.
func (b *Bridge) health() error {
	var all []error
	for _, p := range b.workingParts() {
		all = append(all, p.Health())
	}
	return errors.Join(all...)
}

// watchedParts adds an invalid rules file and a corrupt part of the history. They raise an alert, but the bridge stays
// healthy: a restart would fix neither.
func (b *Bridge) watchedParts() []watch.Part {
	parts := append(b.workingParts(),
		watch.Part{Name: "device registry", Severity: "warning", Health: b.devices.problem})
	if b.config.Data != "" {
		parts = append(parts, watch.Part{
			Name: "history file", Severity: "warning", Health: func() error { return b.history.Damage() },
		})
	}
	return append(parts, watch.Part{Name: "rules file", Severity: "warning", Health: func() error {
		if alarms := b.reload.Alarms(); len(alarms) > 0 {
			return errors.New(strings.Join(alarms, "; "))
		}
		return nil
	}})
}
