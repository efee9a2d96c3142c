package command

import (
	"fmt"
	"time"
)

// Config is the section `commands` of a gateway's configuration.
type Config struct {
	// Fetch commands from the topic `sluice.commands.NAME`, where NAME is the gateway's name, and deliver them to
	// devices. This implies `presence.enabled`.
	Enabled bool `yaml:"enabled"`
	// Maximum number of unfinished commands for one device. Further ones are refused.
	QueueLimit int `yaml:"queueLimit"`
	// Maximum number of unfinished commands for all devices. 0 means 50,000.
	MaxOpen int `yaml:"maxOpen"`
	// Maximum size of their payloads, which are held in memory. 0 means 32MiB.
	MaxOpenBytes int64 `yaml:"maxOpenBytes"`
	// How long the gateway's Fetch request waits for a command (long polling), up to 5m. A new command ends the wait at
	// once.
	Poll time.Duration `yaml:"poll"`
	// Set this if devices move between gateways. A device that connects then receives its waiting commands only after
	// the gateway has checked in the cluster that they were not cancelled, and none while the cluster is unreachable.
	Roaming bool `yaml:"roaming"`
}

const (
	// openDefault leaves room for two commands to each of mqtt.maxConnections devices.
	openDefault      = 50_000
	openBytesDefault = 32 << 20
	// openMax only catches mistakes in the settings.
	openMax = 10_000_000
	// rememberFor is how long after its expiry and its end a command's id is remembered.
	rememberFor = time.Hour
	// pollMax is the longest time for which a node holds a fetch.
	pollMax = 5 * time.Minute
)

// Default returns the default settings, with which commands are disabled.
func Default() Config { return Config{QueueLimit: 100, Poll: 4 * time.Minute} }

// Validate returns an error that names the invalid setting.
func (c *Config) Validate() error {
	switch {
	case !c.Enabled:
	case c.MaxOpen < 0 || c.MaxOpen > openMax:
		return fmt.Errorf("maxOpen: %d: must be from 0 to %d", c.MaxOpen, openMax)
	case c.MaxOpenBytes < 0:
		return fmt.Errorf("maxOpenBytes: %d: must not be negative", c.MaxOpenBytes)
	case c.QueueLimit < 1 || c.QueueLimit > max(c.MaxOpen, openDefault):
		return fmt.Errorf("queueLimit: %d: must be from 1 to %d", c.QueueLimit, max(c.MaxOpen, openDefault))
	case c.Poll < time.Second || c.Poll > pollMax:
		return fmt.Errorf("poll: %v: must be from 1s to %v", c.Poll, pollMax)
	}
	return nil
}

// finishedMax limits the ids that are remembered to recognise a duplicate or a late response.
func (c *Config) finishedMax() int { return max(c.MaxOpen, openDefault) }

// unreportedMax stops the reading of commands while their states cannot be written to the core.
func (c *Config) unreportedMax() int { return 4 * c.finishedMax() }
