package doctor

import (
	"cmp"
	"slices"
	"strings"

	"sluice/core/meta"
	"sluice/core/replica"
)

// Versions checks that all nodes run the same release, and that an upgrade came to its end.
func Versions(c *Cluster) Check { return c.check("versions", judgeVersions) }

func judgeVersions(o *replica.Overview) []Finding {
	by := make(map[string][]meta.NodeID)
	for _, n := range o.Nodes {
		if n.Version != "" {
			by[n.Version] = append(by[n.Version], n.ID)
		}
	}
	var parts []string
	for version, list := range by {
		parts = append(parts, version+" on "+nodesText(list))
	}
	slices.Sort(parts)
	switch {
	case len(by) > 1:
		return []Finding{warning("Finish the rolling upgrade: restart the remaining nodes with the new release, one at a "+
			"time.", "the nodes run different releases: %s", strings.Join(parts, ", "))}
	case o.Level < o.Newest:
		return []Finding{warning("Run `sluice cluster finalize` once all nodes are healthy; after that you cannot roll back.",
			"the upgrade is not finalized: the format level is %d, and %d is available", o.Level, o.Newest).
			with(command("sluice cluster finalize"))}
	}
	return fine("%s, format level %d", cmp.Or(strings.Join(parts, ", "), "unknown"), o.Level)
}
