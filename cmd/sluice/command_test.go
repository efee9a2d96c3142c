package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/admin"
	"sluice/core/audit"
	"sluice/core/devicemsg"
	"sluice/core/systopic"
)

// gatewayStub writes the records of gateways. Its topics keep the producer's timestamps, so that it can write the past.
type gatewayStub struct {
	*testing.T
	kafka *kgo.Client
	core  *process
	audit string
}

func newGatewayStub(t *testing.T) *gatewayStub {
	g := &gatewayStub{T: t, audit: filepath.Join(t.TempDir(), "audit.log")}
	g.core = startCore(t, t.TempDir(), "-c", writeFile(t, "core.yaml", "audit: {file: "+g.audit+"}\n"))
	g.fails(1, "no gateway reports presence", "presence")
	for _, topic := range []string{systopic.Presence, systopic.CommandStates, depotTopic, systopic.CommandsOf("quay")} {
		ok(t, "", "topic", "create", topic, "--partitions", "1")
	}
	g.kafka = g.client()
	now := time.Now()
	g.report(now, "depot", true, "lamp", "bus")
	g.report(now, "mill", false, "meter")
	g.report(now.Add(-time.Hour), "quay", true, "crane")
	return g
}

const depotTopic = systopic.CommandsPrefix + "depot"

func (g *gatewayStub) client(options ...kgo.Opt) *kgo.Client {
	kafka, err := kgo.NewClient(append(options, kgo.SeedBrokers(g.core.address("kafka")), testDialer())...)
	if err != nil {
		g.Fatal(err)
	}
	g.Cleanup(kafka.Close)
	return kafka
}

func (g *gatewayStub) write(topic, key string, value []byte, at time.Time) {
	g.Helper()
	r := &kgo.Record{Topic: topic, Key: []byte(key), Value: value, Timestamp: at}
	if err := g.kafka.ProduceSync(g.Context(), r).FirstErr(); err != nil {
		g.Fatal(err)
	}
}

// report writes a heartbeat, and the devices as online.
func (g *gatewayStub) report(at time.Time, gateway string, commands bool, devices ...string) {
	for _, device := range append([]string{""}, devices...) {
		p := devicemsg.Presence{Device: device, Gateway: gateway, State: devicemsg.Online, Since: at, Commands: commands}
		g.write(systopic.Presence, string(p.Key()), p.Encode(), at)
	}
}

func (g *gatewayStub) finish(gateway, id string, state devicemsg.State, response string) {
	s := devicemsg.Status{ID: id, Gateway: gateway, State: state, Final: true, Response: []byte(response)}
	g.write(systopic.CommandStates, id, s.Encode(), time.Now())
}

func (g *gatewayStub) fails(code int, want, line string) {
	g.Helper()
	if r := sluice(g.T, "", strings.Fields(line)...); r.code != code || !strings.Contains(r.err, want) {
		g.Errorf("sluice %s: exit code %d, want %d and %q: %s", line, r.code, code, want, r.err)
	}
}

func (g *gatewayStub) lists(want, flags string) {
	g.Helper()
	var got []string
	for _, c := range asJSON[[]admin.Command](g.T, strings.Fields("command list "+flags)...) {
		got = append(got, c.ID+" "+c.State)
	}
	if diff := cmp.Diff(want, strings.Join(got, ", ")); diff != "" {
		g.Errorf("command list %s: %s", flags, diff)
	}
}

func TestCommandsOfSenders(t *testing.T) { simulated(t, testCommandsOfSenders) }

func testCommandsOfSenders(t *testing.T) {
	g := newGatewayStub(t)
	for _, step := range []func(){g.presence, g.wrongCommands, g.states, g.waiting, g.api, g.audited, g.recreated} {
		step()
	}
}

