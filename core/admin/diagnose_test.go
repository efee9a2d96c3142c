package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestDiagnoseLeader(t *testing.T) {
	nodes := kadm.BrokerDetails{{NodeID: 0, Host: "a", Port: 1}, {NodeID: 1, Host: "b", Port: 1},
		{NodeID: 2, Host: "c", Port: 1}, {NodeID: 3, Host: "c", Port: 1}}
	for leader, want := range []struct{ text, hint string }{
		{"does not respond at its advertised address a:1", "--advertise"}, {"responds but does not serve", "/healthz"},
		{"the same address as node 3 (c:1)", "--advertise"},
	} {
		got := DiagnosePartition(nodes, map[int32]bool{1: true, 2: true}, kadm.PartitionDetail{Leader: int32(leader)}, nil)
		if !strings.Contains(got.Error(), want.text) || !strings.Contains(got.Hint(), want.hint) {
			t.Errorf("node %d: %v (%s), want %v", leader, got, got.Hint(), want)
		}
	}
}
