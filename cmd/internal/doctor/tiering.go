package doctor

import (
	"slices"
	"time"

	"sluice/core/replica"
)

// pendingMax is far more than an upload takes. The alert SluiceTieringStuck has the same limit.
const pendingMax = time.Hour

// Tiering checks that all nodes can use the same store, and that uploads keep up.
func Tiering(c *Cluster) Check { return c.check("tiering", checkTiering) }

func checkTiering(o *replica.Overview) (out []Finding) {
	nodes := slices.DeleteFunc(slices.Clone(o.Nodes), func(n replica.NodeOverview) bool { return n.State != "live" })
	if !slices.ContainsFunc(nodes, func(n replica.NodeOverview) bool { return n.Tiering != nil }) {
		return fine("tiered storage is off")
	}
	const sameLocation = "Set the same `tiering.location` on all nodes. A directory must be shared by all of them."
	var first *replica.NodeOverview // that has reached its store
	partitions := 0
	for _, n := range nodes {
		switch t := n.Tiering; {
		case t == nil || t.Location == "":
			out = append(out, failure(sameLocation, "node %d has no store for tiered storage", n.ID))
			continue
		case t.StoreProblem != "":
			out = append(out, failure("Check the store and the node's credentials. Segments stay on disk meanwhile.",
				"node %d cannot use %s: %s", n.ID, t.Location, t.StoreProblem))
		case t.StoreID == "":
			out = append(out, warning("Run `sluice doctor` again in a minute.",
				"node %d has not reached %s yet", n.ID, t.Location))
		case first == nil:
			first = &n
		case t.StoreID != first.Tiering.StoreID:
			out = append(out, failure(sameLocation, "nodes %d (%s) and %d (%s) do not share a store",
				first.ID, first.Tiering.Location, n.ID, t.Location))
		}
		out, partitions = append(out, checkUploads(n)...), partitions+n.Tiering.Partitions
	}
	if out == nil {
		return fine("%d nodes can write, read, list and delete in %s; %d partitions are tiered",
			len(nodes), first.Tiering.Location, partitions)
	}
	return out
}

func checkUploads(n replica.NodeOverview) (out []Finding) {
	t := n.Tiering
	if t.Problem != "" && t.StoreProblem == "" {
		out = append(out, failure("See docs/operate/tiered-storage.md and the node's log.",
			"tiered storage fails on node %d, for %d partitions: %s", n.ID, t.Failing, t.Problem))
	}
	if pending := time.Duration(t.PendingSeconds) * time.Second; pending > pendingMax {
		out = append(out, warning("Check the store, the upload rate limit, and `sluice transaction list` for a "+
			"transaction that stays open.", "node %d has not uploaded a segment that is %v old", n.ID, pending))
	}
	return out
}
