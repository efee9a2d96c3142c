package gateway_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	paho5 "github.com/eclipse/paho.golang/paho"
	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/gateway"
	"sluice/core/devicemsg"
	"sluice/core/systopic"
	"sluice/edge/command"
	"sluice/edge/device"
)

const allCommands = "$sluice/commands/+"

func TestCommandsOverMQTT311(t *testing.T) {
	c := newCommandCore(t)
	g := c.start(c.config())
	c.send(`{"id":"a","device":"lamp","payload":"on"}`,
		`{"id":"b","device":"lamp","topic":"cmnd/POWER","response_topic":"stat/POWER","payload":"OFF"}`)
	c.await("b", devicemsg.AtGateway, "")
	bystander := g.connect("bystander", nil, allCommands, "cmnd/#", "end")
	persistent := func(o *paho.ClientOptions) { o.SetCleanSession(false) }
	g.connect("lamp", persistent, allCommands, "cmnd/#").receive("$sluice/commands/a on")

	lamp := g.connect("lamp", persistent) // takes over the session, in which the command was not acknowledged
	lamp.receive("$sluice/commands/a on").Ack()
	c.await("a", devicemsg.Delivered, "")
	lamp.wait(lamp.Publish("$sluice/responses/a", 2, false, "done"))
	if s := c.await("a", devicemsg.Succeeded, "done"); s.Attempts != 2 || s.Device != "lamp" || s.Gateway != "gw" {
		t.Errorf("the status is %+v", s)
	}
	lamp.receive("cmnd/POWER OFF").Ack()
	lamp.wait(lamp.Publish("stat/POWER", 1, false, "OFF"))
	c.await("b", devicemsg.Succeeded, "OFF")

	lamp.wait(lamp.Publish("$sluice/commands/forged", 1, false, "on"))
	lamp.wait(lamp.Publish("end", 1, false, "marker"))
	bystander.receive("end marker")
}

func TestCommandsOverMQTT5(t *testing.T) {
	c := newCommandCore(t)
	g := c.start(c.config())
	conn, err := net.Dial("tcp", g.mqtt)
	c.must(err)
	received := make(chan *paho5.Publish, 1)
	client := paho5.NewClient(paho5.ClientConfig{Conn: conn})
	client.AddOnPublishReceived(func(r paho5.PublishReceived) (bool, error) { received <- r.Packet; return true, nil })
	limits := &paho5.ConnectProperties{ReceiveMaximum: new(uint16(1)), MaximumPacketSize: new(uint32(500))}
	_, err = client.Connect(c.ctx, &paho5.Connect{ClientID: "valve", CleanStart: true, Properties: limits})
	c.must(err)
	defer func() { _ = client.Disconnect(&paho5.Disconnect{}) }()
	subscriptions := []paho5.SubscribeOptions{{Topic: allCommands, QoS: 2}}
	_, err = client.Subscribe(c.ctx, &paho5.Subscribe{Subscriptions: subscriptions})
	c.must(err)

	c.send(fmt.Sprintf(`{"id":"large","device":"valve","payload":"%0500d"}`, 0))
	c.await("large", devicemsg.Refused, "")
	for _, id := range []string{"a", "b"} {
		c.send(`{"id":"` + id + `","device":"valve","payload":{"open":true},"content_type":"application/json"}`)
		c.await(id, devicemsg.Delivered, "")
		m := <-received
		if p := m.Properties; string(p.CorrelationData) != id || p.ContentType != "application/json" || m.QoS != 1 ||
			p.MessageExpiry == nil || *p.MessageExpiry > 3600 || string(m.Payload) != `{"open":true}` {
			t.Errorf("received %v", m)
		}
		_, err = client.Publish(c.ctx, &paho5.Publish{Topic: m.Properties.ResponseTopic, QoS: 1, Payload: []byte{0xff}})
		c.must(err)
		c.await(id, devicemsg.Succeeded, "\xff")
	}
}

