// Package topic implements `sluice topic`.
package topic

import (
	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
)

// Command returns `sluice topic`.
func Command() *cobra.Command {
	return cli.Parent("topic", "Create, list, describe, alter, move and delete topics",
		createCommand(), listCommand(), describeCommand(), alterCommand(), moveCommand(), deleteCommand())
}

// twoReplicasNote warns that the second of two replicas is not a spare.
const twoReplicasNote = "note: 2 replicas need both nodes: while one is offline, the partitions are unavailable. " +
	"Use 3 replicas to tolerate the failure of one node."
