package bridge

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice/bridge/client"
	"sluice/bridge/history"
	"sluice/bridge/readingtopic"
	"sluice/bridge/registry"
	"sluice/bridge/stream"
	"sluice/bridge/stream/notify"
	"sluice/cmd/internal/conf"
	"sluice/core/secret"
)

// Config is the configuration of a bridge.
type Config struct {
	// Bootstrap addresses of the cluster.
	Core []string    `yaml:"core"`
	TLS  client.TLS  `yaml:"tls"`
	SASL client.SASL `yaml:"sasl"`
	// Directory of the history. If empty, no history is kept.
	Data string `yaml:"data"`
	// [Mappings file](../devices/readings.md), reloaded when it changes. If empty, only the [built-in
	// mappings](../devices/readings.md#profiles) apply.
	Mappings string `yaml:"mappings"`
	// - urls: URLs of the schema registry, for [decoding Avro, Protobuf and JSON Schema records](../data/schemas.md).
	//   If empty, such records cannot be decoded and are reported as
	//   [unrecognised](../devices/readings.md#troubleshooting-unrecognised-messages). Flag: `--registry`.
	SchemaRegistry registry.Config `yaml:"schemaRegistry"`
	Dashboard      dashboardConfig `yaml:"dashboard"`
	Devices        devicesConfig   `yaml:"devices"`
	History        historyConfig   `yaml:"history"`
	Readings       readingsConfig  `yaml:"readings"`
	Alerts         alertsConfig    `yaml:"alerts"`
	// File that contains the process id while the program runs.
	PIDFile string   `yaml:"pidFile"`
	Log     conf.Log `yaml:"log"`

	File string `yaml:"-"` // from which the configuration was read; its rules are reloaded
}

// Default returns the configuration of a bridge for a cluster on localhost.
func Default() Config {
	limits := history.DefaultLimits()
	return Config{
		Core:      []string{conf.DefaultBootstrap},
		SASL:      client.SASL{Setting: "sasl"},
		Dashboard: dashboardConfig{Listen: "127.0.0.1:8090", Topics: []string{"mqtt"}},
		History:   historyConfig{Bytes: limits.Size, Minutes: limits.Minutes, Hours: limits.Hours, Days: limits.Days},
		Devices:   devicesConfig{Limit: 1_000_000, GatewayLimit: 100_000},
		Readings:  readingsConfig{Format: "json"},
		Log:       conf.DefaultLog(),
	}
}

// Validate returns an error that names each invalid setting and its value.
func (c *Config) Validate() error {
	if len(c.Core) == 0 {
		return errors.New("core: at least one Kafka address is required")
	}
	return errors.Join(checkAddresses("core", c.Core), c.Dashboard.validate(), c.SchemaRegistry.Validate(),
		c.Readings.validate(c.Dashboard.Topics, len(c.SchemaRegistry.URLs) > 0),
		c.Devices.validate(), c.History.validate(), c.SASL.Validate(), c.Alerts.Set.Validate(), c.Log.Validate())
}

func checkAddresses(setting string, addresses []string) error {
	for i, address := range addresses {
		if err := conf.CheckAddress(fmt.Sprintf("%s[%d]", setting, i), address); err != nil {
			return err
		}
	}
	return nil
}

type dashboardConfig struct {
	// Listen address of the dashboard.
	Listen string `yaml:"listen"`
	// Topics that the dashboard shows and the history stores.
	Topics []string `yaml:"topics"`
	// GeoJSON file with the outlines of the zones. If empty, zones are placed at the positions of their devices.
	Map   string      `yaml:"map"`
	TLS   certificate `yaml:"tls"`
	Login loginConfig `yaml:"login"`
	// Public host names under which browsers open a dashboard without a login, as through a reverse proxy. Other public
	// names get status 421 if this is set, or if `dashboard.listen` is a loopback address.
	Hosts []string `yaml:"hosts,omitempty"`

	Commands commandsConfig `yaml:"commands"`

	DefaultMap []byte `yaml:"-"` // GeoJSON that applies if Map is empty
}

type certificate struct {
	// Server certificate (PEM). If empty, the dashboard uses plain HTTP.
	Cert string `yaml:"cert"`
	// Private key of the server certificate (PEM).
	Key string `yaml:"key"`
}

// loginConfig selects how users of the dashboard authenticate. If it is empty, no login is required.
type loginConfig struct {
	// Addresses of a cluster listener that offers `SCRAM-SHA-512`. Cluster users who may read one of `dashboard.topics`
	// can then log in.
	Core []string `yaml:"core"`
	// [Users file](settings-gateway.md#users-file) for dashboard logins, as an alternative to `dashboard.login.core`.
	Users string `yaml:"users"`
}

func (d *dashboardConfig) validate() error {
	switch {
	case len(d.Topics) == 0:
		return errors.New("dashboard.topics: at least one topic is required")
	case (d.TLS.Cert == "") != (d.TLS.Key == ""):
		return errors.New("dashboard.tls: cert and key must be set together")
	case len(d.Login.Core) > 0 && d.Login.Users != "":
		return errors.New("dashboard.login: set either dashboard.login.core or dashboard.login.users, not both")
	}
	for i, name := range d.Hosts {
		if name == "" || strings.ContainsAny(name, conf.NotInHosts+":") {
			return fmt.Errorf("dashboard.hosts[%d]: %q: must be a host name, without a protocol, port or wildcard",
				i, name)
		}
	}
	return errors.Join(conf.CheckAddress("dashboard.listen", d.Listen),
		checkAddresses("dashboard.login.core", d.Login.Core), d.Commands.validate(&d.Login))
}

