package gateway_test

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/gateway"
	"sluice/cmd/internal/node"
	"sluice/core/devicemsg"
	"sluice/core/systopic"
	"sluice/core/vfs"
)

// commandCore is a cluster with a sender, which follows the states and the presence.
type commandCore struct {
	t        *testing.T
	ctx      context.Context // ends when the test has taken far too long
	broker   string
	kafka    *kgo.Client
	states   map[string]*devicemsg.Progress
	presence devicemsg.PresenceTable
}

// startNode starts a real node, because kfake ignores message.timestamp.type.
func startNode(t *testing.T) (broker string) {
	config := coreconf.DefaultCore()
	config.Data, config.Kafka, config.Node, config.HTTP = t.TempDir(), "127.0.0.1:0", "127.0.0.1:0", ""
	config.FoundAfter, config.Topics.OffsetsPartitions = 0, 1
	ctx, cancel := context.WithCancel(context.Background())
	ready, done := make(chan string, 1), make(chan error, 1)
	go func() {
		done <- node.Run(ctx, config, slog.New(slog.DiscardHandler), func(a node.Addresses) { ready <- a.Kafka })
	}()
	select {
	case broker = <-ready:
	case err := <-done:
		t.Fatal(err)
	}
	t.Cleanup(func() { cancel(); <-done })
	return broker
}

func newCommandCore(t *testing.T) *commandCore {
	t.Parallel()
	broker := startNode(t)
	kafka, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.ConsumeTopics(systopic.CommandStates, systopic.Presence), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kafka.Close)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return &commandCore{t: t, ctx: ctx, broker: broker, kafka: kafka, states: map[string]*devicemsg.Progress{}}
}

func (c *commandCore) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *commandCore) send(values ...string) {
	c.t.Helper()
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: systopic.CommandsOf("gw"), Value: []byte(value)})
	}
	c.must(c.kafka.ProduceSync(c.ctx, records...).FirstErr())
}

// follow reads states and presence until done returns true.
func (c *commandCore) follow(what string, done func() bool) {
	c.t.Helper()
	for !done() {
		for _, r := range c.kafka.PollFetches(c.ctx).Records() {
			if r.Topic == systopic.Presence {
				c.must(c.presence.Apply(r.Key, r.Value, r.Timestamp))
				continue
			}
			s, err := devicemsg.ParseStatus(r.Value)
			if c.must(err); c.states[s.ID] == nil {
				c.states[s.ID] = &devicemsg.Progress{}
			}
			c.states[s.ID].Add(s)
		}
		if c.ctx.Err() != nil {
			c.t.Fatalf("waited in vain for %s", what)
		}
	}
}

func (c *commandCore) await(id string, state devicemsg.State, response string) devicemsg.Status {
	c.t.Helper()
	c.follow(id+" "+string(state), func() bool {
		return c.states[id] != nil && (c.states[id].State == state || c.states[id].Final)
	})
	s := c.states[id].Status
	if s.State != state || string(s.Response) != response {
		c.t.Fatalf("%s ended as %+v, want %s with the response %q", id, s, state, response)
	}
	return s
}

func (c *commandCore) awaitDevice(name string, state devicemsg.Availability) devicemsg.DevicePresence {
	c.t.Helper()
	var d devicemsg.DevicePresence
	c.follow(name+" "+string(state), func() bool {
		d, _ = c.presence.Device(name, time.Now())
		return d.State == state
	})
	return d
}

func (c *commandCore) config() gateway.Config {
	config := gateway.Default()
	config.DataDir = c.t.TempDir()
	config.MQTT.Listen, config.MQTT.WebSocket.Listen, config.HTTP.Listen = "127.0.0.1:0", "", "127.0.0.1:0"
	config.Name, config.Uplink.Core, config.Report.Interval = "gw", []string{c.broker}, 0
	config.Commands.Enabled, config.Presence.Grace = true, 0
	return config
}

// commandGateway is a running gateway with commands.
type commandGateway struct {
	*commandCore
	mqtt, http string
	stop       func()
}

// start returns when the gateway has created its command topic.
func (c *commandCore) start(config gateway.Config) *commandGateway {
	c.t.Helper()
	g := c.run(config)
	g.awaitMetric("sluice_command_held 0")
	return g
}

// run returns when the gateway serves.
func (c *commandCore) run(config gateway.Config) *commandGateway {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	serving, done := make(chan string, 1), make(chan error, 1)
	go func() {
		done <- gateway.Run(ctx, vfs.OS, config, slog.New(slog.DiscardHandler), func(a string) { serving <- a })
	}()
	g := &commandGateway{commandCore: c, stop: sync.OnceFunc(func() { cancel(); c.must(<-done) })}
	select {
	case addresses := <-serving:
		g.mqtt, g.http, _ = strings.Cut(strings.TrimPrefix(addresses, "mqtt "), ", http ")
	case err := <-done:
		c.t.Fatal(err)
	}
	c.t.Cleanup(g.stop)
	return g
}

// awaitMetric polls, because a gateway does not push its metrics.
func (g *commandGateway) awaitMetric(line string) {
	g.t.Helper()
	for tick := time.Tick(10 * time.Millisecond); ; <-tick {
		if _, body := g.request("GET", "/metrics", ""); strings.Contains(body, "\n"+line+"\n") {
			return
		}
	}
}

func (g *commandGateway) request(method, path, body string) (*http.Response, string) {
	g.t.Helper()
	req, err := http.NewRequestWithContext(g.ctx, method, g.http+path, strings.NewReader(body))
	g.must(err)
	resp, err := http.DefaultClient.Do(req)
	g.must(err)
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	g.must(err)
	return resp, string(text)
}

// pahoDevice is an MQTT 3.1.1 device that acknowledges a message only when the test says so.
type pahoDevice struct {
	paho.Client
	g        *commandGateway
	messages chan paho.Message
}

func (g *commandGateway) connect(id string, configure func(*paho.ClientOptions), filters ...string) *pahoDevice {
	g.t.Helper()
	d := &pahoDevice{g: g, messages: make(chan paho.Message, 100)}
	o := paho.NewClientOptions().AddBroker("tcp://" + g.mqtt).SetClientID(id).SetAutoReconnect(false).
		SetAutoAckDisabled(true).SetDefaultPublishHandler(func(_ paho.Client, m paho.Message) { d.messages <- m })
	if configure != nil {
		configure(o)
	}
	d.Client = paho.NewClient(o)
	d.wait(d.Connect())
	g.t.Cleanup(func() { d.Disconnect(0) })
	for _, filter := range filters {
		d.wait(d.Subscribe(filter, 1, nil))
	}
	return d
}

func (d *pahoDevice) wait(t paho.Token) {
	d.g.t.Helper()
	t.Wait()
	d.g.must(t.Error())
}

// receive checks the next message, as "TOPIC PAYLOAD".
func (d *pahoDevice) receive(want string) paho.Message {
	d.g.t.Helper()
	select {
	case m := <-d.messages:
		if got := m.Topic() + " " + string(m.Payload()); got != want || m.Retained() {
			d.g.t.Fatalf("received %q (retained: %v), want %q", got, m.Retained(), want)
		}
		return m
	case <-d.g.ctx.Done():
		d.g.t.Fatalf("waited in vain for %q", want)
		return nil
	}
}