func TestCommandsOverHTTP(t *testing.T) {
	c := newCommandCore(t)
	g := c.start(c.config())
	expect := func(method, path, body string, code int, id, text string) {
		t.Helper()
		resp, got := g.request(method, "/v1/commands"+path, body)
		if resp.StatusCode != code || resp.Header.Get("Sluice-Command-Id") != id || !strings.Contains(got, text) {
			t.Fatalf("%s %s: %s %v %s", method, path, resp.Status, resp.Header, got)
		}
	}
	expect("GET", "?device=meter", "", 204, "", "")
	expect("GET", "", "", 400, "", "the request does not name a device")
	expect("GET", "?device=meter&wait=1h", "", 400, "", "is not a duration from 0s to 5m")
	c.send(`{"id":"a","device":"meter","payload":"reset"}`, `{"id":"b","device":"meter","reply":false}`)
	expect("GET", "?device=meter&wait=120", "", 200, "a", "reset")
	expect("GET", "?device=meter", "", 200, "a", "reset") // as if the first response was lost
	expect("POST", "/b?device=meter", "", 404, "", "no command with this id was sent")
	expect("POST", "/a?device=other", "", 404, "", "no command with this id was sent")
	expect("POST", "/a/failed?device=meter", "busy", 204, "", "")
	expect("GET", "?device=meter", "", 200, "b", "")
	expect("POST", "/b/ack?device=meter", "", 204, "", "")
	c.await("a", devicemsg.Failed, "busy")
	if !c.await("b", devicemsg.Delivered, "").Final {
		t.Error("b is not final")
	}
	if d := c.awaitDevice("meter", devicemsg.Online); d.Protocol != "http" || !d.Commands {
		t.Errorf("the presence is %+v", d)
	}
}

func TestCommandsStayWithinADevicesPermissions(t *testing.T) {
	c := newCommandCore(t)
	config := c.config()
	password, hash := device.NewPassword()
	config.Users = filepath.Join(t.TempDir(), "users.yaml")
	c.must(os.WriteFile(config.Users, fmt.Appendf(nil,
		`users: [{name: lamp, password: %q, publish: [lamp/#], subscribe: [lamp/#]}]`, hash), 0o600))
	g := c.start(config)
	lamp := g.connect("random-7", func(o *paho.ClientOptions) { o.SetUsername("lamp").SetPassword(password) }, allCommands)
	c.send(`{"id":"a","device":"lamp","topic":"valve/open"}`, `{"id":"b","device":"lamp","payload":"on"}`)
	c.await("a", devicemsg.Refused, "")
	lamp.receive("$sluice/commands/b on").Ack()
	lamp.wait(lamp.Publish("$sluice/responses/b", 1, false, ""))
	c.await("b", devicemsg.Succeeded, "")
	if resp, _ := g.request("GET", "/v1/commands?device=lamp", ""); resp.StatusCode != 401 {
		t.Errorf("a poll without credentials got %s", resp.Status)
	}
	if d := c.awaitDevice("lamp", devicemsg.Online); d.Client != "random-7" {
		t.Errorf("the presence is %+v", d)
	}
}

// The uplink is too slow for the readings, which have filled the buffer.
func TestCommandsAndPresencePassAFullBuffer(t *testing.T) {
	c := newCommandCore(t)
	config := c.config()
	config.Buffer.BudgetBytes, config.Buffer.SegmentBytes = 1<<20, 64<<10
	config.Uplink.BytesPerSecond, config.Uplink.Compression = 1, "none"
	g := c.start(config)
	for code := 200; code != 429; {
		resp, _ := g.request("POST", "/v1/ingest/a", strings.Repeat("x", 200_000))
		code = resp.StatusCode
	}
	lamp := g.connect("lamp", nil, allCommands)
	c.awaitDevice("lamp", devicemsg.Online)
	c.send(`{"id":"a","device":"lamp"}`)
	lamp.receive("$sluice/commands/a ").Ack()
	lamp.wait(lamp.Publish("$sluice/responses/a", 1, false, "ok"))
	c.await("a", devicemsg.Succeeded, "ok")
	lamp.Disconnect(1000)
	c.awaitDevice("lamp", devicemsg.Offline)
}

func TestRestartKeepsCommandsAndARestoreDoesNotReplayThem(t *testing.T) {
	c := newCommandCore(t)
	config := c.config()
	g := c.start(config)
	g.connect("other", nil)
	c.awaitDevice("other", devicemsg.Online)
	c.send(`{"id":"a","device":"lamp","reply":false}`, `{"id":"b","device":"valve"}`)
	c.await("b", devicemsg.AtGateway, "")
	g.stop()
	if d := c.awaitDevice("other", devicemsg.Offline); d.Reason != "the gateway stopped" {
		t.Errorf("the presence is %+v", d)
	}
	file := filepath.Join(config.DataDir, command.FileName)
	image, err := os.ReadFile(file)
	c.must(err)

	g = c.start(config)
	g.connect("lamp", nil, allCommands).receive("$sluice/commands/a ").Ack()
	c.await("a", devicemsg.Delivered, "")
	g.stop()

	c.must(os.WriteFile(file, image, 0o600))
	c.send(`{"id":"new","device":"lamp"}`)
	c.start(config).connect("lamp", nil, allCommands).receive("$sluice/commands/new ")
	c.await("b", devicemsg.Unknown, "")
}

