// Package connectors assembles the process of `sluice connect run` from its configuration. It knows the connectors
// only through table.go: each one defines, validates and defaults its own settings in a package below bridge/connect.
package connectors

import (
	"context"
	"io"
	"log/slog"
	"net"

	"sluice/bridge/client"
	"sluice/bridge/connect"
	"sluice/cmd/internal/buildinfo"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/exposition"
	"sluice/cmd/internal/machine"
	"sluice/cmd/internal/proc"
	"sluice/core/payload/decode"
	"sluice/core/rest"
)

// Run runs the connectors until ctx is done. When they have started, it calls serving with the address of the HTTP
// server, or with nil if there is none.
func Run(ctx context.Context, config Config, logger *slog.Logger, serving func(http net.Addr)) error {
	remove, err := proc.WritePIDFile(config.PIDFile, logger)
	if err != nil {
		return err
	}
	defer remove()
	o := connect.Options{Brokers: config.Core, Logger: logger.With("component", "connect")}
	conf.LogBOM(logger, config.SASL.PasswordFile, config.SASL.TokenFile)
	o.KgoOptions, err = client.OptionsOver(machine.Dial, config.TLS, config.SASL, logger.With("component", "tls"))
	if err != nil {
		return err
	}
	if o.Mappings, err = decode.Open(config.Mappings); err != nil {
		return err
	}
	schemas, err := config.SchemaRegistry.Open(config.TLS, config.SASL, logger.With("component", "tls"))
	if err != nil {
		return err
	}
	o.Mappings = schemas.Attach(o.Mappings, logger.With("component", "schemas"))
	o.Registry = schemas
	o.DeviceRegistry = config.DeviceRegistry
	if o.Connectors, err = config.build(); err != nil {
		return err
	}
	runner, p := connect.Open(o), proc.New(logger)
	p.ReportReadiness(func(context.Context) error { return runner.Ready() })
	p.Add(proc.Part{Name: "mappings", Why: "reloads the mappings file", Run: func(ctx context.Context) error {
		return o.Mappings.Run(ctx, logger.With("component", "mappings"))
	}})
	var addr net.Addr
	if config.HTTP != "" {
		server, err := listen(ctx, config.HTTP, logger, runner, catalogs(o.Connectors),
			map[string]rest.Component{"connectors": runner, "mappings": mappingsStatus{o.Mappings}})
		if err != nil {
			if ctx.Err() != nil {
				return nil // stopped while waiting for the address
			}
			return err
		}
		addr = server.Addr()
		p.Add(proc.Part{Name: "http", Why: "reports the status until the connectors have stopped", Run: server.Run})
	}
	p.Add(proc.Part{Name: "connectors", Why: "runs the source and sink connectors", Run: runner.Run})
	p.Add(proc.Part{Name: "health", Why: "stops first, to report the stop", Run: func(ctx context.Context) error {
		return reportHealth(ctx, &o, runner, logger.With("component", "health"))
	}})
	return p.Run(ctx, func() { serving(addr) })
}

func listen(
	ctx context.Context, address string, logger *slog.Logger, runner *connect.Runner,
	handlers map[string]rest.Handler, components map[string]rest.Component,
) (server *rest.Server, err error) {
	ready := rest.Probe("ready", func(context.Context) error { return runner.Ready() })
	err = proc.AfterNetwork(ctx, logger, func() (err error) {
		server, err = rest.Open(rest.Options{
			Listen: address, Health: runner.Health, Version: buildinfo.Version(), Handlers: handlers,
			Exposition: exposition.Text, Components: components, Logger: logger.With("component", "http"),
			Routes: map[string]rest.Route{"/readyz": ready}, OpenListener: machine.Listen,
		})
		return err
	})
	return server, err
}

// mappingsStatus shows in /status which mappings are in use, and why a changed file was rejected.
type mappingsStatus struct{ source *decode.Source }

func (m mappingsStatus) Status() any { return m.source.Status() }

func (m mappingsStatus) WritePrometheus(io.Writer) {}
