package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync/atomic"

	"sluice/bridge/client"
	"sluice/bridge/fleet"
	"sluice/cmd/internal/conf"
	"sluice/core/vfs"
	"sluice/edge/ingest"
)

// localOnly are the settings that a remote configuration cannot change: they identify the gateway, locate its data, or
// control who may change the others.
var localOnly = []struct {
	name string
	of   func(*Config) any
}{
	{"dataDir", func(c *Config) any { return c.DataDir }},
	{"name", func(c *Config) any { return c.Name }},
	{"replicated", func(c *Config) any { return c.Replicated }},
	{"remote", func(c *Config) any { return c.Remote }},
	{"http.listen", func(c *Config) any { return c.HTTP.Listen }}, // `sluice-edge status` connects to it
	{"updates (except cacheBytes and bytesPerSecond)", localUpdates},
	{"uplink.renew", func(c *Config) any { return c.Uplink.Renew }},
	{"pidFile", func(c *Config) any { return c.PIDFile }},
	{"log", func(c *Config) any { return c.Log }},
}

// overlay applies a remote configuration over the local one and validates the result.
func overlay(local Config, text string) (Config, error) {
	return overlayWith(local, text, func(c *Config) conf.Validator { return c })
}

func overlayWith(local Config, text string, validator func(*Config) conf.Validator) (Config, error) {
	c := conf.Copy(local)
	if secret := conf.Secret([]byte(text)); secret != "" {
		return c, fmt.Errorf("%s: secrets are not allowed in a remote configuration: "+
			"store the secret in a file on the gateway host, and refer to that file instead", secret)
	}
	if err := conf.Parse("remote configuration", []byte(text), validator(&c)); err != nil {
		return c, err
	}
	for _, f := range localOnly {
		if !reflect.DeepEqual(f.of(&c), f.of(&local)) {
			return c, fmt.Errorf("%s: can only be changed in the gateway's local configuration", f.name)
		}
	}
	if len(c.Uplink.Core) == 0 {
		return c, errors.New("uplink.core: a remote configuration must not clear this setting: " +
			"without the cluster's address, the gateway cannot be managed remotely")
	}
	return c, nil
}

// CheckRemote validates a configuration before it is sent. Only a gateway can check what depends on its local file.
func CheckRemote(text string) error {
	_, err := overlayWith(Default(), text, func(c *Config) conf.Validator { return (*partial)(c) })
	if setting := conf.SecretURL([]byte(text)); err == nil && setting != "" {
		return fmt.Errorf("%s: the URL contains a secret, and secrets are not allowed in a remote configuration: "+
			"set this URL in the gateway's local configuration", setting)
	}
	return err
}

// partial is a remote configuration without the local file that it overrides.
type partial Config

// Validate assumes that the local file has every setting on which the given ones depend.
func (p *partial) Validate() error {
	const local = "local"
	c := conf.Copy(Config(*p))
	c.AllowAnonymous = new(true)
	if len(c.Modbus)+len(c.OPCUA)+len(c.MQTTSources) > 0 || c.Sparkplug.Writable != "" { // writes require commands
		c.Commands.Enabled = true
	}
	for i := 0; c.MQTTTargets == nil && i < len(c.Routing); i++ {
		c.Routing[i].Publish = nil // only the gateway has its targets
	}
	for _, file := range []*string{&c.MQTT.TLS.Cert, &c.MQTT.TLS.Key, &c.Uplink.TLS.Key} {
		*file = cmp.Or(*file, local)
	}
	if c.Devices.JWT.Keys == "" {
		c.Tokens.Keys = cmp.Or(c.Tokens.Keys, local)
	}
	c.Uplink.SASL = client.SASL{} // which of its settings are required depends on the others
	if c.Uplink.Proxy.URL == "" || c.Uplink.Proxy.User == "" || c.Uplink.Proxy.PasswordFile == "" {
		c.Uplink.Proxy = client.Proxy{URL: c.Uplink.Proxy.URL}
	}
	if c.Uplink.Lanes == nil {
		for _, r := range c.Routing {
			if lane := (Lane{Name: r.Lane}); r.Lane != "" && !slices.Contains(c.Uplink.Lanes, lane) {
				c.Uplink.Lanes = append(c.Uplink.Lanes, lane)
			}
		}
	}
	return c.Validate()
}

// layers is the local configuration with the remote one, if there is any, applied over it.
type layers struct {
	local  atomic.Pointer[Config]
	remote *fleet.Remote // nil if remote configuration is disabled
}

func openLayers(fs vfs.FS, local Config, logger *slog.Logger) (l *layers, err error) {
	l = &layers{}
	l.local.Store(&local)
	l.remote, err = fleet.OpenRemote(fs, local.DataDir, local.Remote, logger, func(text string) error {
		_, err := overlay(*l.local.Load(), text)
		return err
	})
	return l, err
}

// effective returns the configuration to run with, and whether it includes a remote one.
func (l *layers) effective() (c Config, remote bool) {
	local := *l.local.Load()
	if l.remote.Load(func(text string) (err error) {
		c, err = overlay(local, text)
		return err
	}) {
		return c, true
	}
	return local, false
}

// reroute replaces the routes of the local configuration, and returns the effective routes.
func (l *layers) reroute(rules []ingest.Rule) []ingest.Rule {
	local := *l.local.Load()
	local.Routing = rules
	l.local.Store(&local)
	c, _ := l.effective()
	return c.Routing
}
