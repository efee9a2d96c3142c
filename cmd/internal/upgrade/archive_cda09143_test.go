//go:build upgrade

package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pahov3 "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// Addresses of the additional parts of cda09143.tar.gz.
const (
	archiveLogin    = "127.0.0.1:29094"
	archiveRegistry = "127.0.0.1:29181"
	unsentMQTT      = "127.0.0.1:29884"
)

// The product limits how long it keeps some contents of cda09143.tar.gz.
var (
	commandsExpire  = time.Date(2027, time.January, 4, 9, 0, 0, 0, time.UTC)
	presenceExpires = time.Date(2027, time.March, 28, 0, 0, 0, 0, time.UTC)
)

func (a archive) checkCda09143() {
	a.checkRecordsAndGroups(archiveKafka)
	a.checkSchemas("admin:admin-password@" + archiveRegistry)
	a.checkTypedTopics(archiveKafka, 188)
	a.checkProfiles()
	a.checkCommands()
	a.checkPresence()
	a.checkGateway()
	a.checkUnsentGateway()
	a.checkBridge()
	a.checkConnectors()
	a.checkCoreBackups()
	a.checkGatewayBackup()
}

func (a archive) sluice(into any, args ...string) {
	a.t.Helper()
	runJSON(a.t, into, current(a.t).program("sluice"), args...)
}

// latest returns the last value of each key that is not deleted.
func latest(t *testing.T, kafka, topic string) map[string]string {
	t.Helper()
	last := map[string]string{}
	for _, r := range readAll(t, kafka, topic) {
		if last[string(r.Key)] = string(r.Value); r.Value == nil {
			delete(last, string(r.Key))
		}
	}
	return last
}

// checkRecordsAndGroups checks what the archive's core node and both of its backups hold.
func (a archive) checkRecordsAndGroups(kafka string) {
	t := a.t
	same(t, "plain", values(t, kafka, "plain"), series("p%d", 900))
	states := map[string]string{}
	for i, value := range series("v2-%d", 9) {
		states[fmt.Sprint("k", i+1)] = value
	}
	equal(t, "states", latest(t, kafka, "states"), states)
	orders := append(series("c%d", 20), series("d%d", 5)...)
	equal(t, "committed orders", values(t, kafka, "orders", readCommitted), orders)
	a.checkOffsets(kafka, "classic", "plain", 100, 101, 102)
	a.checkOffsets(kafka, "modern", "plain", 200, 201, 202)
	committed := readAll(t, kafka, "orders", readCommitted)
	a.checkOffsets(kafka, "billing", "orders", committed[slices.Index(orders, "d1")].Offset)

	type acl struct{ Principal, Permission, Operation, Resource string }
	var acls []acl
	a.sluice(&acls, "acl", "list", "-b", kafka)
	equal(t, "ACLs", acls, []acl{{"User:alice", "deny", "all", "orders"}, {"User:alice", "allow", "read", "plain"}})
}

func (a archive) checkSchemas(registry string) {
	for path, want := range map[string]string{
		"/schemas/ids/1":                       `\"name\":\"Place\"`,
		"/schemas/ids/2":                       `"subject":"place","version":1`,
		"/subjects/climate-value/versions/2":   `"id":3`,
		"/schemas/ids/3":                       `\"name\":\"door\"`,
		"/schemas/ids/4":                       `message Money`,
		"/schemas/ids/5":                       `"subject":"money.proto","version":1`,
		"/schemas/ids/6":                       `\"maximum\":100`,
		"/schemas/ids/7":                       `"subject":"percent","version":1`,
		"/schemas/ids/8/versions?deleted=true": `"subject":"gone"`,
		"/schemas/ids/9":                       `"error_code":40403`,
		"/schemas/ids/10/versions":             `"subject":"sluice.readings-value"`,
		"/config/climate-value":                `"FULL_TRANSITIVE"`,
		"/mode/percent":                        `"READONLY"`,
		"/subjects": `["bills-value","climate-value","money.proto","percent","place","sluice.readings-value",` +
			`"tanks-value"]`,
	} {
		if body, err := get(registry, path); !strings.Contains(string(body), want) {
			a.t.Errorf("%s: got %s, %v; want %s in it", path, body, err, want)
		}
	}
}

