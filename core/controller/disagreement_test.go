package controller

import (
	"errors"
	"strings"
	"testing"

	"sluice/core/meta"
)

func TestOnlyOtherFoundersAreBlamedOnJoin(t *testing.T) {
	founders := []meta.Server{{Node: 1}, {Node: 2}, {Node: 3}}
	for count, want := range map[int]string{
		0: "has not reached all nodes of its --join yet",
		2: "expects nodes 1, 2, but this node expects nodes 1, 2, 3: use the same --join on all nodes",
	} {
		var n neighbour
		n.Founders = founders[:count]
		if err := n.disagreement(founders); !errors.Is(err, errNotAllThere) || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("with %d founders: got %v, want %q", count, err, want)
		}
	}
}
