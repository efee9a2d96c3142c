package cluster

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/meta"
	"sluice/core/replica"
)

func finalizeCommand() *cobra.Command {
	var client cli.HTTPClient
	c := &cobra.Command{
		Use: "finalize", Short: "Finalize a rolling upgrade; afterwards it cannot be rolled back",
		Args: cli.Args(cobra.NoArgs),
		Long: "Finalize a rolling upgrade, so that the cluster starts to write the new release's data formats.\n" +
			"Until you finalize an upgrade, you can roll nodes back to the previous release.\n" +
			"Features that need the new data formats are unavailable until you finalize the upgrade.\n\n" +
			"Before you finalize an upgrade, all nodes must be online and running the new release.\n" +
			"Restart or remove dead nodes first.\n" +
			"`sluice cluster status` shows which version of the data formats (the format level) the cluster writes.\n" +
			"A newly created cluster already writes the newest data formats, so you need not run this command on it.",
	}
	client.AddFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := client.Call(c, http.MethodPost, "/cluster/finalize", struct{}{}, nil); err != nil {
			return fmt.Errorf("finalize the upgrade: %w", err)
		}
		o, err := overview(c, &client)
		if err != nil {
			return err
		}
		return cli.Printf(c, map[string]meta.Level{"level": o.Level},
			"upgrade finalized: the cluster now writes data format level %d", o.Level)
	}
	return c
}

// levelText describes the format level and a pending upgrade.
func levelText(o *replica.Overview) string {
	if o.Level >= o.Newest {
		return fmt.Sprintf("format level %d", o.Level)
	}
	return fmt.Sprintf("format level %d (`sluice cluster finalize` raises it to %d)", o.Level, o.Newest)
}