func (a archive) checkTypedTopics(kafka string, readings int) {
	for topic, want := range map[string]int{"climate": 2, "bills": 1, "tanks": 1, "sluice.readings": readings} {
		equal(a.t, "records of "+topic, len(readAll(a.t, kafka, topic, readCommitted)), want)
	}
	c, ctx := a.client(kafka, kgo.DefaultProduceTopic("climate"))
	if err := c.ProduceSync(ctx, kgo.StringRecord("no schema")).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
		a.t.Errorf("a record without a schema in climate: %v, want INVALID_RECORD", err)
	}
}

func (a archive) checkProfiles() {
	t := a.t
	a.checkSetting(kmsg.ConfigResourceTypeTopic, "plain", "max.message.bytes", "500000")
	all := slices.Concat(series("c%d", 20), series("a%d", 10), series("d%d", 5))
	same(t, "all orders", values(t, archiveKafka, "orders"), all)

	consume := func(args ...string) []string {
		program := []string{"-C", a.dir, "SLUICE_PROFILES=profiles.yaml", current(t).program("sluice"), "consume"}
		return strings.Fields(run(t, "env", slices.Concat(program, args, []string{"--from", "earliest", "-e"})...))
	}
	same(t, "plain for alice", consume("plain", "--profile", "alice"), series("p%d", 900))
	equal(t, "orders for the current profile", slices.Contains(consume("orders"), "d5"), true)
	c, ctx := a.client(archiveLogin, kgo.SASL(scram.Auth{User: "alice", Pass: "alice-password"}.AsSha256Mechanism()))
	if _, err := kadm.NewClient(c).ListTopics(ctx, "orders"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("alice describes the topic orders: %v, want TOPIC_AUTHORIZATION_FAILED", err)
	}
}

