// Package bridge assembles a bridge from its configuration: the dashboard, the history, alerts and the readings topic.
// `sluice bridge` runs it as a process of its own, and `sluice dev` adds it to a process with a node and a gateway.
package bridge

import (
	"context"
	"fmt"
	"log/slog"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
	"sluice/bridge/dashboard"
	"sluice/bridge/history"
	"sluice/bridge/readingtopic"
	"sluice/bridge/registry"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/exposition"
	"sluice/cmd/internal/proc"
	"sluice/core/payload/decode"
	"sluice/core/tlsfile"
)

// Bridge is an assembled bridge. Call Open, Listen and AddTo in that order.
type Bridge struct {
	config   Config
	logger   *slog.Logger
	kafka    []kgo.Opt // TLS and SASL
	mappings *decode.Source
	registry *registry.Client // nil without a schema registry
	devices  *devices
	alerts   *alerts
	commands *commands
	reload   *reloader
	history  *history.History     // nil without a data directory
	readings *readingtopic.Writer // nil without a readings topic

	options   dashboard.Options
	dashboard *dashboard.Dashboard // set by Listen
}

// Run runs a bridge until ctx is done. It calls serving with the dashboard's URL when all components have started.
func Run(ctx context.Context, config Config, logger *slog.Logger, serving func(url string)) error {
	remove, err := proc.WritePIDFile(config.PIDFile, logger)
	if err != nil {
		return err
	}
	defer remove()
	b, err := Open(config, logger)
	if err != nil {
		return err
	}
	b.reload.catchHangups()
	if err := proc.AfterNetwork(ctx, logger, b.Listen); err != nil {
		if ctx.Err() != nil {
			return nil // stopped while waiting for the address
		}
		return err
	}
	p := proc.New(logger)
	b.AddTo(p)
	return p.Run(ctx, func() { serving(b.URL()) })
}

