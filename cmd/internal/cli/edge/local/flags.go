package local

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/gateway"
)

// packagedConfig is the file that the systemd unit of the sluice-edge package uses. Tests change it.
var packagedConfig = "/etc/sluice/edge.yaml"

// stringFlags are the flags that override a string setting.
var stringFlags = []struct {
	name, usage string
	field       func(*gateway.Config) *string
}{
	{"data", "data directory", func(c *gateway.Config) *string { return &c.DataDir }},
	{"mqtt", "MQTT listen address", func(c *gateway.Config) *string { return &c.MQTT.Listen }},
	{"websocket", "listen address for MQTT over WebSocket; empty for none",
		func(c *gateway.Config) *string { return &c.MQTT.WebSocket.Listen }},
	{"http", "HTTP listen address", func(c *gateway.Config) *string { return &c.HTTP.Listen }},
	{"pid-file", "file to write the process id to", func(c *gateway.Config) *string { return &c.PIDFile }},
	{"log-level", "log level: debug, info, warn or error",
		func(c *gateway.Config) *string { return &c.Log.Level }},
	{"mappings",
		"file of rules for decoding message payloads into sensor readings; " +
			"applies to the gateway's routes that have 'decode: true' (default: built-in rules only)",
		func(c *gateway.Config) *string { return &c.Mappings }},
	{"core-tls-ca", "CA certificate (PEM) for verifying the cluster's certificates (default: the system's CAs)",
		func(c *gateway.Config) *string { return &c.Uplink.TLS.CA }},
	{"core-tls-cert", "client certificate (PEM) for mTLS to the cluster",
		func(c *gateway.Config) *string { return &c.Uplink.TLS.Cert }},
	{"core-tls-key", "private key (PEM) of the client certificate",
		func(c *gateway.Config) *string { return &c.Uplink.TLS.Key }},
	{"core-sasl", "SASL mechanism for connecting to the cluster: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER",
		func(c *gateway.Config) *string { return &c.Uplink.SASL.Mechanism }},
	{"core-user", "SASL user name (PLAIN or SCRAM) for connecting to the cluster",
		func(c *gateway.Config) *string { return &c.Uplink.SASL.User }},
	{"core-password-file", "file that contains the SASL password for connecting to the cluster",
		func(c *gateway.Config) *string { return &c.Uplink.SASL.PasswordFile }},
	{"core-token-file", "file that contains the SASL/OAUTHBEARER token for connecting to the cluster",
		func(c *gateway.Config) *string { return &c.Uplink.SASL.TokenFile }},
}

// settings reads a gateway's configuration: the defaults, then the file, then the flags that were given.
type settings struct {
	command *cobra.Command
	file    string
	flags   gateway.Config
	// findPackaged selects the packaged configuration file when the command line names no gateway.
	findPackaged bool
}

func newSettings(c *cobra.Command) *settings {
	s := &settings{command: c, flags: gateway.Default()}
	f := c.Flags()
	f.StringVarP(&s.file, "config", "c", "", "configuration file; flags override it")
	for _, flag := range stringFlags {
		field := flag.field(&s.flags)
		f.StringVar(field, flag.name, *field, flag.usage)
	}
	uplink := &s.flags.Uplink
	f.StringSliceVar(&uplink.Core, "core", uplink.Core,
		"Kafka bootstrap addresses of the cluster; if empty, the gateway buffers messages but does not forward them")
	f.BoolVar(&uplink.TLS.Enabled, "core-tls", false,
		"connect to the cluster with TLS; any --core-tls-* flag also enables TLS")
	return s
}

// toolSettings is newSettings for commands that operate on an existing gateway, which may be the packaged one.
// The help lists only the flags in used: see show.
func toolSettings(c *cobra.Command, used ...string) *settings {
	s := newSettings(c)
	s.findPackaged = true
	c.Flag("config").Usage = toolConfigUsage
	s.showOnly(used...)
	return s
}

// toolUsages describe flags to the user of a command that does not run the gateway.
var toolUsages = map[string]string{
	"data": "the gateway's data directory",
	"http": "HTTP address of the running gateway",
	"core": "Kafka bootstrap addresses of the cluster",
}

// showOnly hides the flags of the settings that a command does not use. They are still accepted, so that a script can
// pass the same flags to the gateway and to its tools.
func (s *settings) showOnly(used ...string) {
	for _, flag := range stringFlags {
		s.command.Flag(flag.name).Hidden = true
	}
	s.command.Flag("core").Hidden, s.command.Flag("core-tls").Hidden = true, true
	for _, name := range used {
		s.show(name)
	}
}

// show lists one of toolUsages in the help, together with the flags that extend its name, such as --core-user.
func (s *settings) show(name string) {
	s.command.Flag(name).Usage = toolUsages[name]
	s.command.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Name == name || strings.HasPrefix(f.Name, name+"-") {
			f.Hidden = false
		}
	})
}

const toolConfigUsage = "the gateway's configuration file (default /etc/sluice/edge.yaml, if it exists)"

// configFile returns the file to read, or "" for none.
func (s *settings) configFile() string {
	if s.file != "" || !s.findPackaged {
		return s.file
	}
	return findPackaged(s.command)
}

// findPackaged returns the packaged configuration file if it is readable, unless a flag or a data directory in the
// working directory points to another gateway.
func findPackaged(c *cobra.Command) string {
	selectors := []string{"config", "data", "http", "core"}
	if slices.ContainsFunc(selectors, c.Flags().Changed) || hasStarted(gateway.Default().DataDir) {
		return ""
	}
	f, err := os.Open(packagedConfig)
	if err != nil {
		return ""
	}
	_ = f.Close() // only opened for reading
	return packagedConfig
}

// hasStarted reports whether a gateway has ever run in the data directory.
func hasStarted(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "buffer"))
	return err == nil
}

// load does not validate the combination of file and flags. If the file is invalid, it returns the error together with
// the settings that could be read.
func (s *settings) load() (gateway.Config, error) {
	config := gateway.Default()
	var err error
	if file := s.configFile(); file != "" {
		err = conf.LoadAndWarn(file, &config, conf.WarnTo(s.command.ErrOrStderr()))
		if err != nil && !errors.Is(err, conf.ErrInvalid) {
			return config, err
		}
	}
	given := s.command.Flags().Changed
	for _, flag := range stringFlags {
		if given(flag.name) {
			*flag.field(&config) = *flag.field(&s.flags)
		}
	}
	if given("core") {
		config.Uplink.Core = s.flags.Uplink.Core
	}
	if given("core-tls") {
		config.Uplink.TLS.Enabled = s.flags.Uplink.TLS.Enabled
	}
	return config, err
}

// Flags defines the flags of the command that runs a gateway, and returns a function that reads and validates its
// configuration.
func Flags(c *cobra.Command) func() (gateway.Config, error) {
	s := newSettings(c)
	load := func() (gateway.Config, error) {
		config, err := s.load()
		if err != nil {
			return config, err
		}
		return config, config.Validate()
	}
	return func() (gateway.Config, error) {
		config, err := load()
		if s.file != "" {
			config.Follow(s.file, load)
		}
		return config, err
	}
}