// checkCommands expects "waiting" to become unknown, because an unpacked gateway counts as a copy.
func (a archive) checkCommands() {
	want := map[string]string{
		"good": "succeeded", "bad": "failed", "told": "delivered", "late": "expired", "dropped": "cancelled",
		"waiting": "unknown", "unfetched": "at-gateway",
	}
	wait(a.t, "the states of the commands", func() error {
		var commands []struct{ ID, State string }
		a.sluice(&commands, "command", "list", "--since", "876000h", "-b", archiveKafka)
		got := map[string]string{}
		for _, c := range commands {
			got[c.ID] = c.State
			if (c.ID == "waiting" || c.ID == "unfetched") && time.Now().After(commandsExpire) {
				want[c.ID] = c.State
			}
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

// checkPresence expects lamp-3 to go offline, which requires that the gateway remembers that it was online.
func (a archive) checkPresence() {
	wait(a.t, "the lamps are offline", func() error {
		states := latest(a.t, archiveKafka, "sluice.presence")
		for _, key := range []string{"archive/lamp-1", "archive/lamp-3"} {
			state, listed := states[key]
			if dropped := !listed && time.Now().After(presenceExpires); !dropped &&
				!strings.Contains(state, `"state":"offline"`) {
				return fmt.Errorf("%s is %q", key, state)
			}
		}
		return nil
	})
}

func (a archive) checkGateway() {
	t := a.t
	want := slices.Concat(series(`{"n":%d}`, 100), series("kept %d", 5), series("queued %d", 15))
	same(t, "mqtt", values(t, archiveKafka, "mqtt"), want)
	same(t, "retained messages", a.receive(archiveMQTT, "reader", "info/#", 5), series("kept %d", 5))
	for _, session := range []string{"keeper-1", "keeper-2"} {
		equal(t, "messages for "+session, a.receive(archiveMQTT, session, "", 15), series("queued %d", 15))
	}
	for topic, want := range map[string]int{"pumps/pump-7/a": http.StatusOK, "pumps/pump-8/a": http.StatusForbidden} {
		url := "http://pump-7:pump-7-password@" + archiveEdge + "/v1/ingest/" + topic
		resp, err := web.Post(url, "text/plain", strings.NewReader("1"))
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		equal(t, "status of "+url, resp.StatusCode, want)
	}
	a.checkAliases(archiveMQTT, "plc-1", "sparkplug")

	type window struct {
		Time                 time.Time
		Count, Min, Max, Sum float64
	}
	var got window
	wait(t, "the open window is closed", func() error {
		return json.Unmarshal([]byte(latest(t, archiveKafka, "meters")["meters/7"]), &got)
	})
	equal(t, "window", got, window{time.Date(2026, time.December, 28, 8, 0, 0, 0, time.UTC), 3, 20, 23, 64.5})
}

// receive resumes a session, subscribes to a filter unless it is empty, and returns the first n messages.
func (a archive) receive(gateway, session, filter string, n int) (list []string) {
	a.t.Helper()
	got := make(chan string, 100)
	o := pahov3.NewClientOptions().AddBroker("tcp://" + gateway).SetClientID(session).SetCleanSession(false)
	o.SetDefaultPublishHandler(func(_ pahov3.Client, m pahov3.Message) { got <- string(m.Payload()) })
	c := pahov3.NewClient(o)
	done(a.t, c.Connect())
	defer c.Disconnect(100)
	if filter != "" {
		done(a.t, c.Subscribe(filter, 1, nil))
	}
	for len(list) < n {
		select {
		case m := <-got:
			list = append(list, m)
		case <-time.After(patience):
			a.t.Fatalf("%s got only %q", session, list)
		}
	}
	return list
}

// checkAliases publishes Sparkplug data with aliases that only the stored birth certificate explains.
func (a archive) checkAliases(gateway, node, topic string) {
	t := a.t
	c := pahov3.NewClient(pahov3.NewClientOptions().AddBroker("tcp://" + gateway).SetClientID("next-" + node))
	done(t, c.Connect())
	defer c.Disconnect(100)
	payload := a.read("sparkplug-next.bin")
	done(t, c.Publish("spBv1.0/works/NDATA/"+node, 1, false, payload))
	wait(t, "the aliases of "+node+" are resolved", func() error {
		records := readAll(t, archiveKafka, topic)
		last := records[len(records)-1]
		headers := fmt.Sprintf("%s", last.Headers)
		if string(last.Value) != payload || !strings.Contains(headers, `"alias":1,"name":"Tank/Level"`) ||
			!strings.Contains(headers, `"alias":2,"name":"Running"`) {
			return fmt.Errorf("the last record has the headers %s", headers)
		}
		return nil
	})
}

func (a archive) read(name string) string {
	a.t.Helper()
	text, err := os.ReadFile(filepath.Join(a.dir, name))
	if err != nil {
		a.t.Fatal(err)
	}
	return string(text)
}

func (a archive) checkUnsentGateway() {
	g := a.launch("sluice-edge serves", "sluice-edge", "-c", "unsent.yaml")
	defer g.stop()
	a.checkUnsent(archiveKafka, "unsent", slices.Insert(series("b%d", 300), 100, "note"))
	a.checkAliases(unsentMQTT, "plc-2", "backlog.sparkplug")
}

// awaitForwarded accepts alarms, because an unpacked gateway with unsent messages raises one about the copy.
func (a archive) awaitForwarded(addr string) {
	a.t.Helper()
	g := &gateway{http: addr}
	wait(a.t, "the gateway at "+addr+" has forwarded everything", func() error {
		s, err := g.status()
		if err == nil && s.Uplink.Backlog > 0 {
			err = fmt.Errorf("%+v", s.Uplink)
		}
		return err
	})
}

// checkUnsent checks the running gateway of unsent.yaml, or its restored backup.
func (a archive) checkUnsent(kafka, data string, backlog []string) {
	t := a.t
	a.awaitForwarded(unsentEdge)
	equal(t, "backlog", values(t, kafka, "backlog"), backlog)
	equal(t, "alarms", values(t, kafka, "alarms"), series("alarm %d", 20))
	const reading = `{"time":"2026-12-28T08:00:00.000Z","device":"decoded/1",`
	equal(t, "decoded readings", values(t, kafka, "backlog.decoded"), []string{
		reading + `"measure":"a","type":"integer","value":1}`, reading + `"measure":"b","type":"number","value":2.5}`,
	})
	equal(t, "retained note", a.receive(unsentMQTT, "reader", "note/1", 1), []string{"note"})
	equal(t, "message for keeper", a.receive(unsentMQTT, "keeper", "", 1), []string{"note"})
	type device struct {
		Name              string
		Revoked, Password bool
	}
	var devices []device
	runJSON(t, &devices, current(t).program("sluice-edge"), "device", "list", "--data", filepath.Join(a.dir, data))
	equal(t, "devices", devices, []device{{Name: "pump-8", Password: true}, {Name: "pump-9", Revoked: true}})
}
