// Package group implements `sluice group`.
package group

import (
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

// Command returns `sluice group`.
func Command() *cobra.Command {
	remove := cli.DeleteCommand("group", "Delete consumer groups that have no members, and their committed offsets",
		(*admin.Client).DeleteGroups, kerr.GroupIDNotFound)
	return cli.Parent("group", "List, describe and delete consumer groups, show lag, and reset offsets",
		listCommand(), describeCommand(), remove, resetCommand())
}