func TestMissingPubackDoesNotBlockLaterCommands(t *testing.T) {
	c := newCommandCore(t)
	lamp := c.start(c.config()).connect("lamp", nil, allCommands)
	c.send(`{"id":"a","device":"lamp"}`, `{"id":"b","device":"lamp"}`)
	lamp.receive("$sluice/commands/a ")
	lamp.wait(lamp.Publish("$sluice/responses/a", 1, false, ""))
	lamp.receive("$sluice/commands/b ").Ack()
	c.await("b", devicemsg.Delivered, "")
}

func TestRestoringClusterAndGatewayDoesNotReplayCommands(t *testing.T) {
	c := newCommandCore(t)
	g := c.start(c.config())
	c.send(`{"id":"first","device":"valve"}`)
	c.await("first", devicemsg.AtGateway, "")
	g.stop()
	c.send(`{"id":"a","device":"lamp"}`)
	// A restored cluster has the claim of its backup, which names the topic's earlier id.
	topic, offsets := systopic.CommandsOf("gw"), kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: topic, At: 1, LeaderEpoch: -1,
		Metadata: `{"topic_id":"earlier","next":1,"last_ms":1,"run":"predecessor","seq":9}`})
	c.must(kadm.NewClient(c.kafka).CommitAllOffsets(c.ctx, topic, offsets))

	lamp := c.start(c.config()).connect("lamp", nil, allCommands)
	c.await("a", devicemsg.Unknown, "")
	c.send(`{"id":"new","device":"lamp"}`)
	lamp.receive("$sluice/commands/new ")
}

func TestOnlyTheNewestCloneDeliversCommands(t *testing.T) {
	c := newCommandCore(t)
	original := c.start(c.config())
	old := original.connect("lamp", nil, allCommands, "end")
	clone := c.start(c.config())
	c.send(`{"id":"a","device":"lamp"}`)
	original.awaitMetric("sluice_downlink_superseded 1")
	clone.connect("lamp", nil, allCommands).receive("$sluice/commands/a ")
	old.wait(old.Publish("end", 1, false, "marker"))
	old.receive("end marker")
}

func TestRecreatedCommandTopicIsReadFromItsStart(t *testing.T) {
	c := newCommandCore(t)
	topic := systopic.CommandsOf("gw")
	lamp := c.start(c.config()).connect("lamp", nil, allCommands)
	c.send(`{"id":"a","device":"lamp"}`, `{"id":"b","device":"valve"}`)
	lamp.receive("$sluice/commands/a ").Ack()
	c.await("a", devicemsg.Delivered, "")
	_, err := kadm.NewClient(c.kafka).DeleteTopic(c.ctx, topic)
	c.must(err)
	sender, err := kgo.NewClient(kgo.SeedBrokers(c.broker), kgo.DefaultProduceTopic(topic),
		kgo.AllowAutoTopicCreation())
	c.must(err)
	defer sender.Close()
	c.must(sender.ProduceSync(c.ctx, kgo.StringRecord(`{"id":"a","device":"lamp"}`),
		kgo.StringRecord(`{"id":"c","device":"lamp"}`)).FirstErr())
	lamp.receive("$sluice/commands/c ")
}

func TestAbortedCommandIsNotDelivered(t *testing.T) {
	c := newCommandCore(t)
	lamp := c.start(c.config()).connect("lamp", nil, allCommands)
	sender, err := kgo.NewClient(kgo.SeedBrokers(c.broker), kgo.TransactionalID("sender"),
		kgo.DefaultProduceTopic(systopic.CommandsOf("gw")))
	c.must(err)
	defer sender.Close()
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		c.must(sender.BeginTransaction())
		c.must(sender.ProduceSync(c.ctx, kgo.StringRecord(fmt.Sprintf(`{"id":"%v","device":"lamp"}`, end))).FirstErr())
		c.must(sender.EndTransaction(c.ctx, end))
	}
	lamp.receive("$sluice/commands/true ")
}

func TestValidateCommands(t *testing.T) {
	for want, change := range map[string]func(*gateway.Config){
		`name: "pump house": must have only ASCII letters`: func(c *gateway.Config) { c.Name = "pump house" },
		"uplink.core: must not be empty when commands":     func(c *gateway.Config) { c.Uplink.Core = nil },
		"commands.queueLimit: 0: must be from 1 to 50000":  func(c *gateway.Config) { c.Commands.QueueLimit = 0 },
		`presence.identity: "id": must be user or client`:  func(c *gateway.Config) { c.Presence.Identity = "id" },
	} {
		c := gateway.Default()
		c.Name, c.Commands.Enabled = "gw", true
		change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}