// Open reads the files that a valid configuration names and creates the components. It does not need the cluster.
func Open(config Config, logger *slog.Logger) (_ *Bridge, err error) {
	b := &Bridge{config: config, logger: logger}
	if b.mappings, err = decode.Open(config.Mappings); err != nil {
		return nil, err
	}
	conf.LogBOM(b.loggerFor("sasl"), config.SASL.PasswordFile, config.SASL.TokenFile)
	if b.kafka, err = client.Options(config.TLS, config.SASL, b.loggerFor("tls")); err != nil {
		return nil, err
	}
	if b.registry, err = config.SchemaRegistry.Open(config.TLS, config.SASL, b.loggerFor("tls")); err != nil {
		return nil, err
	}
	b.mappings = b.registry.Attach(b.mappings, b.loggerFor("schemas"))
	b.openDevices()
	steps := []func() error{
		b.configureDashboard, b.openAlerts, b.openCommands, b.openReload, b.openHistory, b.openReadings, b.showDevices,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// Listen binds the dashboard's address. It may be called again after an error.
func (b *Bridge) Listen() (err error) {
	b.dashboard, err = dashboard.Open(b.options)
	return err
}

// URL returns the dashboard's URL.
func (b *Bridge) URL() string {
	if b.options.TLS != nil {
		return fmt.Sprintf("https://%s/", b.dashboard.Addr())
	}
	return fmt.Sprintf("http://%s/", b.dashboard.Addr())
}

// AddTo adds the components to a process.
func (b *Bridge) AddTo(p *proc.Process) {
	p.Add(proc.Part{Name: "mappings", Why: "reloads the mappings file", Run: func(ctx context.Context) error {
		return b.mappings.Run(ctx, b.loggerFor("mappings"))
	}})
	p.Add(proc.Part{Name: "device-registry", Why: "follows and extends the device registry", Run: b.runDevices})
	if b.history != nil {
		p.Add(proc.Part{Name: "history", Why: "stores past readings for the dashboard", Run: b.history.Run})
	}
	p.Add(proc.Part{Name: "dashboard", Why: "serves the dashboard and /status", Run: b.runDashboard})
	p.Add(proc.Part{Name: "alerts", Why: "evaluates rules and sends notifications", Run: b.alerts.run})
	p.Add(proc.Part{Name: "rules", Why: "reloads the alert rules", Run: b.reload.Run})
	if b.readings != nil {
		p.Add(proc.Part{Name: "readings-topic", Why: "writes the readings topic", Run: b.writeReadings})
	}
}

func (b *Bridge) loggerFor(component string) *slog.Logger {
	return b.logger.With("component", component)
}

func (b *Bridge) configureDashboard() (err error) {
	d := &b.config.Dashboard
	b.options = dashboard.Options{
		Brokers: b.config.Core, KgoOptions: b.kafka, Topics: d.Topics, Listen: d.Listen, Mappings: b.mappings,
		Logger: b.loggerFor("dashboard"), Exposition: exposition.Text, Data: b.config.Data, Health: b.health,
		// A user of the cluster can log in with permission to read only one of the topics.
		HideSamples: len(d.Login.Core) > 0 && len(d.Topics) > 1,
		CheckHost:   conf.IsLoopback(d.Listen) || len(d.Hosts) > 0,
		Hosts:       d.hostNames(),
	}
	if b.options.Map, err = d.loadMap(); err != nil {
		return fmt.Errorf("dashboard.map: %w", err)
	}
	if d.TLS.Cert != "" {
		source, err := tlsfile.Open(tlsfile.Files{Cert: d.TLS.Cert, Key: d.TLS.Key}, b.loggerFor("tls"))
		if err != nil {
			return fmt.Errorf("dashboard.tls: %w", err)
		}
		b.options.TLS = source.Server()
	}
	if b.options.Login, err = b.login(); err != nil {
		return err
	}
	if m := b.options.Map; m != nil && m.Warning != "" {
		b.options.Warnings = append(b.options.Warnings, m.Warning)
		b.logger.Warn(m.Warning, "file", d.Map)
	}
	if warning := securityWarning(&b.options); warning != "" {
		if d.Commands.Anonymous {
			warning += "; with dashboard.commands.anonymous, anyone can also send commands to devices"
		}
		b.options.Warnings = append(b.options.Warnings, warning)
		b.logger.Warn(warning, "see", "docs/operate/dashboard-access.md")
	}
	return nil
}

// loadMap returns nil if there is no map.
func (d *dashboardConfig) loadMap() (*dashboard.Map, error) {
	if d.Map == "" {
		if d.DefaultMap == nil {
			return nil, nil
		}
		return dashboard.ParseMap(d.DefaultMap)
	}
	text, err := os.ReadFile(d.Map)
	if err != nil {
		return nil, err
	}
	m, err := dashboard.ParseMap(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.Map, err)
	}
	return m, nil
}

func securityWarning(o *dashboard.Options) string {
	switch {
	case conf.IsLoopback(o.Listen):
	case o.Login == nil:
		return fmt.Sprintf("the dashboard at %s requires no login, so anyone who can connect can view it and "+
			"acknowledge alerts: set dashboard.login", o.Listen)
	case o.TLS == nil:
		return fmt.Sprintf("the dashboard at %s receives passwords unencrypted: set dashboard.tls", o.Listen)
	}
	return ""
}

func (b *Bridge) openHistory() (err error) {
	c := &b.config
	if c.Data == "" {
		return nil
	}
	b.history, err = history.Open(history.Options{
		Dir: c.Data, Brokers: c.Core, KgoOptions: b.kafka, Topics: c.Dashboard.Topics, Mappings: b.mappings,
		HideSamples: b.options.HideSamples, Logger: b.loggerFor("history"),
		Limits: history.Limits{
			Size: c.History.Bytes, Minutes: c.History.Minutes, Hours: c.History.Hours, Days: c.History.Days,
		},
	})
	if err != nil {
		return err
	}
	b.options.History = b.history
	b.options.Parts = append(b.options.Parts, dashboard.Part{
		Name: "history", Metrics: b.history.Metrics(), Status: func() any { return b.history.Status() },
	})
	return nil
}

func (b *Bridge) openReadings() (err error) {
	c := &b.config
	if c.Readings.Topic == "" {
		return nil
	}
	o := readingtopic.Options{
		Brokers: c.Core, KgoOptions: b.kafka, Inputs: c.Dashboard.Topics, Mappings: b.mappings,
		Topic: c.Readings.Topic, TopicConfigs: c.Readings.TopicConfigs, Logger: b.loggerFor("readings-topic"),
	}
	if c.Readings.Format == "avro" {
		o.Avro = b.registry
	}
	if b.readings, err = readingtopic.Open(o); err != nil {
		return err
	}
	b.options.Parts = append(b.options.Parts, dashboard.Part{
		Name: "readings_topic", Metrics: b.readings.Metrics(), Status: func() any { return b.readings.Status() },
	})
	return nil
}

// writeReadings names this instance by the host name and the dashboard's address, which distinguish running bridges
// and stay the same across a restart.
func (b *Bridge) writeReadings(ctx context.Context) error {
	host, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("get the host name: %w", err)
	}
	return b.readings.Run(ctx, fmt.Sprintf("%s-%s", host, b.dashboard.Addr()))
}
