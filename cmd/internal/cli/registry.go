package cli

import (
	"crypto/tls"
	"strings"

	"github.com/spf13/cobra"
)

// RegistryOnly is the annotation of a command that calls only the schema registry, and so needs no bootstrap address.
const RegistryOnly = "registry-only"

// AddRegistryFlag defines --registry.
func AddRegistryFlag(c *cobra.Command) {
	urls := strings.FieldsFunc(fromEnvironment("registry"), func(r rune) bool { return r == ',' })
	c.Flags().StringSlice("registry", urls, usageOf("registry"))
}

// HTTPCredentials returns the connection's TLS configuration and Authorization header, for an HTTP client. Each is the
// zero value if its flags are not given.
func (n *Connection) HTTPCredentials(c *cobra.Command) (config *tls.Config, authorization string, err error) {
	if config, err = n.tlsConfig(c); err != nil || n.Login.user == "" && n.Login.tokenFile == "" {
		return config, "", err
	}
	authorization, err = n.Login.authorization(c)
	return config, authorization, err
}
