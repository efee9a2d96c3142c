package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestRescueFindsARunningNodeWithTLS(t *testing.T) {
	r := newRevoker(t)
	r.sign("node")
	config := write(t,
		fmt.Sprintf("tls:\n  node: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[1]s/ca.pem}\n", r.dir))
	first, data := startCore(t, t.TempDir(), "-c", config), t.TempDir()
	second := start(t, "core", "-c", config, "--id", "2", "--data", data, "--join", first.address("node"),
		"--kafka", "127.0.0.1:0", "--node", "127.0.0.1:0", "--http", "127.0.0.1:0")
	second.stop()
	rescue := []string{"cluster", "rescue", "--data", data, "--lost", "1", "--begin"}
	for want, flags := range map[string][]string{
		"the address of node 1 accepts connections": nil,
		"node 1 responds at":                        {"-c", config, "--force"},
	} {
		if got := sluice(t, "", append(rescue, flags...)...); got.code != 1 || !strings.Contains(got.err, want) {
			t.Errorf("with %v: exit code %d, %q, want %q", flags, got.code, got.err, want)
		}
	}
	first.stop()
	ok(t, "", append(rescue, "-c", config)...)
}