func (g *gatewayStub) presence() {
	g.report(time.Now(), "mill", false, "bus")
	var got []string
	for _, p := range asJSON[[]admin.DevicePresence](g.T, "presence") {
		got = append(got, fmt.Sprint(p.Device, " ", p.State, " ", p.Gateway, p.AlsoAt))
	}
	want := []string{"bus online mill[depot]", "crane unknown quay[]", "lamp online depot[]", "meter online mill[]"}
	if diff := cmp.Diff(want, got); diff != "" {
		g.Error(diff)
	}
	out := ok(g.T, "", "presence", "--state", "unknown")
	if !has("crane", "the gateway is silent")(out) || strings.Contains(out, "lamp") {
		g.Error(out)
	}
	if listed := ok(g.T, "", "presence", "ls", "--state", "unknown"); listed != out {
		g.Errorf("presence ls prints %q, want %q", listed, out)
	}
	g.fails(1, `no gateway has reported the device "lump"`, "presence lump")
	g.fails(1, `the gateway "pier" does not report which devices are online`, "presence --gateway pier")
	g.fails(2, `invalid --state "up"`, "presence --state up")
}

func (g *gatewayStub) wrongCommands() {
	g.fails(1, `no gateway has reported the device "lump"`, "command send lump ON")
	g.fails(1, `"bus" is online at the gateways mill and depot`, "command send bus ON")
	g.fails(1, `the gateway mill of the device "meter" does not accept commands`, "command send meter ON")
	g.fails(1, `the gateway "pier" has no command topic`, "command send lamp ON --gateway pier")
	g.fails(1, "no command has the id none", "command show none")
	g.fails(2, "give the payload either as an argument or with --file", "command send lamp")
	g.fails(2, "at most 7 days", "command send lamp ON --ttl 8d")
	g.fails(2, "is in the past", "command send lamp ON --expires 2020-01-01T00:00:00Z")
	g.fails(2, "without + and #", "command send lamp ON --topic cmnd/#")
	g.lists("", "")
}

func (g *gatewayStub) states() {
	g.write(depotTopic, "lamp", []byte(`{"id":"old","payload":"ON"}`), time.Now().Add(-2*time.Hour))
	g.write(depotTopic, "lamp", []byte(`{"id":"bad","paylod":"ON"}`), time.Now().Add(-time.Minute))
	aborting := g.client(kgo.TransactionalID("sender"))
	record := &kgo.Record{Topic: depotTopic, Value: []byte(`{"id":"aborted","device":"lamp"}`)}
	if aborting.BeginTransaction() != nil || aborting.ProduceSync(g.Context(), record).FirstErr() != nil ||
		aborting.EndTransaction(g.Context(), kgo.TryAbort) != nil {
		g.Fatal("the transaction failed")
	}
	for range 2 {
		c := asJSONFrom[admin.Command](g.T, "\xff\x00", "command", "send", "lamp", "--file", "-", "--id", "binary")
		if c.Gateway != "depot" || c.State != "queued" || string(c.PayloadBase64) != "\xff\x00" {
			g.Errorf("%+v", c)
		}
		eventually(g.T, has("binary"), "command", "list") // the abort marker may follow the response
	}
	g.fails(1, "the id binary belongs to a different command", "command send lamp OFF --id binary")
	ok(g.T, "", "command", "send", "crane", `{"lift":"<up>"}`, "--id", "lift", "--topic", "crane/set")
	g.finish("depot", "lift", devicemsg.Succeeded, "") // not its gateway
	g.lists("lift queued, binary queued, bad refused, old expired", "")
	g.lists("binary queued, bad refused", "lamp --since 1h")
	g.lists("old expired", "--state expired --gateway depot")
	g.lists("lift queued", "--limit 1")
	if out := ok(g.T, "", "command", "show", "old"); !has("the gateway never collected the command")(out) {
		g.Error(out)
	}
	g.fails(1, "its state is already expired", "command cancel old")
	if out := ok(g.T, "", "command", "cancel", "lift"); !has("queued (cancellation requested)", `"<up>"`)(out) {
		g.Error(out)
	}
	g.finish("quay", "lift", devicemsg.Cancelled, "")
	ok(g.T, "", "command", "cancel", "lift", "--wait")
	g.fails(1, "the command lift ended in the state cancelled", "command show lift --wait")
}

func (g *gatewayStub) waiting() {
	g.fails(1, "ended in the state expired", "command send lamp ON --wait --ttl 200ms")
	for state, code := range map[devicemsg.State]int{devicemsg.Succeeded: 0, devicemsg.Failed: 1} {
		done, id := make(chan result), "to-be-"+string(state)
		go func() { done <- sluice(g.T, "", "command", "send", "lamp", "ON", "--wait", "--id", id) }()
		eventually(g.T, has(id), "command", "list")
		g.finish("depot", id, state, "two\nlines")
		if r := <-done; r.code != code || !has(`"two\nlines"`)(r.out) {
			g.Errorf("%+v", r)
		}
	}
}

