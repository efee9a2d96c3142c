package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/hint"
	"sluice/core/meta"
	"sluice/core/replica"
	"sluice/core/wait"
)

// Command returns `sluice cluster`.
func Command() *cobra.Command {
	return cli.Parent("cluster", "Show cluster status, decommission nodes, balance replicas, and finalize upgrades",
		statusCommand(), drainCommand(), undrainCommand(), removeCommand(), moveCommand(), balanceCommand(),
		recoverCommand(), rescueCommand(), finalizeCommand(), verifyCommand())
}

// Overview returns the view of the first node that has finished starting, or else of the one that knows the most nodes.
// A replacement that cannot join responds too, but knows nothing. The client's later calls go to the chosen node first.
func Overview(c *cobra.Command, client *cli.HTTPClient) (*replica.Overview, error) {
	best := new(replica.Overview)
	chosen, err := client.CallFrom(c, 0, http.MethodGet, "/cluster", nil, best)
	if err != nil {
		return nil, err
	}
	for i := chosen; best.Starting != "" && i+1 < len(client.Addrs); {
		var o replica.Overview
		if i, err = client.CallFrom(c, i+1, http.MethodGet, "/cluster", nil, &o); err != nil {
			break
		}
		if o.Starting == "" || len(o.Nodes) > len(best.Nodes) {
			best, chosen = &o, i
		}
	}
	client.Addrs = slices.Concat(client.Addrs[chosen:], client.Addrs[:chosen])
	return best, nil
}

// overview fails if all nodes that respond are still starting. It then also returns what one of them knows.
func overview(c *cobra.Command, client *cli.HTTPClient) (*replica.Overview, error) {
	o, err := Overview(c, client)
	if err != nil {
		return nil, fmt.Errorf("get the cluster status: %w", err)
	}
	if o.Starting != "" {
		return o, hint.With(fmt.Errorf("the node is still starting: %s", o.Starting),
			"start the missing nodes, or select a running node with --http; `sluice doctor` shows further remedies")
	}
	return o, nil
}

// nodeArg reads a node's id.
func nodeArg(c *cobra.Command, text string) (int32, error) {
	id, err := strconv.ParseInt(text, 10, 32)
	if err != nil || id < 0 {
		return 0, cli.Usagef(c, "invalid node id %q: use a number from `sluice cluster status`", text)
	}
	return int32(id), nil
}

func findNode(o *replica.Overview, id int32) *replica.NodeOverview {
	at := slices.IndexFunc(o.Nodes, func(n replica.NodeOverview) bool { return n.ID == meta.NodeID(id) })
	if at < 0 {
		return nil
	}
	return &o.Nodes[at]
}

// poll prints progress until line reports completion. It tolerates a few failed requests, as during a failover.
func poll(c *cobra.Command, client *cli.HTTPClient, line func(*replica.Overview) (text string, done bool)) error {
	last := ""
	for failures := 0; ; {
		o, err := overview(c, client)
		if err != nil {
			if failures++; failures > 10 {
				return err
			}
		} else {
			failures = 0
			text, done := line(o)
			if text != last && text != "" {
				fmt.Fprintln(c.ErrOrStderr(), text)
				last = text
			}
			if done {
				return nil
			}
		}
		if !wait.Sleep(c.Context(), cli.PollInterval) {
			return hint.With(errors.New("interrupted: the operation continues in the cluster"),
				"follow its progress with `sluice cluster status`")
		}
	}
}

func isMoving(s *replica.ShardOverview) bool { return len(s.Adding) > 0 || len(s.Removing) > 0 }

// waitsText returns a line, with a leading newline, for each selected shard whose members cannot change now.
func waitsText(o *replica.Overview, selected func(*replica.ShardOverview) bool) (text string) {
	for _, s := range o.Shards {
		if !selected(&s) || s.Lost {
			continue
		}
		down := func(nodes []meta.NodeID) []meta.NodeID {
			return slices.DeleteFunc(slices.Clone(nodes), func(id meta.NodeID) bool {
				n := findNode(o, int32(id))
				return n == nil || n.State == "live"
			})
		}
		if s.Leader == meta.NoNode {
			text += fmt.Sprintf("\nshard %d waits for a leader; if this lasts, run `sluice doctor`", s.ID)
		} else if nodes := down(s.Adding); len(nodes) > 0 {
			text += fmt.Sprintf("\nshard %d waits for node %s, which is down", s.ID, joinNodes(nodes))
		}
	}
	return text
}

// moving counts the shards whose members change, and the bytes that remain to be copied.
func moving(o *replica.Overview) (shards int, bytes, perSecond int64) {
	for _, s := range o.Shards {
		if isMoving(&s) {
			shards++
		}
		for _, x := range s.Copies {
			bytes += x.BytesLeft
			perSecond += x.BytesPerSecond
		}
	}
	return shards, bytes, perSecond
}

func movingText(o *replica.Overview) string {
	shards, bytes, rate := moving(o)
	text := fmt.Sprintf("%d shards moving", shards)
	if bytes > 0 {
		text += fmt.Sprintf(", %s left at %s/s", byteText(bytes), byteText(rate))
	}
	return text
}

// byteText formats a size in binary units.
func byteText(n int64) string {
	const unit = 1024
	if n < unit {
		return fmt.Sprintf("%d B", n)
	}
	value, units := float64(n), "KMGTPE"
	i := -1
	for value >= unit && i < len(units)-1 {
		value /= unit
		i++
	}
	return fmt.Sprintf("%.1f %ciB", value, units[i])
}
