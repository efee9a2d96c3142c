package gateway

import (
	"errors"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/conf"
)

// Flags defines a gateway's flags on c and returns what reads the configuration: defaults, then the file, then the flags that were given.
func Flags(c *cobra.Command) func() (Config, error) {
	load := flags(c)
	again := func() (Config, error) {
		config, err := load()
		if err != nil {
			return config, err
		}
		return config, config.Validate()
	}
	return func() (Config, error) {
		config, err := again()
		if file := c.Flags().Lookup("config").Value.String(); file != "" {
			config.source = &source{file, again}
		}
		return config, err
	}
}

// flags is Flags without the check of what file and flags are together. With an error about what the file says comes what could be read of it, under the flags.
func flags(c *cobra.Command) func() (Config, error) {
	var file string
	flags := Default()
	fields := func(c *Config) map[string]*string {
		return map[string]*string{"data": &c.DataDir, "mqtt": &c.MQTT.Listen, "websocket": &c.MQTT.WebSocket.Listen, "http": &c.HTTP.Listen,
			"pid-file": &c.PIDFile, "log-level": &c.Log.Level, "mappings": &c.Mappings,
			"core-tls-ca": &c.Uplink.TLS.CA, "core-tls-cert": &c.Uplink.TLS.Cert, "core-tls-key": &c.Uplink.TLS.Key,
			"core-sasl": &c.Uplink.SASL.Mechanism, "core-user": &c.Uplink.SASL.User, "core-password-file": &c.Uplink.SASL.PasswordFile, "core-token-file": &c.Uplink.SASL.TokenFile}
	}
	f := c.Flags()
	f.StringVarP(&file, "config", "c", "", "configuration file; flags stand above it")
	usage := map[string]string{"data": "data directory", "mqtt": "address for MQTT", "websocket": "address for MQTT over WebSocket; empty for none",
		"http": "address for HTTP", "pid-file": "file that holds the process's id while it runs", "log-level": "debug, info, warn or error",
		"mappings":    "mappings file for routes that decode (default: only the built-in profiles)",
		"core-tls-ca": "PEM file of who signs the core's certificates (default the system's)", "core-tls-cert": "PEM file of the gateway's certificate for the core", "core-tls-key": "PEM file of its key",
		"core-sasl": "how to authenticate to the core: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER", "core-user": "user for PLAIN and SCRAM",
		"core-password-file": "file with the user's password", "core-token-file": "file with the token for OAUTHBEARER"}
	for name, field := range fields(&flags) {
		f.StringVar(field, name, *field, usage[name])
	}
	f.StringSliceVar(&flags.Uplink.Core, "core", flags.Uplink.Core, "Kafka addresses of the core; empty for a gateway that only keeps")
	f.BoolVar(&flags.Uplink.TLS.Enabled, "core-tls", false, "speak TLS with the core; implied by the flags that name files")
	return func() (Config, error) {
		config := Default()
		var wrong error
		if file != "" {
			if wrong = conf.Load(file, &config); wrong != nil && !errors.Is(wrong, conf.ErrInvalid) {
				return config, wrong
			}
		}
		given := fields(&flags)
		for name, field := range fields(&config) {
			if f.Changed(name) {
				*field = *given[name]
			}
		}
		if f.Changed("core") {
			config.Uplink.Core = flags.Uplink.Core
		}
		if f.Changed("core-tls") {
			config.Uplink.TLS.Enabled = flags.Uplink.TLS.Enabled
		}
		return config, wrong
	}
}
