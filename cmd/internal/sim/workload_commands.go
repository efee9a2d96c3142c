package sim

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"regexp"
	"strings"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/gateway"
	"sluice/core/devicemsg"
	"sluice/core/systopic"
	"sluice/core/wait"
)

func init() { register("commands", 0.25, newCommands) }

// The devices: always connected with a persistent session, mostly asleep with a clean session, and polling over HTTP.
const steadyDevice, sleepyDevice, httpDevice = "steady", "sleepy", "poller"

// commands sends commands through the gateway. Each one must reach a final state that is true, none may be sent after
// its expiry or out of order, and a repeat must carry the same id.
type commands struct {
	w        *world
	gateway  *gatewayMachine
	sender   *kgo.Client
	sent     []transmission
	received map[string]bool
}

// transmission is a command that the gateway wrote to a socket. The network may deliver it much later.
type transmission struct {
	id string
	at time.Time
}

func newCommands(w *world) workload {
	return &commands{w: w, gateway: w.useGateway(), received: map[string]bool{}}
}

func (c *commands) configureGateway(g *gateway.Config, ip string) {
	g.Commands.Enabled, g.Commands.Poll, g.Commands.QueueLimit = true, 2*time.Second, 8
	g.Presence.Heartbeat, g.Presence.Grace = 5*time.Second, 500*time.Millisecond
	for _, host := range c.w.gatewayHosts() {
		if host.IP() == ip {
			g.UseNetwork(tappedNetwork{host, c})
		}
	}
}

func (c *commands) topic() string { return systopic.CommandsOf(c.gateway.name) }

func (c *commands) setup(ctx context.Context) error {
	for _, topic := range []string{c.topic(), systopic.CommandStates, systopic.Presence} {
		if err := c.w.createTopic(ctx, topic, 1, map[string]string{"message.timestamp.type": "LogAppendTime"}); err != nil {
			return err
		}
	}
	c.sender = c.w.kafka("commander", kgo.DefaultProduceTopic(c.topic()))
	return nil
}

func (c *commands) run(ctx context.Context) {
	c.mqttDevice(steadyDevice, false).Connect()
	go c.sleep(ctx)
	go c.poll(ctx)
	for n := 0; wait.Sleep(ctx, c.w.between(100*time.Millisecond, time.Second)); n++ {
		id := fmt.Sprint("c", n, "x")
		command := devicemsg.Command{
			ID: id, Device: pick(c.w, steadyDevice, sleepyDevice, httpDevice), Payload: []byte(id),
			TTL: c.w.between(500*time.Millisecond, 15*time.Second), Timeout: 3 * time.Second,
		}
		c.send(command)
		if c.w.chance(0.1) {
			c.send(devicemsg.Command{Cancel: id})
		}
	}
}

func (c *commands) send(command devicemsg.Command) {
	c.sender.Produce(context.Background(), kgo.SliceRecord(must(command.Encode())), nil)
}

func (c *commands) receive(id, payload string) {
	if id != payload {
		c.w.failf("command", "the payload of %s came with the id %s", payload, id)
	}
	if c.received[id] {
		c.w.count("commands repeated")
	}
	c.received[id] = true
}

func (c *commands) mqttDevice(name string, clean bool) paho.Client {
	return c.gateway.mqtt(name, func(o *paho.ClientOptions) {
		o.SetCleanSession(clean).SetOnConnectHandler(func(device paho.Client) {
			device.Subscribe("$sluice/commands/+", 1, nil)
		}).SetDefaultPublishHandler(func(device paho.Client, m paho.Message) {
			id := path.Base(m.Topic())
			c.receive(id, string(m.Payload()))
			go device.Publish("$sluice/responses/"+id, 1, false, "done "+id)
		})
	})
}

func (c *commands) sleep(ctx context.Context) {
	for wait.Sleep(ctx, c.w.between(time.Second, 8*time.Second)) {
		device := c.mqttDevice(sleepyDevice, true)
		device.Connect()
		wait.Sleep(ctx, c.w.between(10*time.Millisecond, 3*time.Second))
		device.Disconnect(100)
	}
}

func (c *commands) poll(ctx context.Context) {
	client := c.w.httpClient(httpDevice)
	request := func(method, path, body string) (id, payload string) {
		ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
		defer cancel()
		url := fmt.Sprintf("http://%s/v1/commands%s?wait=2s&device=%s", c.gateway.httpAddr(), path, httpDevice)
		resp, err := client.Do(must(http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))))
		if err != nil {
			return "", ""
		}
		defer func() { _ = resp.Body.Close() }()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			return "", ""
		}
		return resp.Header.Get("Sluice-Command-Id"), string(text)
	}
	for wait.Sleep(ctx, 200*time.Millisecond) {
		if id, payload := request(http.MethodGet, "", ""); id != "" {
			c.receive(id, payload)
			request(http.MethodPost, "/"+id, "done "+id)
		}
	}
}

