package bridge

import (
	"errors"

	"sluice/bridge/watch"
)

// addCheck adds a part that must make progress for the bridge to be healthy. Its failure also raises a built-in alert.
func (b *Bridge) addCheck(name, severity string, health func() error) {
	b.checks = append(b.checks, watch.Part{Name: name, Severity: severity, Health: health})
	b.addAlert(name, severity, health)
}

// addAlert raises a built-in alert while problem returns an error. The bridge stays healthy, so this suits what a
// restart would not fix.
func (b *Bridge) addAlert(name, severity string, problem func() error) {
	b.watched = append(b.watched, watch.Part{Name: name, Severity: severity, Health: problem})
}

// health returns why the bridge is unhealthy, or nil.
func (b *Bridge) health() error {
	failing, _ := b.state.Health()
	var all []error
	for _, p := range b.checks {
		all = append(all, p.Health())
	}
	return errors.Join(append(all, failing)...)
}

// degraded returns what a healthy bridge does without, or nil.
func (b *Bridge) degraded() error {
	_, withheld := b.state.Health()
	return errors.Join(withheld, b.alerts.watcher.Problem())
}
