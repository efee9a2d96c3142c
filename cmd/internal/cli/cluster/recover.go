package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func recoverCommand() *cobra.Command {
	var client cli.HTTPClient
	var loseData, loseCopy bool
	c := &cobra.Command{
		Use: "recover SHARD --lose-data", Short: "Recreate a shard that has lost all replicas (loses data)",
		Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Recreate a shard (a Raft group of partitions) that `sluice cluster status` shows as lost.\n" +
			"A shard is lost when none of its replicas exists any more.\n" +
			"A replica ceases to exist when its node restarts with an empty data directory " +
			"or is removed with --force.\n" +
			"The command also recreates a shard whose only replica is corrupt, and deletes that replica.\n\n" +
			"The recreated partitions are available again, but empty. " +
			"Consumer groups and share groups continue at the first new record.\n" +
			"The uploaded records of tiered topics stay in the store, and `sluice doctor` shows how to restore them.",
	}
	client.AddFlags(c)
	c.Flags().BoolVar(&loseData, "lose-data", false,
		"confirm that you accept the loss of all records in the recreated partitions (required)")
	c.Flags().BoolVar(&loseCopy, "lose-copy", false,
		"recreate the shard even if a node still has a copy of its data from an unfinished replica move; "+
			"that copy is discarded")
	c.RunE = func(c *cobra.Command, list []string) error {
		shard, err := strconv.ParseUint(list[0], 10, 32)
		switch {
		case err != nil:
			return cli.Usagef(c, "invalid shard id %q: use a number from `sluice cluster status`", list[0])
		case !loseData:
			return cli.Usage(c, errors.New("--lose-data is required, because the partitions will be empty after the "+
				"shard is recreated"))
		}
		body := admin.RecoverBody{Shard: uint32(shard), LoseCopy: loseCopy}
		if err := client.Call(c, http.MethodPost, "/cluster/recover", body, nil); err != nil {
			return fmt.Errorf("recover shard %d: %w", shard, err)
		}
		return cli.Printf(c, map[string]uint64{"shard": shard}, "shard %d: recreated, empty", shard)
	}
	return c
}
