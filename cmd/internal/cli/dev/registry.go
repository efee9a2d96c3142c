package dev

import (
	"fmt"
	"net"

	"github.com/spf13/cobra"
)

// checkDefaultRegistry turns the schema registry off where its default address would keep a command line from working:
// when it moves the node to other ports, or when another program has the port.
func (o *options) checkDefaultRegistry(c *cobra.Command) {
	listen := &o.core.SchemaRegistry.Listen
	if c.Flag("schema-registry").Changed {
		return
	}
	if c.Flag("kafka").Changed || o.edge.HTTP.Listen == *listen || o.bridge.Dashboard.Listen == *listen {
		*listen = ""
		return
	}
	l, err := net.Listen("tcp", *listen)
	if err != nil {
		_, _ = fmt.Fprintf(c.ErrOrStderr(), "warning: the schema registry is off: %v; "+
			"choose another address with --schema-registry\n", err)
		*listen = ""
		return
	}
	_ = l.Close()
}
