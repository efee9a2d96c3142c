package presence

import (
	"fmt"
	"time"

	"sluice/core/devicemsg"
)

// Values of Config.Identity.
const (
	ByUser   = "user"   // the authenticated name, or the client id of an anonymous device
	ByClient = "client" // the client id, for devices that share credentials
)

// Config is the section `presence` of a gateway's configuration.
type Config struct {
	// Write the connection state of each device to the topic `sluice.presence`.
	Enabled bool `yaml:"enabled"`
	// How devices are identified: by authenticated name (`user`) or by client id (`client`). Anonymous devices are
	// always identified by client id.
	Identity string `yaml:"identity"`
	// Interval at which the gateway reports that it is alive. If the reports stop, the
	// [state](../devices/presence.md#states) of its devices becomes `unknown`.
	Heartbeat time.Duration `yaml:"heartbeat"`
	// An MQTT device that reconnects within this time stays online.
	Grace time.Duration `yaml:"grace"`
	// How long an HTTP device stays online after its last request.
	HTTPTimeout time.Duration `yaml:"httpTimeout"`
	// Maximum number of devices whose presence is tracked. 0 means 200,000.
	MaxDevices int `yaml:"maxDevices"`
}

// Default returns the default settings, with which presence is disabled.
func Default() Config {
	return Config{
		Identity: ByUser, Heartbeat: devicemsg.DefaultHeartbeat, Grace: 5 * time.Second, HTTPTimeout: 15 * time.Minute,
	}
}

// heartbeatMax keeps the gateway's estimate of the core's time fresh.
const heartbeatMax = 24 * time.Hour

// Validate returns an error that names the invalid setting.
func (c *Config) Validate() error {
	switch {
	case c.Identity != ByUser && c.Identity != ByClient:
		return fmt.Errorf("identity: %q: must be %s or %s", c.Identity, ByUser, ByClient)
	case c.Heartbeat < time.Second || c.Heartbeat > heartbeatMax:
		return fmt.Errorf("heartbeat: %v: must be from 1s to 24h", c.Heartbeat)
	case c.MaxDevices < 0:
		return fmt.Errorf("maxDevices: %d: must not be negative", c.MaxDevices)
	case c.Grace < 0:
		return fmt.Errorf("grace: %v: must not be negative", c.Grace)
	case c.HTTPTimeout < time.Second:
		return fmt.Errorf("httpTimeout: %v: must be at least 1s", c.HTTPTimeout)
	}
	return nil
}
