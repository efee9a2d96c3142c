package coreconf

import (
	"cmp"
	"errors"

	"sluice/cmd/internal/conf"
)

// SchemaRegistry configures a node's listener for the schema registry.
type SchemaRegistry struct {
	Listen string      `yaml:"listen"` // "" turns the registry off
	TLS    Certificate `yaml:"tls"`    // by default tls.http
}

// RegistryTLS returns the certificate of the schema registry's listener.
func (c *Core) RegistryTLS() Certificate { return cmp.Or(c.SchemaRegistry.TLS, c.TLS.HTTP) }

func (r SchemaRegistry) validate() error {
	switch {
	case r.Listen != "":
		return errors.Join(conf.CheckAddress("schemaRegistry.listen", r.Listen), r.TLS.validate("schemaRegistry.tls"))
	case r.TLS != Certificate{}:
		return errors.New("schemaRegistry.tls: TLS is configured, but the schema registry is off: " +
			"set schemaRegistry.listen to a listen address")
	}
	return nil
}
