package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/conf"
)

// connectionFlags has the help text and the environment variable of each flag that a profile can set.
var connectionFlags = map[string]struct{ usage, variable string }{
	"bootstrap": {"Kafka addresses of the cluster, host:port,...", "SLUICE_BOOTSTRAP"},
	"http":      {"HTTP addresses of nodes, tried in order, host:port,...", "SLUICE_HTTP"},
	"registry": {
		"URLs of the schema registry, tried in order; by default port 8081 on the hosts of --bootstrap",
		"SLUICE_REGISTRY",
	},
	"tls":      {"connect with TLS; any --tls-* flag also enables TLS", ""},
	"tls-ca":   {"CA certificate (PEM) to verify the cluster; by default the system's CAs", ""},
	"tls-cert": {"client certificate (PEM) for mTLS", ""},
	"tls-key":  {"private key (PEM) of the client certificate", ""},
	"sasl": {
		"SASL mechanism: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER; " +
			"SCRAM-SHA-512 is the default if you give a user name", "SLUICE_SASL",
	},
	"sasl-user":          {"user name", "SLUICE_SASL_USER"},
	"sasl-password-file": {"file with the user's password; without it you are prompted", "SLUICE_SASL_PASSWORD_FILE"},
	"sasl-token-file":    {"file with an OAuth bearer token", "SLUICE_SASL_TOKEN_FILE"},
}

// fromEnvironment returns the value of a connection flag's environment variable, or "".
func fromEnvironment(flag string) string { return conf.Getenv(connectionFlags[flag].variable, flag) }

func usageOf(flag string) string {
	f := connectionFlags[flag]
	if f.variable == "" {
		return f.usage
	}
	return f.usage + " (" + f.variable + ")"
}

// AddFlags defines the flags that fill a new profile. Environment variables do not apply to them.
func (p *Profile) AddFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringSliceVarP(&p.Bootstrap, "bootstrap", "b", nil, connectionFlags["bootstrap"].usage)
	f.StringSliceVar(&p.HTTP, "http", nil, connectionFlags["http"].usage)
	f.StringSliceVar(&p.Registry, "registry", nil, connectionFlags["registry"].usage)
	f.StringVar(&p.Bridge, "bridge", "", "URL of the dashboard")
	f.StringVar(&p.BridgeLogin.User, "bridge-user", "", "user of the dashboard")
	f.StringVar(&p.BridgeLogin.PasswordFile, "bridge-password-file", "", "file with the password of --bridge-user")
	f.StringVar(&p.BridgeLogin.TokenFile, "bridge-token-file", "", "file with an API token of the dashboard")
	f.BoolVar(&p.TLS.Enabled, "tls", false, connectionFlags["tls"].usage)
	for name, value := range map[string]*string{
		"tls-ca": &p.TLS.CA, "tls-cert": &p.TLS.Cert, "tls-key": &p.TLS.Key, "sasl": &p.SASL.Mechanism,
		"sasl-user": &p.SASL.User, "sasl-password-file": &p.SASL.PasswordFile, "sasl-token-file": &p.SASL.TokenFile,
	} {
		f.StringVar(value, name, "", connectionFlags[name].usage)
	}
}

func addProfileFlag(c *cobra.Command) {
	c.Flags().String("profile", "",
		"name or file of the connection profile (saved addresses and credentials). Defaults to $SLUICE_PROFILE. "+
			"If you give neither a profile nor an address, the current profile is used")
	_ = c.RegisterFlagCompletionFunc("profile", CompleteProfile) // it fails only for an unknown or registered flag
}

// CompleteProfile offers the names of the user's profiles to the shell.
func CompleteProfile(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	profiles, err := UserProfiles()
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return slices.Sorted(maps.Keys(profiles.Profiles)), cobra.ShellCompDirectiveDefault
}

// ApplyProfile sets the connection flags that were not given from the selected profile, if the command uses the
// cluster. [Bridge.Open] does the same for the bridge.
func ApplyProfile(c *cobra.Command) error {
	if c.Flag("profile") == nil || c.Flag("bootstrap") == nil && c.Flag("http") == nil {
		return nil
	}
	given := func(flags ...string) bool {
		return slices.ContainsFunc(flags, func(name string) bool {
			return c.Flag(name) != nil && (c.Flag(name).Changed || fromEnvironment(name) != "")
		})
	}
	name := namedProfile(c)
	if name == "" && given("bootstrap", "http", "registry") {
		return nil // the current profile's credentials must not be sent to another cluster
	}
	p, found, err := selectProfile(name)
	if !found {
		return err
	}
	if given("tls-cert", "tls-key", "sasl-user", "sasl-token-file") { // another identity replaces the whole credential
		p.TLS.Enabled = p.TLS != ProfileTLS{}
		p.TLS.Cert, p.TLS.Key, p.SASL = "", "", ProfileSASL{}
	}
	if given("tls") && c.Flag("tls").Value.String() == "false" && !given("tls-ca", "tls-cert", "tls-key") {
		p.TLS = ProfileTLS{} // its files would enable TLS
	}
	values := p.Flags()
	address := "bootstrap"
	if c.Flag(address) == nil {
		address = "http"
	}
	if c.Annotations[RegistryOnly] != "" && (values["registry"] != "" || given("registry")) {
		address = "registry"
	}
	if values[address] == "" && !given(address) { // the default address would be another cluster
		return Usagef(c, "the profile has no %s address: add one to it, or specify --%[1]s", address)
	}
	for flag, value := range values {
		if c.Flag(flag) == nil || given(flag) {
			continue
		}
		if err := c.Flags().Set(flag, value); err != nil {
			return fmt.Errorf("apply the profile: %w", err)
		}
	}
	return nil
}

// namedProfile returns the profile that the flag or else the environment names, or "".
func namedProfile(c *cobra.Command) string {
	return cmp.Or(c.Flag("profile").Value.String(), conf.Getenv("SLUICE_PROFILE", "profile"))
}

// selectProfile returns the named profile, the current one of the named file, or for "" the user's current one.
func selectProfile(name string) (p Profile, found bool, err error) {
	var profiles *Profiles
	if isPath(name) {
		profiles, err = LoadProfiles(name)
	} else {
		profiles, err = UserProfiles()
	}
	if err != nil || name == "" && profiles.Current == "" {
		return Profile{}, false, err
	}
	if name == "" || isPath(name) {
		name = profiles.Current
	}
	p, err = profiles.Get(name)
	return p, err == nil, err
}
