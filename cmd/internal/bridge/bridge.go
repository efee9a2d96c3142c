// Package bridge loads the settings of a bridge, reloads its rules, and runs it. `sluice bridge` runs it as a process
// of its own, and `sluice dev` adds it to a process with a node and a gateway.
package bridge

import (
	"context"
	"fmt"
	"log/slog"

	"sluice/bridge"
	"sluice/bridge/stream"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/exposition"
	"sluice/cmd/internal/machine"
	"sluice/cmd/internal/proc"
	"sluice/edge/device"
)

// CommandButton is an entry of dashboard.commands.buttons.
type CommandButton = bridge.CommandButton

// Bridge is a bridge whose rules follow their files. Call Open, Listen and AddTo in that order.
type Bridge struct {
	*bridge.Bridge
	reload *reloader
}

// Run runs a bridge until ctx is done. It calls serving with the dashboard's URL when all components have started.
func Run(ctx context.Context, config Config, logger *slog.Logger, serving func(url string)) error {
	proc.LimitFlatGarbage() // the heap is mostly the state of devices
	remove, err := proc.WritePIDFile(config.PIDFile, logger)
	if err != nil {
		return err
	}
	defer remove()
	b, err := Open(config, logger)
	if err != nil {
		return err
	}
	if !machine.Simulated() {
		b.reload.catchHangups()
	}
	if err := proc.AfterNetwork(ctx, logger, b.Listen); err != nil {
		if ctx.Err() != nil {
			return nil // stopped while waiting for the address
		}
		return err
	}
	p := proc.New(logger)
	p.ReportReadiness(func(context.Context) error { return b.Ready() })
	b.AddTo(p)
	return p.Run(ctx, func() {
		serving(b.URL())
		proc.Trim()
	})
}

// Open reads the files that a valid configuration names and creates the components. It does not need the cluster.
func Open(c Config, logger *slog.Logger) (_ *Bridge, err error) {
	conf.LogBOM(logger.With("component", "sasl"), c.SASL.PasswordFile, c.SASL.TokenFile)
	if err := c.addAdminLogin(logger.With("component", "dashboard")); err != nil {
		return nil, fmt.Errorf("apply adminLogin: %w", err)
	}
	b := &Bridge{}
	apply := func(rules []stream.Rule) { b.SetRules(rules) }
	b.reload = newReloader(c.File, c.Alerts.File, apply, logger.With("component", "rules"))
	if err := stream.LintRules(c.Alerts.Set.Rules); err != nil {
		b.reload.logger.Warn("an alert rule can never match", "error", err)
	}
	o := bridge.Options{
		Logger: logger, Rules: c.Alerts.Set.Rules, Notify: c.Alerts.Set.Notify, Reloader: b.reload,
		ReadUsers: readUsers, SetPassword: SetPassword, Exposition: exposition.Text,
	}
	o.Machine.Listen = machine.Listen
	o.Machine.Dial = machine.Dial
	b.Bridge, err = bridge.Open(c.Config, o)
	if err != nil {
		return nil, err
	}
	return b, nil
}

// AddTo adds the components to a process.
func (b *Bridge) AddTo(p *proc.Process) {
	for _, c := range b.Components() {
		p.Add(proc.Part{Name: c.Name, Why: c.Purpose, Run: c.Run})
	}
	p.Add(proc.Part{Name: "rules", Why: "reloads the alert rules", Run: b.reload.Run})
}

// readUsers reads a users file, which has the format of a gateway's.
func readUsers(file string) (users []bridge.User, err error) {
	list, err := device.ReadUsers(file)
	for _, u := range list {
		users = append(users, bridge.User{Name: u.Name, Hash: u.Password, HasPassword: u.HasPassword})
	}
	return users, err
}
