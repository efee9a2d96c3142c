package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path"
	"strconv"
	"sync"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/loadtest/internal/wait"
)

const (
	gatewayName  = "chaos"
	commandTopic = "sluice.commands." + gatewayName
	stateTopic   = "sluice.command-states"
	// commandInterval separates two commands. Their states must fit the gateway's narrow link beside the readings.
	commandInterval = 250 * time.Millisecond
	// A command lives for a random time up to commandTTLMax. Most faults last longer than the shorter ones.
	commandTTLMax   = 20 * time.Second
	responseTimeout = 5 * time.Second
	// actuatorSleep is how long a sleeping device is offline, and then online.
	actuatorSleep = 3 * time.Second
)

// actuator is a device that takes commands, with a clean MQTT 3.1.1 session.
type actuator struct {
	name   string
	sleeps bool
	drops  int // if not 0, it disconnects instead of acknowledging every so many commands, which makes the gateway repeat
}

var actuators = []actuator{{name: "awake"}, {name: "sleepy", sleeps: true}, {name: "flaky", drops: 4}}

// commander sends commands as a plain Kafka client, and runs the devices that receive them.
type commander struct {
	brokers []string
	gateway string // its MQTT address
	random  *rand.Rand
	client  *kgo.Client

	stopSending, stopDevices context.CancelFunc
	sending, devices         sync.WaitGroup

	mu      sync.Mutex
	history commandHistory
}

// startCommander returns nil for a run without commands.
func (r *run) startCommander(ctx context.Context) (*commander, error) {
	if !r.o.Gateway || r.cluster.foreign() {
		return nil, nil
	}
	c := &commander{brokers: r.cluster.kafkas(), gateway: r.cluster.mqtt(), random: rand.New(rand.NewPCG(r.o.Seed, 31))}
	var err error
	// The client retries for ever, also while the gateway has not created the topic yet.
	c.client, err = kgo.NewClient(kgo.SeedBrokers(c.brokers...), kgo.UnknownTopicRetries(-1),
		kgo.MetadataMinAge(250*time.Millisecond), kgo.ProduceRequestTimeout(time.Second),
		kgo.RequestTimeoutOverhead(time.Second), kgo.DialTimeout(time.Second))
	if err != nil {
		return nil, fmt.Errorf("configure the command producer: %w", err)
	}
	var sending, receiving context.Context
	sending, c.stopSending = context.WithCancel(context.WithoutCancel(ctx))
	receiving, c.stopDevices = context.WithCancel(context.WithoutCancel(ctx))
	c.sending.Go(func() {
		for wait.Sleep(sending, commandInterval) {
			c.send()
		}
	})
	for _, a := range actuators {
		c.devices.Go(func() { c.actuate(receiving, a) })
	}
	return c, nil
}

// send produces a command whose payload is its number. A quarter have no id, and a tenth are cancelled at once.
func (c *commander) send() {
	c.mu.Lock()
	now, n := time.Now(), len(c.history.sent)
	sent := sentCommand{
		device: actuators[c.random.IntN(len(actuators))].name, at: now, offset: -1,
		expires: now.Add(time.Duration(1 + c.random.Int64N(int64(commandTTLMax)))),
	}
	if c.random.IntN(4) > 0 {
		sent.id = fmt.Sprint("c", n)
	}
	c.history.sent = append(c.history.sent, sent)
	c.mu.Unlock()
	// The expiry is absolute, so that the check does not depend on a node's clock.
	value := fmt.Appendf(nil, `{"id":%q,"device":%q,"payload":%d,"expires":%q,"timeout":%q}`,
		sent.id, sent.device, n, sent.expires.Format(time.RFC3339Nano), responseTimeout)
	c.client.Produce(context.Background(), &kgo.Record{Topic: commandTopic, Value: value}, func(_ *kgo.Record, err error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.history.sent[n].acked = err == nil
	})
	if sent.id != "" && c.random.IntN(10) == 0 {
		cancel := &kgo.Record{Topic: commandTopic, Value: fmt.Appendf(nil, `{"cancel":%q}`, sent.id)}
		c.client.Produce(context.Background(), cancel, nil)
	}
}

func (c *commander) actuate(ctx context.Context, a actuator) {
	for received := 0; wait.Sleep(ctx, commandInterval); {
		online := time.Minute // a new connection replaces one that a fault has left half-open
		if a.sleeps {
			online = actuatorSleep
			wait.Sleep(ctx, actuatorSleep)
		}
		session, cancel := context.WithTimeout(ctx, online)
		_ = c.serve(session, a, &received) // faults end connections, and the device reconnects
		cancel()
	}
}