// issued is a command as the topic has it.
type issued struct {
	devicemsg.Command
	offset   int64
	progress devicemsg.Progress
}

func (c *commands) verify(ctx context.Context) error {
	if err := c.sender.Flush(ctx); err != nil {
		return fmt.Errorf("send commands: %w", err)
	}
	records, err := c.w.readAll(ctx, c.topic())
	if err != nil {
		return err
	}
	all := map[string]*issued{}
	for _, r := range records {
		if command := must(devicemsg.ParseCommand(r.Key, r.Value, r.Offset, r.Timestamp)); command.Cancel == "" {
			all[command.ID] = &issued{Command: command, offset: r.Offset}
		}
	}
	if err := c.await(ctx, func() error { return c.finished(ctx, all) }); err != nil {
		return err
	}
	c.check(all)
	return c.await(ctx, func() error { return c.checkPresence(ctx) })
}

// await reads the topics again every few seconds, because each reading costs a new client.
func (c *commands) await(ctx context.Context, check func() error) error {
	last := check()
	for last != nil && wait.Sleep(ctx, 4*time.Second) {
		if err := check(); ctx.Err() == nil {
			last = err
		}
	}
	return last
}

// finished folds in the states, and returns an error if the gateway has not ended every command.
func (c *commands) finished(ctx context.Context, all map[string]*issued) error {
	records, err := c.w.readAll(ctx, systopic.CommandStates)
	if err != nil {
		return err
	}
	for _, r := range records {
		if s := must(devicemsg.ParseStatus(r.Value)); all[s.ID] != nil { // the others are refused cancellations
			all[s.ID].progress.Add(s)
		}
	}
	for id, command := range all {
		if !command.progress.Final {
			return fmt.Errorf("device command %s has no final state: %+v", id, command.progress)
		}
	}
	return nil
}

func (c *commands) check(all map[string]*issued) {
	last := map[string]int64{}
	for _, t := range c.sent {
		command := all[t.id]
		if command == nil {
			c.w.failf("command", "%s was sent, but is not in the topic", t.id)
			continue
		}
		if late := t.at.Sub(command.Expires); late > 0 {
			c.w.failf("command", "%s was sent %v after its expiry", t.id, late)
		}
		if command.offset < last[command.Device] {
			c.w.failf("command", "%s was sent after the command at offset %d", t.id, last[command.Device])
		}
		if last[command.Device] = command.offset; command.progress.Attempts == 0 {
			c.w.failf("command", "%s was sent, but ended as %+v", t.id, command.progress)
		}
	}
	for id, command := range all {
		p := command.progress
		if p.State == devicemsg.Succeeded && (!c.received[id] || string(p.Response) != "done "+id) ||
			strings.Contains(p.Reason, "restored") {
			c.w.failf("command", "%s ended as %+v", id, p)
		}
		c.w.count("commands " + string(p.State))
	}
}

func (c *commands) checkPresence(ctx context.Context) error {
	records, err := c.w.readAll(ctx, systopic.Presence)
	if err != nil {
		return err
	}
	var table devicemsg.PresenceTable
	for _, r := range records {
		check(table.Apply(r.Key, r.Value, r.Timestamp))
	}
	if d, _ := table.Device(steadyDevice, time.Now()); d.State != devicemsg.Online {
		return fmt.Errorf("a device is connected, but is not reported as online: %+v", d)
	}
	if d, known := table.Device(sleepyDevice, time.Now()); known && d.State != devicemsg.Offline {
		return fmt.Errorf("a device has disconnected, but is not reported as offline: %+v", d)
	}
	return nil
}

// tappedNetwork records the commands that the gateway writes to its devices.
type tappedNetwork struct {
	gateway.Network
	c *commands
}

func (n tappedNetwork) Listen(addr string) (net.Listener, error) {
	l, err := n.Network.Listen(addr)
	return tappedListener{l, n.c}, err
}

type tappedListener struct {
	net.Listener
	c *commands
}

func (l tappedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return tappedConn{conn, l.c}, err
}

type tappedConn struct {
	net.Conn
	c *commands
}

var commandOnWire = regexp.MustCompile(`(?:\$sluice/commands/|Sluice-Command-Id: )(c\d+x)`)

func (t tappedConn) Write(b []byte) (int, error) {
	for _, match := range commandOnWire.FindAllSubmatch(b, -1) {
		t.c.sent = append(t.c.sent, transmission{string(match[1]), time.Now()})
	}
	return t.Conn.Write(b)
}