// historyConfig limits the size of the history, and the retention of each resolution.
type historyConfig struct {
	// Maximum size of the history on disk. A 32-bit process uses at most 512 MiB.
	Bytes int64 `yaml:"bytes"`
	// Retention of per-minute aggregates.
	Minutes time.Duration `yaml:"minutes"`
	// Retention of hourly aggregates.
	Hours time.Duration `yaml:"hours"`
	// Retention of daily aggregates.
	Days time.Duration `yaml:"days"`
}

// historyBytesMin holds one day of a small installation.
const historyBytesMin = 16 << 20

func (h *historyConfig) validate() error {
	switch {
	case h.Bytes < historyBytesMin:
		return fmt.Errorf("history.bytes: %d: must be at least %d", h.Bytes, historyBytesMin)
	case h.Minutes < 24*time.Hour:
		return fmt.Errorf("history.minutes: %v: the retention of per-minute aggregates must be at least 24h", h.Minutes)
	case h.Hours < h.Minutes:
		return fmt.Errorf("history.hours: %v: the retention of hourly aggregates must be at least "+
			"as long as history.minutes (%v)", h.Hours, h.Minutes)
	case h.Days < h.Hours:
		return fmt.Errorf("history.days: %v: the retention of daily aggregates must be at least "+
			"as long as history.hours (%v)", h.Days, h.Hours)
	}
	return nil
}

// readingsConfig configures the topic to which the bridge writes the readings of the dashboard's topics.
type readingsConfig struct {
	// [Topic](../data/connect.md) to which all readings decoded from `dashboard.topics` are written. If empty, none is
	// written.
	Topic string `yaml:"topic"`
	// Format of the records in `readings.topic`: `json`, or
	// [`avro`](../data/schemas.md#write-the-readings-topic-as-avro), which requires `schemaRegistry.urls`.
	Format string `yaml:"format"`

	TopicConfigs map[string]*string `yaml:"-"` // apply if the bridge creates the topic
}

func (r *readingsConfig) validate(inputs []string, hasRegistry bool) error {
	switch {
	case r.Format != "" && r.Format != "json" && r.Format != "avro":
		return fmt.Errorf("readings.format: %q: must be json or avro", r.Format)
	case r.Format == "avro" && r.Topic == "":
		return errors.New("readings.format: avro requires readings.topic")
	case r.Format == "avro" && !hasRegistry:
		return errors.New("readings.format: avro requires schemaRegistry.urls")
	case r.Topic == "":
		return nil
	}
	if err := readingtopic.CheckTopic(r.Topic, inputs); err != nil {
		return fmt.Errorf("readings.topic: %w", err)
	}
	return nil
}

type alertsConfig struct {
	// File with further `rules` and `notify` entries.
	File string     `yaml:"file"`
	Set  AlertRules `yaml:",inline"`
}

// Load adds the rules and targets of File to Set. Call it once.
func (a *alertsConfig) Load() error { return a.LoadAndWarn(func(string) {}) }

// LoadAndWarn is Load that also reports the values that are valid but probably not meant.
func (a *alertsConfig) LoadAndWarn(warn func(string)) error {
	if a.File == "" {
		return nil
	}
	var more AlertRules
	if err := conf.LoadAndWarn(a.File, &more, warn); err != nil {
		return err
	}
	a.Set.Rules, a.Set.Notify = append(a.Set.Rules, more.Rules...), append(a.Set.Notify, more.Notify...)
	return a.Set.Validate()
}

// AlertRules are alert rules and notification targets, from an alerts file or from the bridge's configuration.
type AlertRules struct {
	Rules  []stream.Rule   `yaml:"rules"`
	Notify []notify.Target `yaml:"notify"`
}

// Validate returns an error that names the line, the field and the value of each invalid setting.
func (a *AlertRules) Validate() error {
	return errors.Join(stream.CheckRules(a.Rules), notify.CheckTargets(a.Notify), a.checkSecrets())
}

// checkSecrets rejects the output of `sluice config print`: every notification would fail with a redacted secret.
func (a *AlertRules) checkSecrets() error {
	for i, t := range a.Notify {
		secrets := map[string]string{"secret": t.Secret, "mail.password": t.Mail.Password, "mqtt.password": t.MQTT.Password}
		for name, value := range t.Alertmanager.Headers {
			secrets["alertmanager.headers."+name] = value
		}
		for name, value := range t.Webhook.Headers {
			secrets["webhook.headers."+name] = value
		}
		for _, name := range slices.Sorted(maps.Keys(secrets)) {
			if secrets[name] == secret.Redacted {
				return fmt.Errorf("notify[%d].%s: was redacted by `sluice config print`: set the real value", i, name)
			}
		}
	}
	return nil
}
