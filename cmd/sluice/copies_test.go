package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// gatewayOn runs a gateway on a data directory and waits until it can forward.
func gatewayOn(t *testing.T, data string, core *process, more ...string) *process {
	t.Helper()
	p := start(t, append([]string{"edge", "--data", data, "--mqtt", "127.0.0.1:0", "--websocket", "", "--http", "127.0.0.1:0", "--core", core.address("kafka")}, more...)...)
	waitUplink(t, p, func(u uplinkState) bool { return u.ProducerID >= 0 })
	return p
}

type uplinkState struct {
	ProducerID int64  `json:"producer_id"`
	Backlog    int64  `json:"backlog_records"`
	Alarm      string `json:"alarm"`
}

func waitUplink(t *testing.T, p *process, wanted func(uplinkState) bool) {
	t.Helper()
	late := time.After(testTimeout)
	for {
		var s struct {
			Uplink uplinkState `json:"uplink"`
		}
		_, body := httpGet(t, "http://"+p.address("http")+"/status")
		if err := json.Unmarshal([]byte(body), &s); err != nil {
			t.Fatal(err)
		}
		if wanted(s.Uplink) {
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-late:
			t.Fatalf("the status is still %s", body)
		}
	}
}

func publish(t *testing.T, p *process, value string) {
	t.Helper()
	resp, err := http.Post("http://"+p.address("http")+"/v1/ingest/city/north", "text/plain", strings.NewReader(value))
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != 200 {
		t.Fatalf("%s: the gateway answered %d", value, resp.StatusCode)
	}
}

func copyDir(t *testing.T, from, to string) {
	t.Helper()
	if err := os.RemoveAll(to); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}

// values are what topic mqtt holds, in order.
func values(t *testing.T) string {
	t.Helper()
	return strings.Join(strings.Fields(ok(t, "", "consume", "mqtt", "--from", "earliest", "-e")), " ")
}

// Two gateways on copies of one disk write under different producer ids: nothing of either is taken for the other's.
func TestCopiedGatewaysLoseNothing(t *testing.T) {
	core, one := startCore(t, t.TempDir()), t.TempDir()
	gatewayOn(t, one, core).stop()
	two := filepath.Join(t.TempDir(), "two")
	copyDir(t, one, two)
	first, second := gatewayOn(t, one, core), gatewayOn(t, two, core)
	publish(t, first, "first")
	waitUplink(t, first, func(u uplinkState) bool { return u.Backlog == 0 })
	publish(t, second, "second")
	waitUplink(t, second, func(u uplinkState) bool { return u.Backlog == 0 })
	if got := values(t); got != "first second" {
		t.Errorf("the core has %q", got)
	}
}

// An older copy of a gateway's directory is put back: what it acknowledges then arrives.
func TestRestoredGatewayLosesNothing(t *testing.T) {
	core, data := startCore(t, t.TempDir()), t.TempDir()
	say := func(value string) {
		p := gatewayOn(t, data, core)
		publish(t, p, value)
		waitUplink(t, p, func(u uplinkState) bool { return u.Backlog == 0 })
		p.stop()
	}
	say("first")
	backup := filepath.Join(t.TempDir(), "backup")
	copyDir(t, data, backup)
	say("second")
	copyDir(t, backup, data)
	say("third")
	if got := values(t); got != "first second third" {
		t.Errorf("the core has %q", got)
	}
}

// A route's lane brings its messages to the core, and leaves no trace in them.
func TestLaneOfARoute(t *testing.T) {
	core, data := startCore(t, t.TempDir()), t.TempDir()
	file := filepath.Join(data, "edge.yaml")
	config := "dataDir: " + data + "/gateway\nmqtt: {listen: '127.0.0.1:0', webSocket: {listen: ''}}\nhttp: {listen: '127.0.0.1:0'}\n" +
		"uplink: {core: ['" + core.address("kafka") + "'], lanes: [{name: alarms}]}\nrouting: [{filter: 'city/#', topic: mqtt, noHeaders: true, lane: alarms}]\n"
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	publish(t, start(t, "edge", "-c", file), "smoke")
	if got := ok(t, "", "consume", "mqtt", "--from", "earliest", "-n", "1", "-f", `%s,%h\n`); got != "smoke,\n" {
		t.Errorf("the core has %q", got)
	}
}

// A reading that its topic refuses is a dead letter, whole, and comes into the topic when that takes it.
func TestDeadLettersAreSentAgain(t *testing.T) {
	core, data := startCore(t, t.TempDir()), t.TempDir()
	ok(t, "", "topic", "create", "mqtt", "--config", "cleanup.policy=compact") // it takes no readings without a key
	config := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(config, []byte("routing: [{filter: '#', topic: mqtt, key: '-'}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := gatewayOn(t, data, core, "-c", config)
	picture := strings.Repeat("0123456789", 50_000)
	publish(t, p, picture)
	waitUplink(t, p, func(u uplinkState) bool { return u.Backlog == 0 })
	letters := func(command string, more ...string) string {
		return ok(t, "", append([]string{"edge", "dead-letters", command, "--data", data, "--core", core.address("kafka")}, more...)...)
	}
	if got := letters("list"); !strings.Contains(got, "\tmqtt\t\t") || !strings.Contains(got, "INVALID_RECORD") {
		t.Errorf("listed were %q", got)
	}
	ok(t, "an alert that a service refused\n", "produce", "sluice.dead-letter") // it is for no topic, and holds up no reading
	if got := letters("resend", "--topic", "other"); got != "0 resent, 0 rejected again\n" {
		t.Errorf("of another topic: %q", got)
	}
	if r := sluice(t, "", "edge", "dead-letters", "resend", "--data", data, "--core",
		core.address("kafka")); r.code != 1 || r.out != "0 resent, 1 rejected again\n" {
		t.Errorf("while the topic still refuses it: %+v", r)
	}
	ok(t, "", "topic", "alter", "mqtt", "--config", "cleanup.policy=delete")
	if got := letters("resend", "--topic", "mqtt"); got != "1 resent, 0 rejected again\n" {
		t.Errorf("resend said %q", got)
	}
	if got := letters("list"); strings.Count(got, "\n") != 1 || strings.Contains(got, "mqtt") {
		t.Errorf("left are %q", got)
	}
	if got := values(t); got != picture {
		t.Errorf("the core has %.100q", got)
	}
}
