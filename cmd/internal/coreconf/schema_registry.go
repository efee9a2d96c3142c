package coreconf

import (
	"cmp"
	"errors"

	"sluice/cmd/internal/conf"
)

// SchemaRegistry configures a node's listener for the schema registry.
type SchemaRegistry struct {
	// Listen address of the [schema registry](../data/schema-registry.md), usually with port 8081. An empty value turns
	// it off.
	Listen string `yaml:"listen"`
	// - cert: Certificate (PEM) of the schema registry's listener. If empty, the listener uses the `tls.http` settings.
	// - ca: CA whose client certificates authenticate users on the schema registry's listener.
	TLS Certificate `yaml:"tls"`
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
