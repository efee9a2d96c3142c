package token

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"sluice/cmd/internal/cli"
)

func listCommand() *cobra.Command {
	var conn cli.Connection
	c := &cobra.Command{
		Use: "list", Short: "List delegation tokens", Args: cli.Args(cobra.NoArgs),
		Long:    "List delegation tokens, without their secrets.\n" + visibility,
		Example: "  sluice token list\n  sluice token list --owner alice",
	}
	conn.AddFlags(c)
	owner := c.Flags().String("owner", "", "list only the tokens that this user owns or requested")
	c.RunE = func(c *cobra.Command, _ []string) error {
		return conn.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) error {
			tokens, err := describe(ctx, adm, *owner)
			if err != nil {
				return err
			}
			return cli.Print(c, tokens, func(out *cli.Table) {
				out.Row("TOKEN", "OWNER", "REQUESTER", "ISSUED", "EXPIRES", "RENEWERS")
				for _, t := range tokens {
					out.Row(t.ID, t.Owner, t.Requester, t.Issued.Format(time.RFC3339), t.Expires.Format(time.RFC3339),
						strings.Join(t.Renewers, ", "))
				}
			})
		})
	}
	return c
}
