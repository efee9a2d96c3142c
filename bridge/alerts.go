package bridge

import (
	"context"
	"errors"
	"strings"

	"github.com/VictoriaMetrics/metrics"
	"golang.org/x/sync/errgroup"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/internal/alerting"
	"sluice/bridge/internal/recipient"
	"sluice/bridge/stream"
	"sluice/bridge/stream/notify"
	"sluice/bridge/watch"
	"sluice/core/inventory"
)

// alerts runs rule evaluation and notifications, and implements dashboard.Alerts.
type alerts struct {
	stream   *stream.Stream
	notifier *notify.Notifier
	watcher  *watch.Watcher
	managed  *alerting.Service
	registry *inventory.Registry

	recipients *recipient.Service
}

func (b *Bridge) openAlerts() error {
	c := &b.config
	s, err := stream.Open(stream.Options{
		Brokers: c.Core, KgoOptions: b.kafka, Rules: b.program.Rules, Mappings: b.mappings, Feed: b.feed,
		Registry: b.devices, Inspector: b.state.Inspector, GroupLimit: c.Devices.AlertGroups,
		Dir: c.Data, FS: b.program.Machine.FS,
		Facts:        b.facts,
		Current:      b.live.EachValue,
		Logger:       b.loggerFor("alerts"),
		RefreshRules: func(ctx context.Context) { b.alerts.managed.Refresh(ctx) },
	})
	if err != nil {
		return err
	}
	name, err := b.program.Machine.hostname()
	if err != nil {
		return err
	}
	b.addCheck("alerts", "critical", s.Health)
	b.addCheck("notifications", "critical", func() error { return b.alerts.notifier.Health() })
	if b.program.Reloader != nil {
		b.showReloader(b.program.Reloader)
	}
	managed := alerting.New(alerting.Options{
		Brokers: c.Core, KgoOptions: b.kafka, Topics: c.Dashboard.Topics, Mappings: b.mappings, Documents: b.edited,
		Calculated: b.calculatedMeasures(),
		Stream:     s, Files: b.program.Rules, Logger: b.loggerFor("alerts"),
		CheckRecipients: func(scope grant.Scope, names []string) error {
			return b.alerts.recipients.Check(scope, names, false)
		},
		Reach: func(r *stream.Rule) (bool, []string) { return b.alerts.recipients.Reach(r) },
	})
	b.addAlert("stored rules", "warning", managed.Problem)
	b.addAlert("recipients", "warning", func() error { return b.alerts.recipients.Problem() })
	w := watch.Open(watch.Options{
		Brokers: c.Core, KgoOptions: b.kafka, Bridge: name, Dir: c.Data, Topics: c.Dashboard.Topics,
		Mappings: b.mappings, Feed: b.feed, State: b.state, Stream: s, Parts: b.watched, Logger: b.loggerFor("watch"),
		Process: processName(name, c.Dashboard.Listen), Findings: b.setupFindings,
		Targets: func() []notify.Status { return b.alerts.notifier.Status() },
	})
	n := notify.Open(notify.Options{
		Brokers: c.Core, KgoOptions: b.kafka, Targets: b.linkedTargets(), Book: s.Book(), Watcher: w, Bridge: name,
		Inspector: b.state.Inspector, Logger: b.loggerFor("notify"), Dial: b.program.Machine.Dial,
		Registry: b.recipientDevices(), Dir: c.Data, FS: b.program.Machine.FS,
	})
	b.alerts = &alerts{stream: s, notifier: n, watcher: w, managed: managed, registry: b.devices}
	b.alerts.recipients = b.newRecipients(b.alerts)
	b.addRoutes(managed.Routes())
	b.addRoutes(b.alerts.recipients.Routes())
	b.addRoutes(b.dryRunRoutes())
	b.addRoutes(b.alerts.routes())
	b.showAlerts()
	b.addComponent("alerts", "evaluates rules and sends notifications", b.alerts.run)
	b.addStatus("alerts", s.Metrics(), func() any { return s.Status() })
	b.addStatus("builtin_alerts", w.Metrics(), func() any { return w.Status() })
	b.addStatus("notify", n.Metrics(), func() any { return n.Status() })
	return nil
}

// SetRules replaces the alert rules from files by valid ones.
func (b *Bridge) SetRules(rules []stream.Rule) { b.alerts.managed.SetFiles(rules) }

// Reloader reloads the alert rules from files. Its methods are called from any goroutine.
type Reloader interface {
	// Status returns the field "rules" of /status.
	Status() any
	// Alarms returns why the files on disk are not in use, if they are not.
	Alarms() []string
}

func (b *Bridge) showReloader(r Reloader) {
	set := metrics.NewSet()
	set.NewGauge("sluice_alerts_reload_failed", func() float64 { return float64(len(r.Alarms())) })
	b.addStatus("rules", set, r.Status)
	b.addAlert("rules file", "warning", func() error {
		if alarms := r.Alarms(); len(alarms) > 0 {
			return errors.New(strings.Join(alarms, "; "))
		}
		return nil
	})
}

func (a *alerts) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return a.stream.Run(ctx) })
	g.Go(func() error { return a.notifier.Run(ctx) })
	g.Go(func() error { return a.watcher.Run(ctx) })
	g.Go(func() error { return a.managed.Run(ctx) })
	g.Go(func() error { return a.recipients.Run(ctx) })
	g.Go(func() error { return a.recipients.KeepSecrets(ctx) })
	return g.Wait()
}
