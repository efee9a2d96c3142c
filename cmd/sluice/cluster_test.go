package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"sluice/cmd/internal/cli/cluster"
	"sluice/core/meta"
	"sluice/core/replica"
)

func TestClusterCommands(t *testing.T) {
	p := startCore(t, t.TempDir())
	t.Setenv("SLUICE_HTTP", "127.0.0.1:1,"+strings.TrimPrefix(p.address("http"), "http://")) // the first answers nobody
	ok(t, "", "topic", "create", "a", "-p", "2")
	eventually(t, func(out string) bool {
		var o replica.Overview
		if err := json.Unmarshal([]byte(out), &o); err != nil {
			t.Fatal(err)
		}
		return len(o.Nodes) == 1 && o.Nodes[0].State == "live" && o.Nodes[0].Metadata == "leader" && o.Nodes[0].Replicas > 0 && o.Nodes[0].DiskFreeBytes != nil && o.Nodes[0].DiskReserveBytes > 0 && len(o.Shards) > 0
	}, "cluster", "status", "-o", "json")
	if text := ok(t, "", "cluster", "status"); !strings.Contains(text, "METADATA") || !strings.Contains(text, "PARTITIONS") {
		t.Errorf("status printed %q", text)
	}
	if got := ok(t, "", "cluster", "drain", "1", "--wait=false"); got != "node 1: draining\n" {
		t.Errorf("drain printed %q", got)
	}
	eventually(t, has("live, draining", "node 1 cannot be drained"), "cluster", "status") // nobody takes what it has
	if got := asJSON[cluster.ChangedNode](t, "cluster", "undrain", "1"); got.Node != 1 || got.State != "in use" {
		t.Errorf("undrain printed %+v", got)
	}
	eventually(t, func(out string) bool { return out == "balanced\n" }, "cluster", "balance")
	// a new cluster is
	if got := ok(t, "", "cluster", "finalize"); got !=
		fmt.Sprintf("upgrade finalized: the cluster now writes data format level %d\n", meta.LevelNewest) {
		t.Errorf("finalize printed %q", got)
	}
	eventually(t, func(out string) bool { return out == "shard 1: replicas on 1\n" }, "cluster", "move", "1", "--to", "1")
	for _, c := range []struct{ args, want string }{
		{"remove 1", "is the last one"},
		{"remove 9", "Node 9 is not registered"},
		{"drain 9", "Node 9 is not registered"},
		{"move 1 --to 1,2", "Shard 1 has 1 replicas"},
		{"move 1 --to 9", "Node 9 is not registered"},
		{"move 99 --to 1", "Shard 99 does not exist"},
		{"recover 1 --lose-data", "Shard 1 still has its data"},
		{"status --http 127.0.0.1:1", "hint: check that a node is running"},
	} {
		if r := sluice(t, "", append([]string{"cluster"}, strings.Fields(c.args)...)...); r.code != 1 || !strings.Contains(r.err, c.want) {
			t.Errorf("%s: %d %q, want %q", c.args, r.code, r.err, c.want)
		}
	}
	for _, c := range []struct{ args, want string }{
		{"", "a command is required"},
		{"drain one", `invalid node id "one"`},
		{"move x --to 1", `invalid shard id "x"`},
		{"move 1", "--to is required"},
		{"remove 1 --lose-data", "requires --force"},
		{"recover 1", "--lose-data is required"},
		{"status --http nowhere", `"nowhere": must be host:port`},
	} {
		if r := sluice(t, "", append([]string{"cluster"}, strings.Fields(c.args)...)...); r.code != 2 || !strings.Contains(r.err, c.want) {
			t.Errorf("%s: %d %q, want %q", c.args, r.code, r.err, c.want)
		}
	}
}
