package bridge

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice/bridge"
	"sluice/bridge/stream"
	"sluice/bridge/stream/notify"
	"sluice/cmd/internal/conf"
	"sluice/core/secret"
)

// Config is the file of a bridge.
type Config struct {
	bridge.Config `yaml:",inline"`

	// Whether the dashboard requires a login, with the administrator `admin`: `never`, `always` or `auto`. `auto` does
	// nothing if `dashboard.login` is set, or if `data` was used without a login. The users are in `users.yaml` in
	// `data`, unless `dashboard.login.users` is set.
	AdminLogin string `yaml:"adminLogin"`
	// File with the password of that administrator, which is read at the start. If empty, `admin.password` in `data`,
	// which is generated if it does not exist.
	AdminPasswordFile string `yaml:"adminPasswordFile"`

	Alerts alertsConfig `yaml:"alerts"`
	// File that contains the process id while the program runs.
	PIDFile string   `yaml:"pidFile"`
	Log     conf.Log `yaml:"log"`

	File string `yaml:"-"` // from which the configuration was read; its rules are reloaded
}

// Default returns the configuration of a bridge for a cluster on localhost.
func Default() Config {
	c := Config{Config: bridge.DefaultConfig(), AdminLogin: loginNever, Log: conf.DefaultLog()}
	c.Core = []string{conf.DefaultBootstrap}
	return c
}

// Validate returns an error that names each invalid setting and its value.
func (c *Config) Validate() error {
	return errors.Join(c.Config.Validate(), c.validateAdminLogin(), c.Alerts.Set.Validate(), c.Log.Validate())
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
