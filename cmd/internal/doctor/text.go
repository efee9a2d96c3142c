package doctor

import (
	"fmt"
	"strings"

	"sluice/core/meta"
)

// someMax is how many names stand in a finding.
const someMax = 8

// some writes a list, or its beginning.
func some(list []string) string {
	if len(list) <= someMax {
		return strings.Join(list, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(list[:someMax], ", "), len(list)-someMax)
}

func nodesText(nodes []meta.NodeID) string {
	if len(nodes) == 1 {
		return "node " + idList(nodes)
	}
	return "nodes " + idList(nodes)
}

func idList(nodes []meta.NodeID) string {
	list := make([]string, len(nodes))
	for i, n := range nodes {
		list[i] = fmt.Sprint(n)
	}
	return strings.Join(list, ",")
}
