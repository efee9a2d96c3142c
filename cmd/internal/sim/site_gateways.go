package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/gateway"
	"sluice/cmd/internal/sim/simnet"
	"sluice/core/inventory"
	"sluice/core/wait"
)

// clockTolerance is how far a time that a gateway has given may be from the true one. A gateway knows the core's time
// only as exactly as the response to its report was quick.
const clockTolerance = 15 * time.Second

// publish sends a reading through a gateway, which gives it its time.
func (s *site) publish(client paho.Client, device string) {
	r := s.newReading(device, "speed", time.Now().Add(-clockTolerance))
	r.latest = time.Now().Add(time.Hour).UnixMilli() // a paused gateway may still receive it
	token := client.Publish(device+"/"+r.measure, 1, false, fmt.Sprintf(`{"value":%d}`, r.value))
	if r.acked = token.WaitTimeout(2*time.Second) && token.Error() == nil; r.acked {
		r.latest = time.Now().Add(clockTolerance).UnixMilli()
	}
}

// visit connects a device to a gateway, and publishes readings until ctx ends or the connection does.
func (s *site) visit(ctx context.Context, g *gatewayMachine, device string, commands paho.MessageHandler) {
	client := g.mqtt(path.Base(device), func(o *paho.ClientOptions) {
		o.SetAutoReconnect(false).SetConnectRetry(false)
	})
	if token := client.Connect(); token.Wait() && token.Error() != nil {
		wait.Sleep(ctx, time.Second)
		return
	}
	defer client.Disconnect(100)
	if commands != nil {
		client.Subscribe("$sluice/commands/+", 1, commands)
	}
	for client.IsConnectionOpen() && wait.Sleep(ctx, s.between(0, 2*time.Second)) {
		s.publish(client, device)
	}
}

const rover = "fleet/rover"

// roaming moves a device between two gateways, and sends it commands by both of its names. It must stay one
// device, and never get a command after a newer one.
type roaming struct {
	s        *site
	gateways []*gatewayMachine
	client   *kgo.Client
	sent     map[int]period // the commands whose sender got no error, by number
	received []int
}

func newRoaming(s *site) workload {
	r, holds := &roaming{s: s, sent: map[int]period{}}, s.chance(0.5)
	for i, name := range []string{"east", "west"} {
		g := s.newGateway(name, fmt.Sprint("10.2.1.", i+1), func(c *gateway.Config) {
			c.Commands.Enabled, c.Commands.Roaming, c.Commands.Poll = true, holds, 2*time.Second
			c.Presence.Heartbeat, c.Presence.Grace = 10*time.Second, 500*time.Millisecond
		})
		r.gateways = append(r.gateways, g)
		s.add(g.machine, 2)
	}
	return r
}

func (r *roaming) setup(context.Context) error {
	r.client = r.s.kafka("commander")
	return nil
}

func (r *roaming) run(ctx context.Context) {
	go r.command(ctx)
	for i := 0; wait.Sleep(ctx, r.s.between(0, 3*time.Second)); i++ {
		stay, leave := context.WithTimeout(ctx, r.s.between(2*time.Second, 12*time.Second))
		r.s.logf("%s goes to %s", rover, r.gateways[i%2].name)
		r.s.visit(stay, r.gateways[i%2], rover, func(device paho.Client, m paho.Message) {
			if stay.Err() == nil {
				r.s.logf("%s executes command %s", rover, m.Payload())
				r.received = append(r.received, must(strconv.Atoi(string(m.Payload()))))
				go device.Publish("$sluice/responses/"+path.Base(m.Topic()), 1, false, "done")
			}
		})
		leave()
	}
}

func (r *roaming) command(ctx context.Context) {
	var dispatcher inventory.Dispatcher
	for n := 1; wait.Sleep(ctx, r.s.between(0, 4*time.Second)); n++ {
		within, cancel := context.WithTimeout(ctx, 10*time.Second)
		began := time.Now()
		sent, err := dispatcher.Send(within, r.client, inventory.NewCommand{
			Device:  pick(r.s.world, rover, path.Base(rover)),
			Payload: json.RawMessage(strconv.Itoa(n)), TTL: json.RawMessage("40"), Timeout: json.RawMessage("3"),
		}, "commander")
		if cancel(); err != nil {
			r.s.logf("command %d: %v", n, err)
			continue
		}
		r.s.logf("command %d: %s is sent to %s %q", n, sent.ID, sent.Gateway, sent.Warnings)
		r.sent[n] = period{began, time.Now()}
	}
}

func (r *roaming) verify(ctx context.Context) error {
	newest := 0
	for _, n := range r.received {
		if _, ok := r.sent[n]; !ok {
			continue // it may have reached its topic at any time
		}
		// After a rollback, a sender cannot know what the gateways have fetched.
		if n < newest && !r.s.undone(period{r.sent[n].from, r.sent[newest].to}) {
			return fmt.Errorf("%s has executed command %d after command %d", rover, n, newest)
		}
		newest = max(newest, n)
	}
	r.s.result.Counts["commands to a roaming device"] += len(r.received)
	return eventually(ctx, func() error {
		registry := inventory.New(inventory.Limits{})
		if err := registry.Refresh(ctx, r.client); err != nil {
			return err
		}
		entries := slices.DeleteFunc(registry.Select(nil), func(d inventory.Device) bool {
			return d.Address.Name != rover
		})
		// A device that a rollback has removed returns with its next reading.
		reported := slices.ContainsFunc(r.s.readings, func(one *reading) bool {
			return one.device == rover && one.acked && len(r.s.rollbacks) == 0
		})
		if len(entries) > 1 || len(entries) == 0 && reported {
			return fmt.Errorf("%s must be one device, but the registry has %+v", rover, entries)
		}
		return nil
	})
}

// wrongClock boots a gateway without its link and with a wrong clock. The checks of the history then require
// the right times of its backlog.
type wrongClock struct {
	s       *site
	gateway *gatewayMachine
}

func newWrongClock(s *site) workload {
	g := s.newGateway("remote", "10.2.2.1", func(c *gateway.Config) { c.Report = gateway.Default().Report })
	s.add(g.machine, 0) // after a second boot with a wrong clock, the times of the first cannot be known
	return &wrongClock{s, g}
}

func (*wrongClock) setup(context.Context) error  { return nil }
func (*wrongClock) verify(context.Context) error { return nil }

func (c *wrongClock) run(ctx context.Context) {
	s, g := c.s, c.gateway
	go func() {
		for ctx.Err() == nil {
			s.visit(ctx, g, "field/pump", nil)
		}
	}()
	time.Sleep(pick(s.world, 0, s.between(time.Second, 5*time.Second)))
	connect := s.cut(hostsOf(g.machine), hostsOf(s.nodes...), true)
	g.cutPower()
	g.setClock(pick(s.world, -time.Duration(time.Now().UnixNano()), -48*time.Hour, -10*time.Minute, 3*time.Hour))
	g.start()
	s.count("boots with a wrong clock")
	for _, event := range shuffled(s.world, []func(){
		func() {
			s.logf("%s gets its link", g.name)
			connect()
		},
		pick(s.world, func() {}, func() { g.setClock(0) }),
		pick(s.world, func() {}, func() { g.kill(); g.start() }),
		func() { // holds back the report or the uplink, whichever comes first
			s.delays = append(s.delays, &delay{by: s.between(0, 8*time.Second), matches: func(w simnet.Write) bool {
				return w.From == g.host && w.Port == kafkaPort && s.chance(0.3)
			}})
		},
	}) {
		time.Sleep(s.scaled(100*time.Millisecond, 20*time.Second))
		event()
	}
}