// serve connects, subscribes, and acknowledges and answers commands until ctx ends.
func (c *commander) serve(ctx context.Context, a actuator, received *int) error {
	conn, err := (&net.Dialer{Timeout: time.Second, KeepAlive: time.Second}).DialContext(ctx, "tcp", c.gateway)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	connect := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
	connect.ProtocolName, connect.ProtocolVersion, connect.ClientIdentifier, connect.CleanSession = "MQTT", 4, a.name, true
	subscribe := packets.NewControlPacket(packets.Subscribe).(*packets.SubscribePacket)
	subscribe.MessageID, subscribe.Topics, subscribe.Qoss = 1, []string{"$sluice/commands/+"}, []byte{1}
	for err = errors.Join(connect.Write(conn), subscribe.Write(conn)); err == nil; {
		var packet packets.ControlPacket
		packet, err = packets.ReadPacket(conn)
		command, ok := packet.(*packets.PublishPacket)
		if err != nil || !ok {
			continue
		}
		id := path.Base(command.TopicName)
		c.mu.Lock()
		c.history.deliveries = append(c.history.deliveries, delivery{a.name, id, string(command.Payload), time.Now()})
		c.mu.Unlock()
		if *received++; a.drops > 0 && *received%a.drops == 0 {
			return nil
		}
		ack := packets.NewControlPacket(packets.Puback).(*packets.PubackPacket)
		response := packets.NewControlPacket(packets.Publish).(*packets.PublishPacket)
		ack.MessageID, response.TopicName, response.Payload = command.MessageID, "$sluice/responses/"+id, command.Payload
		err = errors.Join(ack.Write(conn), response.Write(conn))
	}
	return err
}

func (c *commander) abandon() {
	if c != nil {
		c.stopSending()
		c.stopDevices()
		c.sending.Wait()
		c.devices.Wait()
		c.client.Close()
	}
}

// finish stops sending, waits until all commands have ended or have had time to, and returns what happened.
func (c *commander) finish(ctx context.Context, r *run) (*commandHistory, error) {
	defer c.abandon()
	c.stopSending()
	c.sending.Wait()
	flushing, cancel := context.WithTimeout(ctx, r.stalls.stretch(healMax))
	defer cancel()
	if err := c.client.Flush(flushing); err != nil {
		return nil, fmt.Errorf("send the last commands: %w", err)
	}
	var failed error
	err := r.cluster.await(ctx, healMax, "wait for the final states of commands", func() error {
		if failed = c.readTopics(ctx); failed != nil {
			return failed
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.history.faults = r.commandFaults()
		return c.history.pending(time.Now())
	})
	if failed != nil || ctx.Err() != nil {
		return nil, fmt.Errorf("read the commands back: %w", errors.Join(err, failed))
	}
	return &c.history, nil // the check names the commands that have not ended
}

// readTopics finds the offset and id of each command, and all states.
func (c *commander) readTopics(ctx context.Context) error {
	commands, err := readRecords(ctx, c.brokers, commandTopic)
	if err != nil {
		return err
	}
	states, err := readRecords(ctx, c.brokers, stateTopic)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range commands {
		var command struct{ Payload *int }
		if json.Unmarshal(r.Value, &command) != nil || command.Payload == nil || *command.Payload >= len(c.history.sent) {
			continue // a cancellation
		}
		sent := &c.history.sent[*command.Payload]
		if sent.offset = r.Offset; sent.id == "" {
			sent.id = strconv.FormatInt(r.Timestamp.UnixMilli(), 10) + "-" + strconv.FormatInt(r.Offset, 10)
		}
	}
	c.history.states = make([]commandState, len(states))
	for i, r := range states {
		if err := json.Unmarshal(r.Value, &c.history.states[i]); err != nil {
			return fmt.Errorf("offset %d of %s: %w", r.Offset, stateTopic, err)
		}
	}
	return nil
}

// commandFaults returns the periods of the faults that weaken the guarantees for commands.
func (r *run) commandFaults() (list []commandFault) {
	for _, o := range r.report.Faults {
		list = append(list, commandFault{o.Kind, r.start.Add(o.Began), r.start.Add(max(o.Ended, o.Healed))})
	}
	return list
}

// checkCommands adds the verdict on the commands to the report.
func (r *run) checkCommands(ctx context.Context) error {
	if r.commands == nil {
		return nil
	}
	h, err := r.commands.finish(ctx, r)
	if err != nil {
		return err
	}
	h.stalled = func(from, to time.Time) time.Duration {
		return r.stalls.lost(gap{At: from.Sub(r.start), Long: to.Sub(from)})
	}
	r.report.Commands = h.check()
	return nil
}
