package main

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A record that a connector rejected goes back to that connector, and never into its topic again.
func TestDeadLettersOfConnectors(t *testing.T) { simulated(t, testDeadLettersOfConnectors) }

func testDeadLettersOfConnectors(t *testing.T) {
	core := startCore(t, t.TempDir())
	var fixed atomic.Bool
	received := make(chan string, 10)
	service := serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if !fixed.Load() && strings.Contains(string(body), "odd") {
			w.WriteHeader(http.StatusUnprocessableEntity)
			return
		}
		received <- string(body)
	}))
	await := func(value string) {
		t.Helper()
		for body := ""; !strings.Contains(body, value); {
			select {
			case body = <-received:
			case <-time.After(testTimeout):
				t.Fatalf("the service did not receive %q", value)
			}
		}
	}
	ok(t, "", "topic", "create", "mqtt", "--partitions", "1")
	ok(t, "odd\nplain\n", "produce", "mqtt")
	config := write(t, fmt.Sprintf("core: [%q]\nconnectors: [{name: hook, topics: [mqtt], http: {url: %q}}]\n",
		core.address("kafka"), service.URL))
	connector := start(t, "connect", "run", config)
	await("plain")
	eventually(t, has("\thook\tmqtt/0@0\t"), "connect", "dead-letters", "list")
	connector.stop()

	gateway := []string{"--data", t.TempDir(), "--core", core.address("kafka")}
	for command, want := range map[string]string{"list": "no dead letters\n", "resend": "0 resent, 0 rejected again\n"} {
		r := sluice(t, "", append([]string{"edge", "dead-letters", command}, gateway...)...)
		if r.code != 0 || r.out != want || !strings.Contains(r.err, "see sluice connect dead-letters") {
			t.Errorf("edge dead-letters %s: %+v", command, r)
		}
	}

	if r := sluice(t, "", "connect", "dead-letters", "replay", "hok"); !strings.HasSuffix(r.err, "letters of: hook\n") {
		t.Errorf("replay with a mistyped name: %+v", r)
	}
	fixed.Store(true)
	for _, n := range []int{1, 0} {
		want := fmt.Sprintf("%d dead letters replayed to connector hook\n", n)
		if got := ok(t, "", "connect", "dead-letters", "replay", "hook"); got != want {
			t.Errorf("replay printed %q, want %q", got, want)
		}
	}
	start(t, "connect", "run", config)
	await("odd")
	if got := ok(t, "", "connect", "dead-letters", "list", "hook"); got != "no dead letters\n" {
		t.Errorf("after the replay, list printed %q", got)
	}
	if got := ok(t, "", "consume", "mqtt", "--from", "earliest", "-e"); got != "odd\nplain\n" {
		t.Errorf("the source topic has %q", got)
	}
}

// Gateways that share the dead-letter topic resend only their own letters.
func TestDeadLettersOfOtherGateways(t *testing.T) {
	core, data := startCore(t, t.TempDir()), t.TempDir()
	ok(t, "", "topic", "create", "mqtt", "--config", "cleanup.policy=compact") // rejects readings without a key
	north := write(t, "name: north\nrouting: [{filter: '#', topic: mqtt, key: '-'}]\n")
	p := gatewayOn(t, data, core, "-c", north)
	publish(t, p, "21")
	waitUplink(t, p, func(u uplinkState) bool { return u.Backlog == 0 })
	ok(t, "", "topic", "alter", "mqtt", "--config", "cleanup.policy=delete")
	south := []string{"edge", "dead-letters", "-c", write(t, "name: south\n"), "--data", t.TempDir(), "--core",
		core.address("kafka")}
	command := func(args ...string) []string { return slices.Concat(south[:2], args, south[2:]) }
	if r := sluice(t, "", command("resend")...); r.out != "0 resent, 0 rejected again\n" ||
		!strings.Contains(r.err, "1 dead letters were skipped because they are not from this gateway (south)") {
		t.Errorf("resend: %+v", r)
	}
	if got := ok(t, "", command("list")...); strings.Count(got, "\n") != 1 || !strings.HasSuffix(got, "gateway north\n") {
		t.Errorf("list printed %q", got)
	}
	if got := ok(t, "", command("resend", "--all-gateways")...); got != "1 resent, 0 rejected again\n" {
		t.Errorf("with --all-gateways, resend printed %q", got)
	}
}

func TestDeadLettersThatAreSkippedAreCounted(t *testing.T) {
	core, data := startCore(t, t.TempDir()), t.TempDir()
	p := gatewayOn(t, data, core, "-c", write(t, "routing: [{filter: '#', topic: sluice.presence}]\n"))
	publish(t, p, "21")
	waitUplink(t, p, func(u uplinkState) bool { return u.Backlog == 0 })
	ok(t, "alert\n", "produce", "sluice.dead-letter")
	for _, c := range []struct {
		topic, want string
		code        int
	}{
		{"", "1 dead letters were skipped because they are addressed to internal or system topics", 0},
		{"", "1 dead letters were skipped because they have no destination topic", 0},
		{"other", "1 dead letters were skipped because they do not match --topic", 0},
		{"sluice.presence", "cannot resend to sluice.presence", 1},
	} {
		r := sluice(t, "", "edge", "dead-letters", "resend", "--data", data, "--core", core.address("kafka"),
			"--topic", c.topic)
		if r.code != c.code || r.out != "0 resent, 0 rejected again\n" || !strings.Contains(r.err, c.want) {
			t.Errorf("got %+v, want %+v", r, c)
		}
	}
}
