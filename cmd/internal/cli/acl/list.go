package acl

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func listCommand() *cobra.Command {
	var conn cli.Connection
	var s selection
	c := &cobra.Command{
		Use: "list [USER...]", Short: "List all ACLs, or only the ACLs of the given users or resources",
		Example: "  sluice acl list\n  sluice acl list alice\n  sluice acl list --topic plant.temperature",
	}
	conn.AddFlags(c)
	s.addFlags(c, true)
	c.RunE = func(c *cobra.Command, users []string) error {
		filters, err := s.combinations(c, users)
		if err != nil {
			return err
		}
		for i := range filters { // a name also selects the prefixes and wildcards that apply to it
			if r := &filters[i].Resource; r.Pattern == kmsg.ACLResourcePatternTypeLiteral && r.Name != "*" {
				r.Pattern = kmsg.ACLResourcePatternTypeMatch
			}
		}
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			list, err := client.ListACLs(ctx, filters...)
			if err != nil {
				return err
			}
			return printACLs(c, list)
		})
	}
	return c
}
