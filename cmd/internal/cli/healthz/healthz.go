package healthz

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
)

// Command returns `sluice healthz`, for health checks that can only run a command, as in container engines.
func Command() *cobra.Command {
	d := cli.HTTPClient{Anonymous: true}
	c := &cobra.Command{
		Use: "healthz", Short: "Run a health check of a core node, gateway or bridge (exit code 0 if healthy)",
		Args: cli.Args(cobra.NoArgs),
		Example: "  sluice healthz\n  sluice healthz --http 127.0.0.1:8080\n" +
			"  sluice healthz --live --http 127.0.0.1:8090",
	}
	d.AddFlags(c)
	live := c.Flags().Bool("live", false,
		"check only that the process responds (/livez); "+
			"use it as the liveness probe of 'sluice bridge' and 'sluice connect'")
	c.RunE = func(c *cobra.Command, _ []string) error {
		path := "/healthz"
		if *live {
			path = "/livez"
		}
		if err := d.Call(c, http.MethodGet, path, nil, nil); err != nil {
			return fmt.Errorf("not healthy: %w", err)
		}
		return cli.Printf(c, map[string]bool{"healthy": true}, "ok")
	}
	return c
}
