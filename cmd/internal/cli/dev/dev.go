// Package dev implements `sluice dev`: a core node, a bridge, a gateway and simulated devices in one process.
package dev

import (
	_ "embed"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/bridge/readingtopic"
	"sluice/bridge/stream"
	"sluice/cmd/internal/bridge"
	"sluice/cmd/internal/buildinfo"
	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/gateway"
)

var (
	//go:embed dev_alerts.yaml
	exampleAlerts []byte
	//go:embed dev_map.geojson
	exampleMap []byte
	//go:embed dev_mappings.yaml
	exampleMappings []byte
)

// readingsTopicConfigs limit the disk space of a `sluice dev` that runs for days.
var readingsTopicConfigs = map[string]*string{
	"retention.bytes": new("16777216"), // for each partition
	"segment.bytes":   new("4194304"),
}

// streetLightButtons switch the simulator's street lights.
var streetLightButtons = []bridge.CommandButton{
	{Label: stream.Text{EN: "Switch on", FR: "Allumer"}, Devices: []string{"street-light-*"}, Payload: `{"on":true}`},
	{Label: stream.Text{EN: "Switch off", FR: "Éteindre"}, Devices: []string{"street-light-*"}, Payload: `{"on":false}`},
}

type options struct {
	data     string
	core     coreconf.Core
	bridge   bridge.Config
	edge     gateway.Config
	sim      string // the simulator's HTTP address
	scenario string
	devices  int // negative: as in the scenario
	login    bool
	log      conf.Log
}

// Command returns `sluice dev`.
func Command() *cobra.Command {
	o := options{core: coreconf.DefaultCore(), bridge: bridge.Default(), edge: gateway.Default(), log: conf.DefaultLog()}
	c := &cobra.Command{
		Use: "dev", Short: "Run a broker, a gateway, the dashboard and simulated devices in one process",
		Long: "Run a broker, a gateway, the dashboard and simulated devices in one process, for development.\n" +
			"Data is kept across restarts. To run three brokers as separate processes instead, use `make cluster`.",
		Args: cli.Args(cobra.NoArgs),
	}
	f := c.Flags()
	f.StringVar(&o.data, "data", filepath.Join(".data", "dev"), "data directory")
	f.StringVar(&o.core.Kafka, "kafka", o.core.Kafka, "listen address for Kafka clients")
	f.StringVar(&o.core.Node, "node", o.core.Node, "listen address for connections from other core nodes")
	f.StringVar(&o.core.HTTP, "http", o.core.HTTP, "listen address for the web console, /metrics, /healthz and /status")
	f.StringVar(&o.core.SchemaRegistry.Listen, "schema-registry", "127.0.0.1:8081",
		"listen address of the schema registry; empty to disable it; "+
			"when --kafka is set, the registry is disabled by default")
	f.StringVar(&o.edge.MQTT.Listen, "mqtt", o.edge.MQTT.Listen, "listen address for MQTT")
	f.StringVar(&o.edge.MQTT.WebSocket.Listen, "websocket", o.edge.MQTT.WebSocket.Listen,
		"listen address for MQTT over WebSocket")
	f.StringVar(&o.edge.HTTP.Listen, "edge-http", o.edge.HTTP.Listen, "HTTP listen address of the gateway")
	f.StringVar(&o.bridge.Dashboard.Listen, "page", o.bridge.Dashboard.Listen, "listen address of the dashboard")
	f.StringVar(&o.sim, "sim", "127.0.0.1:8091", "listen address of the simulator's /metrics, /healthz and /status")
	f.StringVar(&o.scenario, "scenario", "",
		"file that describes the devices to simulate (default: a city with 1,008 sensors, "+
			"36 street lights, 17 meters and 22 other devices)")
	f.IntVar(&o.devices, "devices", -1,
		"simulate at least this many devices; 0 disables the simulator, and -1 uses the number in the --scenario file")
	f.StringVar(&o.bridge.Alerts.File, "alerts", "",
		"file with alert rules and notification targets (default: example rules for the simulated city)")
	f.StringVar(&o.bridge.Mappings, "mappings", "",
		"file of rules for decoding message payloads; changes apply without a restart (default: "+
			"mappings.yaml in the data directory)")
	f.StringVar(&o.bridge.Readings.Topic, "readings-topic", readingtopic.StandardTopic,
		"topic to which the decoded sensor readings are written; empty for none")
	f.StringVar(&o.bridge.Readings.Format, "readings-format", o.bridge.Readings.Format,
		"format of the records written to --readings-topic: json, or avro (uses the schema registry)")
	f.BoolVar(&o.login, "login", false,
		"require a login on the dashboard, with an example administrator and an example contractor")
	// At level info, the log would push the addresses off the screen.
	f.StringVar(&o.log.Level, "log-level", "warn", "log level: debug, info, warn or error")
	c.RunE = func(c *cobra.Command, _ []string) error {
		o.checkDefaultRegistry(c)
		if err := o.complete(); err != nil {
			return cli.Usage(c, err)
		}
		return o.run(c.Context(), o.log.Logger(c.ErrOrStderr()), c.OutOrStdout())
	}
	return c
}

// complete derives the remaining settings from the flags, and validates the result.
func (o *options) complete() error {
	o.core.Data = filepath.Join(o.data, "core")
	o.core.FoundAfter = 0 // there is no older cluster to wait for

	o.edge.DataDir = filepath.Join(o.data, "edge")
	o.edge.Uplink.Core = []string{o.core.Kafka}
	o.edge.Version = buildinfo.Version()
	o.edge.Commands.Enabled, o.edge.Presence.Heartbeat = true, 10*time.Second

	o.bridge.Data = filepath.Join(o.data, "bridge")
	o.bridge.Core = []string{o.core.Kafka}
	if listen := o.core.SchemaRegistry.Listen; listen != "" && !strings.HasSuffix(listen, ":0") {
		o.bridge.SchemaRegistry.URLs = []string{"http://" + listen}
	}
	// On a network address, everyone could switch the devices that a user has connected.
	o.bridge.Dashboard.Commands.Anonymous = conf.IsLoopback(o.bridge.Dashboard.Listen)
	o.bridge.Dashboard.Commands.Buttons = streetLightButtons
	o.bridge.Readings.TopicConfigs = readingsTopicConfigs
	if host, port, _ := net.SplitHostPort(o.core.HTTP); conf.IsLoopback(o.core.HTTP) && port != "0" {
		o.bridge.Dashboard.Console = "http://" + net.JoinHostPort(host, port) + "/console/"
	}
	if o.scenario == "" && o.devices != 0 { // any number of simulated devices is in the example's zones
		o.bridge.Dashboard.DefaultMap = exampleMap
	}
	if o.login {
		if err := o.requireLogin(); err != nil {
			return err
		}
	}
	if o.bridge.Alerts.File == "" {
		if err := conf.Parse("dev_alerts.yaml", exampleAlerts, &o.bridge.Alerts.Set); err != nil {
			return err
		}
	}
	if err := o.bridge.Alerts.Load(); err != nil {
		return err
	}

	if err := o.core.Validate(); err != nil {
		return fmt.Errorf("core: %w", err)
	}
	if err := o.edge.Validate(); err != nil {
		return fmt.Errorf("edge: %w", err)
	}
	if err := o.bridge.Validate(); err != nil {
		return fmt.Errorf("bridge: %w", err)
	}
	return o.log.Validate()
}
