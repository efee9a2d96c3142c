package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestTroubleOfALeader(t *testing.T) {
	nodes := kadm.BrokerDetails{{NodeID: 0, Host: "a", Port: 1}, {NodeID: 1, Host: "b", Port: 1}, {NodeID: 2, Host: "c", Port: 1}, {NodeID: 3, Host: "c", Port: 1}}
	for leader, want := range []struct{ text, hint string }{
		{"does not answer at a:1", "--advertise"}, {"answers and does not serve it", "/healthz"}, {"the same address as node 3, c:1", "--advertise"},
	} {
		got := troubleOf(nodes, map[int32]bool{1: true, 2: true}, kadm.PartitionDetail{Leader: int32(leader)}, nil)
		if !strings.Contains(got.Error(), want.text) || !strings.Contains(got.Hint(), want.hint) {
			t.Errorf("node %d: %v (%s), want %v", leader, got, got.Hint(), want)
		}
	}
}

// The two partitions are in two shards of one node, and one of them cannot be opened.
func TestPartitionBesideAStoppedReplica(t *testing.T) {
	dir := t.TempDir()
	p := startCore(t, dir)
	ok(t, "", "topic", "create", "t", "-p", "2")
	ok(t, "a\n", "produce", "t", "-p", "0")
	ok(t, "b\n", "produce", "t", "-p", "1")
	p.stop()
	mark, err := os.ReadFile(filepath.Join(dir, "t-0", "partition.metadata"))
	if err != nil {
		t.Fatal(err)
	}
	_, shard, _ := strings.Cut(string(mark), "shard: ")
	file := filepath.Join(dir, "shards", strings.TrimSpace(shard), "log")
	if err := os.RemoveAll(file); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(file, file); err != nil { // unreadable for root, too
		t.Fatal(err)
	}
	startCore(t, dir)
	eventually(t, func(out string) bool {
		return strings.Contains(out, "partition 0: ") && !strings.Contains(out, "partition 1: ")
	}, "topic", "describe", "t")
	if r := sluice(t, "", "consume", "t", "--from", "earliest", "-e", "--timeout", "5s"); r.code != 1 || r.out != "b\n" || !strings.Contains(r.err, "partition 0: its leader, node 1, answers") {
		t.Errorf("%+v", r)
	}
}
