package acl

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func removeCommand() *cobra.Command {
	var conn cli.Connection
	var s selection
	var all bool
	c := &cobra.Command{
		Use: "remove [USER...]", Short: "Remove the ACLs that match all given flags",
		Long: "Remove the ACLs that match the given users and all given flags, and print the removed ACLs.\n\n" +
			"If the setting acl.allowEveryoneIfNoAclFound is true, " +
			"removing a resource's last ACL opens it to all users.",
		Example: "  sluice acl remove alice --topic plant.temperature\n  sluice acl remove bob --allow write\n" +
			"  sluice acl remove --all",
	}
	conn.AddFlags(c)
	s.addFlags(c, true)
	c.Flags().BoolVar(&all, "all", false, "remove all ACLs of the cluster")
	c.RunE = func(c *cobra.Command, users []string) error {
		filters, err := s.combinations(c, users)
		if err != nil {
			return err
		}
		if matchesAll := slices.Contains(filters, admin.ACL{}); matchesAll != all {
			return cli.Usagef(c, "specify users, resources or operations, or --all alone")
		}
		if !all && s.hasEmptyFilter(c, users) {
			return cli.Usagef(c, "a user or a flag's value is empty, which would match everything: "+
				"check for an unset variable or a stray comma")
		}
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			removed, err := client.RemoveACLs(ctx, filters...)
			if len(removed) == 0 {
				return err
			}
			return errors.Join(err, printACLs(c, removed))
		})
	}
	return cli.Withdraws(c)
}

// hasEmptyFilter reports whether an empty value would make the selection wider than it looks.
func (s *selection) hasEmptyFilter(c *cobra.Command, users []string) bool {
	given := func(flags ...string) bool { return slices.ContainsFunc(flags, c.Flags().Changed) }
	emptyName := slices.Contains(slices.Concat(users, s.topics, s.groups, s.transactionalIDs, s.hosts), "")
	noResource := given("topic", "group", "transactional-id") && len(s.resources()) == 0
	noOperation := given("allow", "deny") && len(s.allow)+len(s.deny) == 0
	noHost := given("from") && len(s.hosts) == 0
	return emptyName || noResource || noOperation || noHost
}
