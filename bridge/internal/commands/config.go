package commands

import (
	"errors"
	"fmt"
	"path"

	"sluice/bridge/stream"
)

// Config says who may send commands from the dashboard. With login.core, the cluster's ACLs decide.
type Config struct {
	// If the dashboard requires no login, allow all visitors to [send commands](../devices/commands-send.md#dashboard).
	Anonymous bool `yaml:"anonymous"`
	// Users of `dashboard.login.users` who may send commands.
	Senders []string `yaml:"senders"`
	// Public host names of the dashboard. If the dashboard requires no login, it [rejects
	// commands](../devices/commands-send.md#dashboard) from browsers that opened it under an unlisted public name.
	Hosts   []string `yaml:"hosts"`
	Buttons []Button `yaml:"buttons"`
}

// Button is a command that the pages of some devices offer.
type Button struct {
	// - en: English text of a [button](../devices/commands-send.md#buttons) on a device's page. If `label` is a plain
	//   string, it is used for both English and French.
	// - fr: French text of the button.
	Label stream.Text `yaml:"label"`
	// Patterns for the names of the devices that have the button. Required.
	Devices []string `yaml:"devices"`
	// Payload of the command.
	Payload string `yaml:"payload"`
	// MQTT topic on which the device receives the payload. `{device}` and `{client}` expand to the device's name and
	// its MQTT client id.
	Topic string `yaml:"topic"`
	// MQTT topic of the device's response, with the same placeholders as `dashboard.commands.buttons[].topic`.
	ResponseTopic string `yaml:"responseTopic"`
	// Time after which the command expires. If empty, one minute.
	TTL string `yaml:"ttl"`
}

// buttonTTL is short, because a person who clicks expects the device to act now.
const buttonTTL = "1m"

// fits reports whether a device has the button, by its name on the dashboard or that of its hardware.
func (b *Button) fits(name, hardware string) bool {
	return stream.Fits(b.Devices, name) || stream.Fits(b.Devices, hardware)
}

func (b *Button) control() control {
	return control{Label: b.Label, Command: controlCommand{b.Payload, b.Topic, b.ResponseTopic, b.TTL}}
}

// Validate checks the settings against dashboard.login.core and dashboard.login.users.
func (c *Config) Validate(core []string, users string) error {
	switch {
	case c.Anonymous && (len(core) > 0 || users != ""):
		return errors.New("dashboard.commands.anonymous: cannot be combined with dashboard.login: remove one of them")
	case len(c.Senders) > 0 && users == "":
		return errors.New("dashboard.commands.senders: requires dashboard.login.users. " +
			"If you use dashboard.login.core instead, remove the senders setting, " +
			"because the cluster's ACLs then decide who may send commands")
	}
	for i := range c.Buttons {
		if err := c.Buttons[i].validate(); err != nil {
			return fmt.Errorf("dashboard.commands.buttons[%d]: %w", i, err)
		}
	}
	return nil
}

func (b *Button) validate() error {
	if b.Label == (stream.Text{}) || len(b.Devices) == 0 {
		return errors.New(`the fields "label" and "devices" are required; devices: ["*"] selects all devices`)
	}
	for _, pattern := range b.Devices {
		if _, err := path.Match(pattern, ""); err != nil {
			return fmt.Errorf(`devices: %q: invalid pattern: write \ before a literal [ or \`, pattern)
		}
	}
	return b.control().Command.forDevice("device", "device", "client").Check()
}
