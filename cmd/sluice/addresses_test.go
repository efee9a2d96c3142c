package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"sluice/core/porttest"
)

func freePort(t *testing.T) string { return strconv.Itoa(porttest.Reserve(t)) }

// TestEveryInterface starts a second node as people type it: with ports alone.
func TestEveryInterface(t *testing.T) {
	first := startCore(t, t.TempDir())
	kafka, node := ":"+freePort(t), ":"+freePort(t)
	start(t, "core", "--data", t.TempDir(), "--id", "2", "--kafka", kafka, "--node", node, "--http", "", "--join", first.address("node"))
	eventually(t, has("topic t"), "topic", "create", "t", "-r", "2", "-p", "6", "--if-not-exists")
	ok(t, "a\nb\nc\n", "produce", "t")
	t.Setenv("SLUICE_BOOTSTRAP", "localhost"+kafka)
	if got := strings.Fields(ok(t, "", "consume", "t", "--from", "earliest", "-e")); len(got) != 3 {
		t.Errorf("the second node gives %v", got)
	}
	eventually(t, has("127.0.0.1"+kafka), "cluster", "status", "--http", first.address("http"))
}

// TestIPv6 has a node that only has such addresses.
func TestIPv6(t *testing.T) {
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("this machine has no IPv6: ", err)
	}
	l.Close()
	p := start(t, "core", "--data", t.TempDir(), "--kafka", "[::1]:0", "--node", "[::1]:0", "--http", "[::1]:0")
	_, web, _ := strings.Cut(p.line, "http://")
	_, kafka, _ := strings.Cut(p.line, "kafka ")
	kafka, _, _ = strings.Cut(kafka, ",")
	eventually(t, has(kafka), "cluster", "status", "--http", web)
	ok(t, "a\n", "produce", "t", "-b", kafka)
	if got := ok(t, "", "consume", "t", "--from", "earliest", "-e", "-b", kafka); got != "a\n" {
		t.Errorf("consumed %q", got)
	}
}

// TestInsideAndOutside has a listener whose clients are told another address, with a certificate, beside a plain one.
func TestInsideAndOutside(t *testing.T) {
	dir, port := certificates(t), freePort(t)
	file := filepath.Join(t.TempDir(), "core.yaml")
	text := fmt.Sprintf("listeners:\n  - {name: OUTSIDE, listen: \"127.0.0.1:1\", tls: {cert: %[1]s/node.pem, key: %[1]s/node.key}}\n", dir)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	inside := startCore(t, t.TempDir(), "-c", file, "--listeners", "OUTSIDE://0.0.0.0:"+port, "--advertised-listeners", "OUTSIDE://localhost:"+port)
	ok(t, "", "topic", "create", "t")
	ok(t, "a\n", "produce", "t")
	outside := []string{"-b", "127.0.0.1:" + port, "--tls-ca", dir + "/ca.pem"}
	if r := sluice(t, "", append([]string{"consume", "t", "--from", "earliest", "-e", "--timeout", "3s"}, outside...)...); r.code == 0 {
		t.Errorf("the certificate is for 127.0.0.1, and clients are told localhost: %q", r.out)
	}
	inside.stop()
	startCore(t, t.TempDir(), "-c", file, "--listeners", "OUTSIDE://0.0.0.0:"+port, "--advertised-listeners", "OUTSIDE://127.0.0.1:"+port)
	ok(t, "", "topic", "create", "t")
	ok(t, "a\n", "produce", "t")
	if got := ok(t, "", append([]string{"consume", "t", "--from", "earliest", "-e"}, outside...)...); got != "a\n" {
		t.Errorf("clients outside get %q", got)
	}
}

// TestAddressThatNobodyReaches is the commonest mistake with containers: the node answers, and sends its clients to where they find nothing.
func TestAddressThatNobodyReaches(t *testing.T) { simulated(t, testAddressThatNobodyReaches) }

func testAddressThatNobodyReaches(t *testing.T) {
	data := t.TempDir()
	node := startCore(t, data)
	ok(t, "a\n", "produce", "t") // creating the topic may take longer than the timeouts below
	node.stop()
	startCore(t, data, "--advertise", "127.0.0.1:1")
	for _, c := range []struct{ args, want string }{
		{"produce t --timeout 2s", "advertised address 127.0.0.1:1"},
		{"consume t --from earliest -e --timeout 2s", "advertised address 127.0.0.1:1"},
		{"topic create u --timeout 2s", "dial tcp 127.0.0.1:1"},
	} {
		r := sluice(t, "a\n", strings.Fields(c.args)...)
		if r.code != 1 || !strings.Contains(r.err, c.want) || !strings.Contains(r.err, "--advertise") {
			t.Errorf("%s: exit code %d, %q", c.args, r.code, r.err)
		}
	}
}

func TestListsOfAddresses(t *testing.T) {
	p := startCore(t, t.TempDir(), "--listeners", "outside://127.0.0.1:0", "--advertised-listeners", "OUTSIDE://city.example:9094")
	ok(t, "", "topic", "list", "-b", " "+p.address("kafka")+", "+p.address("kafka"))
	if r := sluice(t, "", "core", "--listeners", "A://127.0.0.1:0,a://[::1]:0", "--help"); r.code != 2 ||
		!strings.Contains(r.err, "is used twice") {
		t.Errorf("two listeners with one name: %+v", r)
	}
}