func (g *gatewayStub) api() {
	c := newAPIClient(g.T, "http://"+g.core.address("http"))
	is := func(got, want any) {
		if g.Helper(); got != want {
			g.Errorf("got %v, want %v", got, want)
		}
	}
	sent := c.call(200, "POST", "/commands", `{"device":"lamp","id":"web","payload":{"text":"<b>"},"ttl":600}`)
	is(sent["payload"], `{"text":"<b>"}`)
	is(c.call(200, "POST", "/commands/web/cancel", "")["cancel_requested"], true)
	g.finish("depot", "web", devicemsg.Succeeded, "done")
	is(c.call(200, "GET", "/commands/web?wait=30", "")["response"], "done")
	is(c.call(200, "POST", "/commands?wait=30", `{"device":"lamp","ttl":"200ms"}`)["state"], "expired")
	is(c.call(200, "GET", "/commands?state=succeeded&device=lamp", "")["total"], 2.0)
	is(c.call(200, "GET", "/presence?state=unknown&device=crane", "")["total"], 1.0)
	large := `{"device":"lamp","ttl":"1s","payload":"%s"}`
	is(c.call(200, "POST", "/commands", fmt.Sprintf(large, strings.Repeat("x", 250_000)))["state"], "queued")
	c.call(400, "POST", "/commands", fmt.Sprintf(large, strings.Repeat("x", 270_000)))
	c.call(409, "POST", "/commands/web/cancel", "")
	c.call(404, "POST", "/commands", `{"device":"lump"}`)
	c.call(400, "POST", "/commands", `{"device":"lamp","sender":"somebody else"}`)
	c.call(400, "GET", "/commands?since=yesterday", "")
	g.write(systopic.CommandsOf("quay"), "lamp", []byte(`{"id":"web"}`), time.Now())
	c.call(409, "GET", "/commands/web", "")
	is(c.call(200, "GET", "/commands/web?gateway=quay", "")["state"], "queued")
}

// audited checks the records of a plain Kafka client.
func (g *gatewayStub) audited() {
	at := time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)
	for _, value := range []string{`{"payload":"ON","topic":"a/b","sender":"eve"}`, `{"cancel":"x"}`, `{"id":"z",`} {
		g.write(depotTopic, "pump", []byte(value), at)
	}
	want := []string{
		`command 1782907200000-* for device "pump", expires 2026-07-01T13:00:00Z, payload of 2 bytes with SHA-256 ` +
			`e8a01133b1351e5f, topic "a/b", sender "eve"`,
		"cancellation of command x", `malformed command 1782907200000-* for device "pump"`,
	}
	var got []string
	for deadline := time.Now().Add(testTimeout); !cmp.Equal(want, got); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			g.Fatal(cmp.Diff(want, got))
		}
		text, _ := os.ReadFile(g.audit)
		got = nil
		for line := range strings.Lines(string(text)) {
			var e audit.Event
			if json.Unmarshal([]byte(line), &e) == nil && e.Name == depotTopic && e.Principal == "User:ANONYMOUS" {
				got = append(got, e.Detail)
			}
		}
		got = got[max(0, len(got)-len(want)):]
	}
}

// recreated checks the logs that a bridge keeps.
func (g *gatewayStub) recreated() {
	client := admin.New(g.client(kgo.MetadataMinAge(10*time.Millisecond)), time.Minute)
	log, err := client.ReadCommands(g.Context(), admin.CommandQuery{Gateway: "quay"})
	if err != nil || len(log.Commands("", "", time.Now())) != 2 {
		g.Fatal(err, log.Commands("", "", time.Now()))
	}
	ok(g.T, "", "topic", "delete", systopic.CommandsOf("quay"))
	ok(g.T, "", "topic", "create", systopic.CommandsOf("quay"), "--partitions", "1")
	ok(g.T, strings.Repeat(`{"id":"new","device":"crane"}`+"\n", 5), "produce", systopic.CommandsOf("quay"))
	if err := log.Refresh(g.Context(), client); err != nil {
		g.Fatal(err)
	}
	if got := log.Commands("", "", time.Now()); len(got) != 1 || got[0].ID != "new" {
		g.Errorf("%+v", got)
	}
}
