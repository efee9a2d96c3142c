package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"sluice/core/admin"
)

// DeleteCommand returns the subcommand that deletes objects of a kind by name. With --if-exists it ignores notFound.
func DeleteCommand(
	kind, short string, remove func(*admin.Client, context.Context, ...string) []error, notFound error,
) *cobra.Command {
	return ConfirmedDeleteCommand(kind, short, remove, notFound, func(*cobra.Command, *Connection, []string) error {
		return nil
	})
}

// ConfirmedDeleteCommand is DeleteCommand that deletes nothing if confirm returns an error.
func ConfirmedDeleteCommand(
	kind, short string, remove func(*admin.Client, context.Context, ...string) []error, notFound error,
	confirm func(c *cobra.Command, conn *Connection, names []string) error,
) *cobra.Command {
	var conn Connection
	var ifExists bool
	c := &cobra.Command{Use: "delete " + strings.ToUpper(kind) + "...", Short: short, Args: Args(cobra.MinimumNArgs(1))}
	conn.AddFlags(c)
	c.Flags().BoolVar(&ifExists, "if-exists", false, "do not fail if the "+kind+" does not exist")
	c.RunE = func(c *cobra.Command, names []string) error {
		if err := confirm(c, &conn, names); err != nil {
			return err
		}
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			errs, items := remove(client, ctx, names...), make([]admin.DeletedItem, len(names))
			for i, err := range errs {
				items[i] = admin.DeletedItem{Name: names[i], Deleted: err == nil}
				if ifExists && errors.Is(err, notFound) {
					errs[i] = nil
				} else if err != nil {
					items[i].Error = err.Error()
				}
			}
			return errors.Join(append(errs, Print(c, items, func(out *Table) {
				for _, item := range items {
					if item.Deleted {
						out.Linef("deleted %s %s", kind, item.Name)
					}
				}
			}))...)
		})
	}
	return c
}
