// Package quota implements `sluice quota`.
package quota

import (
	"context"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

// Command returns `sluice quota`.
func Command() *cobra.Command {
	return cli.Parent("quota", "List, set and remove client quotas (rate limits)",
		listCommand(), setCommand(), removeCommand())
}

func addEntityFlags(c *cobra.Command) {
	for _, kind := range admin.QuotaEntityTypes {
		noun := kind
		if kind == "ip" {
			noun = "IP address"
		}
		c.Flags().String(kind, "", "select the quotas of this "+noun)
		c.Flags().Bool(kind+"-default", false,
			"select the default quotas, which apply to each "+noun+" that has no quota of its own")
	}
}

// entityOf returns the entity that the flags select.
func entityOf(c *cobra.Command, required bool) (admin.QuotaEntity, error) {
	entity := admin.QuotaEntity{}
	for _, kind := range admin.QuotaEntityTypes {
		name, isDefault := c.Flag(kind), c.Flag(kind+"-default").Value.String() == "true"
		switch {
		case name.Changed && isDefault:
			return nil, cli.Usagef(c, "--%s and --%s-default are mutually exclusive", kind, kind)
		case name.Changed && name.Value.String() == "":
			return nil, cli.Usagef(c, "--%s is empty: use --%s-default for the default quotas", kind, kind)
		case name.Changed:
			entity[kind] = new(name.Value.String())
		case isDefault:
			entity[kind] = nil
		}
	}
	if required && len(entity) == 0 {
		return nil, cli.Usagef(c, "specify --user, --client-id, both, or --ip; or a default such as --user-default")
	}
	return entity, nil
}

// apply makes a change and reports it; as JSON, with the entity's resulting quotas.
func apply(ctx context.Context, c *cobra.Command, client *admin.Client, verb string, change admin.QuotaChange) error {
	if err := client.AlterQuotas(ctx, change); err != nil {
		return err
	}
	if !cli.WantsJSON(c) {
		return cli.Printf(c, nil, "%s quotas of %s", verb, change.Entity)
	}
	quotas, err := client.ListQuotas(ctx, change.Entity, true)
	if err != nil {
		return err
	}
	return cli.PrintJSON(c, quotas)
}
