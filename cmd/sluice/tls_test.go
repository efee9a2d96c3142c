package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice/cmd/internal/authority"
)

// certificates writes ca.pem, node.pem and node.key for names, or for 127.0.0.1 where there are none, and returns their directory.
func certificates(t *testing.T, names ...string) string {
	t.Helper()
	dir := t.TempDir()
	if len(names) == 0 {
		names = []string{"127.0.0.1"}
	}
	ca, err := authority.New("authority")
	if err != nil {
		t.Fatal(err)
	}
	own, err := ca.Pair()
	if err != nil {
		t.Fatal(err)
	}
	node, err := ca.Sign("node", time.Hour, names...)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{"ca.pem": own.Cert, "node.pem": node.Cert, "node.key": node.Key} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// Two nodes that prove themselves to each other, and clients that prove themselves to them.
func TestTLSEverywhere(t *testing.T) {
	dir := certificates(t)
	file := filepath.Join(t.TempDir(), "core.yaml")
	text := fmt.Sprintf("tls:\n  kafka: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[1]s/ca.pem}\n  node: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[1]s/ca.pem}\n", dir)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	first := startCore(t, t.TempDir(), "-c", file)
	startCore(t, t.TempDir(), "-c", file, "--id", "2", "--join", first.address("node"))
	flags := []string{"--tls-ca", dir + "/ca.pem", "--tls-cert", dir + "/node.pem", "--tls-key", dir + "/node.key"}
	eventually(t, has("topic t"), append([]string{"topic", "create", "t", "-r", "2", "-p", "1", "--if-not-exists"}, flags...)...)
	ok(t, "secret\n", append([]string{"produce", "t"}, flags...)...)
	if got := ok(t, "", append([]string{"consume", "t", "--from", "earliest", "-e"}, flags...)...); got != "secret\n" {
		t.Errorf("the topic holds %q", got)
	}
	if r := sluice(t, "", "topic", "list", "--timeout", "3s"); r.code != 1 {
		t.Errorf("a client without TLS: %d %q", r.code, r.err)
	}
	if r := sluice(t, "", "topic", "list", "--timeout", "3s", "--tls-ca", dir+"/ca.pem"); r.code != 1 {
		t.Errorf("a client without a certificate: %d %q", r.code, r.err)
	}
	if r := sluice(t, "", "topic", "list", "--tls-cert", dir+"/node.pem"); r.code != 2 ||
		!strings.Contains(r.err, "must be given together") {
		t.Errorf("a certificate without its key: %d %q", r.code, r.err)
	}
}

// TestCertificatesWithNamesAlone has nodes that are registered with IP addresses, which their certificates do not have.
func TestCertificatesWithNamesAlone(t *testing.T) {
	dir := certificates(t, "localhost")
	file := filepath.Join(t.TempDir(), "core.yaml")
	text := fmt.Sprintf("tls:\n  node: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[1]s/ca.pem}\n", dir)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var first *process
	join := "localhost:" + freePort(t)
	for id := range 3 {
		name := join
		flags := []string{"-c", file, "--id", fmt.Sprint(id + 1)}
		if id > 0 {
			name = "localhost:" + freePort(t)
			flags = append(flags, "--join", join)
		}
		_, port, _ := net.SplitHostPort(name)
		p := startCore(t, t.TempDir(), append(flags, "--node", "127.0.0.1:"+port, "--advertise-node", name)...)
		if first == nil {
			first = p
		}
	}
	t.Setenv("SLUICE_BOOTSTRAP", first.address("kafka"))
	eventually(t, has("topic t"), "topic", "create", "t", "-r", "3", "-p", "3", "--if-not-exists")
	ok(t, "a\nb\n", "produce", "t")
	eventually(t, has("1,2,3"), "topic", "describe", "t")
}

// TestNodesMoveToTLS restarts two nodes one by one, first with certificates beside nodes that have none, then with certificates alone. The cluster serves all the time.
func TestNodesMoveToTLS(t *testing.T) { simulated(t, testNodesMoveToTLS) }

func testNodesMoveToTLS(t *testing.T) {
	dir := certificates(t)
	text := fmt.Sprintf("{node: {cert: %[1]s/node.pem, key: %[1]s/node.key, ca: %[1]s/ca.pem}", dir)
	plain, either, strict := write(t, "{}"), write(t, "tls: "+text+", nodeOptional: true}"), write(t, "tls: "+text+"}")
	addresses, data, nodes := []string{"127.0.0.1:" + freePort(t), "127.0.0.1:" + freePort(t)}, []string{t.TempDir(), t.TempDir()}, make([]*process, 2)
	run := func(i int, config string) {
		t.Helper()
		if nodes[i] != nil {
			nodes[i].stop()
		}
		nodes[i] = startCore(t, data[i], "-c", config, "--id", fmt.Sprint(i+1), "--node", addresses[i], "--join", addresses[0])
	}
	run(0, plain)
	run(1, plain)
	eventually(t, has("topic t"), "topic", "create", "t", "-r", "2", "-p", "1", "--if-not-exists")
	nodes[1].stop()
	insistsTooEarly(t, "-c", strict, "--data", data[1], "--id", "2", "--node", addresses[1], "--join", addresses[0])
	nodes[1] = nil
	run(1, plain)
	for _, config := range []string{either, strict} {
		for i := range nodes {
			run(i, config)
			ok(t, "x\n", "produce", "t", "--timeout", "1m")
		}
	}
	if got := ok(t, "", "consume", "t", "--from", "earliest", "-e"); got != "x\nx\nx\nx\n" {
		t.Errorf("the topic holds %q", got)
	}
}

// insistsTooEarly starts a node that speaks TLS alone beside one without, and waits until it says what to do.
func insistsTooEarly(t *testing.T, args ...string) {
	t.Helper()
	door := "127.0.0.1:" + freePort(t)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan int, 1)
	args = append([]string{"core", "--kafka", "127.0.0.1:0", "--http", door}, args...)
	log := logOf(t, args)
	go func() { done <- run(ctx, args, streams{strings.NewReader(""), io.Discard, log}) }()
	defer func() { cancel(); <-done }()
	said := ""
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		resp, err := http.Get("http://" + door + "/readyz")
		if err != nil {
			continue
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if said = string(body); strings.Contains(said, "set tls.nodeOptional") {
			return
		}
	}
	t.Errorf("a node that insists on TLS too early says %s", said)
}
