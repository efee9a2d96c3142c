package acl

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/hint"
)

func addCommand() *cobra.Command {
	var conn cli.Connection
	var s selection
	var closeOpen bool
	c := &cobra.Command{
		Use: "add USER... --allow OPERATION,... --topic TOPIC", Short: "Allow or deny operations on resources",
		Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: "Allow or deny operations on resources. Allowing read, write, delete or alter also allows describe.\n\n" +
			"If the setting acl.allowEveryoneIfNoAclFound is true, a resource without ACLs is open to all users.\n" +
			"Adding the first ACL to such a resource requires --close, " +
			"because users without an ACL then lose access.\n" +
			"Before you restrict a resource that is open to all users, " +
			"add ACLs for its clients, such as gateways.",
		Example: "  sluice acl add alice bob --allow read --topic plant.temperature --group analytics\n" +
			"  sluice acl add Role:gateway --allow write --topic 'plant.*'\n" +
			"  sluice acl add carol --allow all --cluster --topic '*' --group '*' --close" +
			"  # an administrator; --close confirms that users without an ACL lose access\n" +
			"  sluice acl add '*' --deny all --topic plant.secret --from 10.0.0.7",
	}
	conn.AddFlags(c)
	s.addFlags(c, false)
	c.Flags().BoolVar(&closeOpen, "close", false,
		"confirm restricting a resource that is open to all users; users without an ACL lose access to it")
	c.RunE = func(c *cobra.Command, users []string) error {
		list, err := s.newACLs(c, users)
		if err != nil {
			return err
		}
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			added, err := client.AddACLs(ctx, list, closeOpen)
			if _, ok := errors.AsType[admin.OpenResourceError](err); ok {
				return hint.With(err, "--close confirms the end of open access. First use it to add ACLs for the "+
					"resource's current users, such as gateways; then repeat the command with --close")
			}
			if len(added) == 0 {
				return err
			}
			return errors.Join(err, printACLs(c, added))
		})
	}
	return c
}

// newACLs omits combinations that do not apply, so that one command can allow read and write on a topic and a group.
func (s *selection) newACLs(c *cobra.Command, users []string) ([]admin.ACL, error) {
	if len(s.hosts) == 0 {
		s.hosts = []string{"*"}
	}
	list, err := s.combinations(c, users)
	resources := s.resources()
	switch {
	case err != nil:
		return nil, err
	case len(s.allow)+len(s.deny) == 0 || len(resources) == 0:
		return nil, cli.Usagef(c, "specify --allow or --deny, and --topic, --group, --transactional-id or --cluster")
	}
	for _, a := range list {
		if err := admin.CheckACLHost(a.Host); err != nil {
			return nil, cli.Usagef(c, "--from: %w", err)
		}
		if !slices.ContainsFunc(resources, func(r admin.ACLResource) bool { return r.Supports(a.Operation) }) {
			return nil, cli.Usagef(c, "the operation %s does not apply to any of the resources", admin.Keyword(a.Operation))
		}
	}
	return slices.DeleteFunc(list, func(a admin.ACL) bool { return !a.Resource.Supports(a.Operation) }), nil
}
