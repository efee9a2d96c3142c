package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"sluice/bridge/dashboard"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/gateway"
	"sluice/cmd/internal/proc"
	"sluice/core/payload/decode"
)

// bridgeFile is the configuration of a bridge process.
type bridgeFile struct {
	Core      []string      `yaml:"core"` // Kafka addresses of the cluster
	TLS       gateway.TLS   `yaml:"tls"`
	SASL      gateway.SASL  `yaml:"sasl"`
	Data      string        `yaml:"data"`     // directory of the history; "": none is kept
	Mappings  string        `yaml:"mappings"` // file; "": only the built-in profiles apply
	Dashboard dashboardFile `yaml:"dashboard"`
	History   historyFile   `yaml:"history"`
	Readings  readingsFile  `yaml:"readings"`
	Alerts    alertsFile    `yaml:"alerts"`
	PIDFile   string        `yaml:"pidFile"`
	Log       conf.Log      `yaml:"log"`

	mappings *decode.Source // loaded from Mappings
}

// dashboardFile says what the live page shows.
type dashboardFile struct {
	Listen string     `yaml:"listen"`
	Topics []string   `yaml:"topics"`
	Map    string     `yaml:"map"` // GeoJSON file
	TLS    pageTLS    `yaml:"tls"`
	Login  loginsFile `yaml:"login"`
}

func defaultBridgeFile() bridgeFile {
	return bridgeFile{
		Core: []string{defaultBootstrap}, SASL: gateway.SASL{Setting: "sasl"}, Dashboard: dashboardFile{Listen: "127.0.0.1:8090", Topics: []string{"mqtt"}},
		History: defaultHistory(), Log: conf.DefaultLog(),
	}
}

// Validate names the field and the value that are wrong.
func (b *bridgeFile) Validate() error {
	if len(b.Core) == 0 {
		return errors.New("core: must name at least one node")
	}
	for i, addr := range b.Core {
		if err := conf.CheckAddress(fmt.Sprintf("core[%d]", i), addr); err != nil {
			return err
		}
	}
	if len(b.Dashboard.Topics) == 0 {
		return errors.New("dashboard.topics: must name at least one topic")
	}
	if err := b.Readings.validate(b.Dashboard.Topics); err != nil {
		return err
	}
	return errors.Join(conf.CheckAddress("dashboard.listen", b.Dashboard.Listen), b.Dashboard.TLS.validate(), b.Dashboard.Login.validate(), b.History.validate(), b.SASL.Validate(), b.Alerts.Set.Validate(), b.Log.Validate())
}

func bridgeCommand() *cobra.Command {
	var file string
	flags := defaultBridgeFile()
	c := &cobra.Command{
		Use: "bridge", Short: "Run the page of a city: alerts, live readings and their history", Args: args(cobra.NoArgs),
		Example: "  sluice bridge --core 127.0.0.1:9092 --page 127.0.0.1:8090 --data /var/lib/sluice-bridge",
	}
	f := c.Flags()
	f.StringVarP(&file, "config", "c", "", "configuration file; flags stand above it")
	f.StringSliceVar(&flags.Core, "core", flags.Core, "Kafka addresses of the cluster")
	f.StringVar(&flags.Dashboard.Listen, "page", flags.Dashboard.Listen, "address of the page")
	f.StringVar(&flags.Data, "data", "", "directory for the history of all readings (default: none is kept)")
	f.StringVar(&flags.Dashboard.Map, "map", "", "GeoJSON file with the city's zones (default: where their devices are)")
	f.StringSliceVar(&flags.Dashboard.Topics, "topics", flags.Dashboard.Topics, "topics that the page reads")
	f.StringVar(&flags.Alerts.File, "alerts", "", "file of rules that raise alerts, and of who is told")
	f.StringVar(&flags.Mappings, "mappings", "", mappingsUsage)
	f.StringVar(&flags.Readings.Topic, "readings-topic", "", readingsTopicUsage)
	f.StringVar(&flags.PIDFile, "pid-file", flags.PIDFile, "file that holds the process's id while it runs")
	f.StringVar(&flags.Log.Level, "log-level", flags.Log.Level, "debug, info, warn or error")
	c.RunE = func(c *cobra.Command, _ []string) error {
		config := defaultBridgeFile()
		if err := loadUnderFlags(c, file, &config, func() {
			over(c, "core", &config.Core, flags.Core)
			over(c, "page", &config.Dashboard.Listen, flags.Dashboard.Listen)
			over(c, "data", &config.Data, flags.Data)
			over(c, "map", &config.Dashboard.Map, flags.Dashboard.Map)
			over(c, "topics", &config.Dashboard.Topics, flags.Dashboard.Topics)
			over(c, "alerts", &config.Alerts.File, flags.Alerts.File)
			over(c, "mappings", &config.Mappings, flags.Mappings)
			over(c, "readings-topic", &config.Readings.Topic, flags.Readings.Topic)
			over(c, "pid-file", &config.PIDFile, flags.PIDFile)
			over(c, "log-level", &config.Log.Level, flags.Log.Level)
		}); err != nil {
			return err
		}
		if err := config.Alerts.load(); err != nil {
			return hintConfig(err)
		}
		var err error
		if config.mappings, err = decode.Open(config.Mappings); err != nil {
			return err
		}
		return runBridge(c, config)
	}
	return c
}

func runBridge(c *cobra.Command, config bridgeFile) error {
	logger := config.Log.Logger(c.ErrOrStderr())
	remove, err := proc.WritePIDFile(config.PIDFile, logger)
	if err != nil {
		return err
	}
	defer remove()
	options, err := gateway.ClientOptions(config.TLS, config.SASL, logger.With("component", "tls"))
	if err != nil {
		return err
	}
	alerts, err := openAlerts(config.Core, options, config.Alerts.Set, config.mappings, logger)
	if err != nil {
		return err
	}
	shown, err := config.page(options, logger)
	if err != nil {
		return err
	}
	shown.Parts, shown.Alerts = append(alerts.parts(), shown.Parts...), alerts
	readings, err := config.openReadings(&shown, options, logger)
	if err != nil {
		return err
	}
	var page *dashboard.Dashboard
	if err := proc.AfterNetwork(c.Context(), logger, func() (err error) {
		page, err = dashboard.Open(shown)
		return err
	}); err != nil {
		if c.Context().Err() != nil {
			return nil // it was stopped while it waited
		}
		return err
	}
	p := proc.New(logger)
	p.Add(reloadMappings(config.mappings, logger))
	if shown.History != nil {
		p.Add(proc.Part{Name: "history", Why: "keeps what arrives", Run: shown.History.Run})
	}
	p.Add(proc.Part{Name: "dashboard", Why: "shows what arrives", Run: page.Run})
	p.Add(proc.Part{Name: "alerts", Why: "judges what arrives", Run: alerts.run})
	if readings != nil {
		p.Add(writeReadings(readings, page))
	}
	return p.Run(c.Context(), func() {
		fmt.Fprintf(c.OutOrStdout(), "sluice bridge serves: page %s://%s/\n", config.Dashboard.TLS.scheme(), page.Addr())
	})
}
