package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/hint"
	"sluice/core/meta"
	"sluice/core/replica"
)

func moveCommand() *cobra.Command {
	var client cli.HTTPClient
	var to []int32
	var wait bool
	c := &cobra.Command{
		Use:   "move SHARD --to NODE,NODE,...",
		Short: "Move the replicas of a shard (a Raft group of partitions) to other nodes",
		Args:  cli.Args(cobra.ExactArgs(1)),
		Example: "  sluice cluster move 3 --to 4,1,2  # move shard 3 to nodes 4, 1 and 2, " +
			"with node 4 as preferred leader",
	}
	client.AddFlags(c)
	c.Flags().Int32SliceVar(&to, "to", nil,
		"ids of the nodes that will hold the replicas; the first node becomes the preferred leader")
	c.Flags().BoolVar(&wait, "wait", true, "wait for completion")
	c.RunE = func(c *cobra.Command, list []string) error {
		shard, err := strconv.ParseUint(list[0], 10, 32)
		switch {
		case err != nil:
			return cli.Usagef(c, "invalid shard id %q: use a number from `sluice cluster status`", list[0])
		case len(to) == 0:
			return cli.Usage(c, errors.New("--to is required"))
		}
		body := admin.MoveBody{Shard: uint32(shard), To: to}
		if err := client.Call(c, http.MethodPost, "/cluster/move", body, nil); err != nil {
			return fmt.Errorf("move shard %d: %w", shard, err)
		}
		if wait {
			if err := awaitMove(c, &client, meta.ShardID(shard), to); err != nil {
				return err
			}
		}
		state := "moving to"
		if wait {
			state = "replicas on"
		}
		result := map[string]any{"shard": shard, "replicas": to, "moved": wait}
		return cli.Printf(c, result, "shard %d: %s %s", shard, state, admin.JoinInts(to))
	}
	return c
}

// awaitMove fails if the move ends on other nodes than requested.
func awaitMove(c *cobra.Command, client *cli.HTTPClient, id meta.ShardID, to []int32) error {
	var diverted string
	err := poll(c, client, func(o *replica.Overview) (string, bool) {
		text, done := moveText(o, id, to)
		if done {
			diverted, text = text, ""
		}
		return text, done
	})
	if err != nil || diverted == "" {
		return err
	}
	return hint.With(errors.New(diverted),
		"the cluster changes a move whose target is down or reaches its disk reserve; check `sluice cluster status`")
}

// moveText describes the progress of a shard's move.
func moveText(o *replica.Overview, id meta.ShardID, to []int32) (text string, done bool) {
	at := slices.IndexFunc(o.Shards, func(s replica.ShardOverview) bool { return s.ID == id })
	if at < 0 {
		return "", true
	}
	s := &o.Shards[at]
	switch {
	case !slices.Equal(s.Replicas, admin.NodeIDs(to)):
		return fmt.Sprintf("shard %d: another reassignment changed the target nodes to %s",
			id, joinNodes(s.Replicas)), true
	case len(s.Adding) == 0 && len(s.Removing) == 0 && s.Leader != meta.NoNode:
		return "", true
	}
	return fmt.Sprintf("shard %d: leader %s, in-sync replicas %s, replica moves: %s",
		id, leaderText(s), joinNodes(s.InSync), movesText(s)) +
		waitsText(o, func(x *replica.ShardOverview) bool { return x.ID == id }), false
}
