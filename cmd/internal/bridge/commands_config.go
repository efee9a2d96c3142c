package bridge

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"

	"sluice/bridge/stream"
	"sluice/core/admin"
)

// commandsConfig says who may send commands from the dashboard. With login.core, the cluster's ACLs decide.
type commandsConfig struct {
	Anonymous bool            `yaml:"anonymous"` // everyone, if the dashboard has no login
	Senders   []string        `yaml:"senders"`   // names in login.users
	Hosts     []string        `yaml:"hosts"`     // public DNS names of a dashboard without a login
	Buttons   []CommandButton `yaml:"buttons"`
}

// CommandButton is a command that the pages of some devices offer.
type CommandButton struct {
	Label         stream.Text `yaml:"label"`
	Devices       []string    `yaml:"devices"` // patterns
	Payload       string      `yaml:"payload"`
	Topic         string      `yaml:"topic"`
	ResponseTopic string      `yaml:"responseTopic"`
	TTL           string      `yaml:"ttl"`
}

// buttonTTL is short, because a person who clicks expects the device to act now.
const buttonTTL = "1m"

// command returns the button's command for a device on the dashboard, whose name in presence is target.
func (b *CommandButton) command(device, target, client string) admin.NewCommand {
	fill := strings.NewReplacer("{device}", device, "{client}", client).Replace
	payload, _ := json.Marshal(b.Payload) // strings always encode
	ttl, _ := json.Marshal(cmp.Or(b.TTL, buttonTTL))
	return admin.NewCommand{
		Device: target, Payload: payload, Topic: fill(b.Topic), ResponseTopic: fill(b.ResponseTopic), TTL: ttl,
	}
}

func (c *commandsConfig) validate(login *loginConfig) error {
	switch {
	case c.Anonymous && (len(login.Core) > 0 || login.Users != ""):
		return errors.New("dashboard.commands.anonymous: cannot be combined with dashboard.login: remove one of them")
	case len(c.Senders) > 0 && login.Users == "":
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

func (b *CommandButton) validate() error {
	if b.Label == (stream.Text{}) || len(b.Devices) == 0 {
		return errors.New(`the fields "label" and "devices" are required; devices: ["*"] selects all devices`)
	}
	for _, pattern := range b.Devices {
		if _, err := path.Match(pattern, ""); err != nil {
			return fmt.Errorf(`devices: %q: invalid pattern: write \ before a literal [ or \`, pattern)
		}
	}
	return b.command("device", "device", "client").Check()
}
