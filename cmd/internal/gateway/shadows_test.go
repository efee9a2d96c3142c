package gateway_test

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/gateway"
	"sluice/cmd/internal/node"
	"sluice/cmd/internal/sim/simnet"
	"sluice/core/devicemsg"
	"sluice/core/porttest"
	"sluice/core/systopic"
	"sluice/core/vfs"
)

const lampShadow = "$aws/things/lamp/shadow/"

// receiveShadow checks the topic and the beginning of the next message.
func (d *pahoDevice) receiveShadow(want string) {
	d.g.t.Helper()
	select {
	case m := <-d.messages:
		if m.Ack(); !strings.HasPrefix(m.Topic()+" "+string(m.Payload()), lampShadow+want) {
			d.g.t.Fatalf("received %s %s, want %s", m.Topic(), m.Payload(), want)
		}
	case <-d.g.ctx.Done():
		d.g.t.Fatalf("waited in vain for %q", want)
	}
}

// awaitRecord reads a topic from its start until a record's value has a text.
func (c *commandCore) awaitRecord(topic, text string) {
	c.t.Helper()
	kafka, err := kgo.NewClient(kgo.SeedBrokers(c.broker), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.ConsumeTopics(topic))
	c.must(err)
	defer kafka.Close()
	for ; ; c.must(c.ctx.Err()) {
		for _, r := range kafka.PollFetches(c.ctx).Records() {
			if strings.Contains(string(r.Value), text) {
				return
			}
		}
	}
}

func TestShadowIsServedOfflineAndOnlyToItsDevice(t *testing.T) {
	c := newCommandCore(t)
	config := c.config()
	config.Shadows.Enabled = true
	g := c.start(config)
	bystander := g.connect("bystander", nil, "$aws/#", "end")
	lamp := g.connect("lamp", nil, lampShadow+"update/delta")
	changes, err := json.Marshal([]devicemsg.ShadowChange{
		{Device: "lamp", Digest: "d", Desired: devicemsg.Values{"on": true}},
	})
	c.must(err)
	c.send(`{"id":"a","device":"$shadows","sender":"$shadows","payload":` + string(changes) + `}`)
	c.await("a", devicemsg.Succeeded, "")
	lamp.receiveShadow(`update/delta {"state":{"on":true}`)

	lamp.wait(lamp.Publish(lampShadow+"update", 1, false, `{"state":{"reported":{"on":false}}}`))
	c.awaitRecord("mqtt", `{"state":{"reported":{"on":false}}}`)
	bystander.wait(bystander.Publish(lampShadow+"update", 0, false, `{"state":{"reported":{"on":true}}}`))
	bystander.wait(bystander.Publish(lampShadow+"update/delta", 0, false, "forged"))
	g.request("POST", "/v1/ingest/"+lampShadow+"update/delta", "forged")
	bystander.wait(bystander.Publish("end", 1, false, "marker"))
	bystander.receive("end marker")
	lamp.wait(lamp.Subscribe("end", 1, nil))
	lamp.wait(lamp.Publish("end", 1, false, "marker"))
	lamp.receive("end marker")
	g.stop()
	g = c.start(config)
	c.awaitRecord(systopic.Shadows, `"device":"lamp","version":2,"revision":1,"digest":"d","reported":{"on":false}`)
	g.stop()

	config.Uplink.Core = []string{porttest.Address(t)}
	g = c.run(config)
	persistent := func(o *paho.ClientOptions) { o.SetCleanSession(false) }
	g.connect("lamp", persistent, lampShadow+"+/delta", lampShadow+"get/+").
		receiveShadow(`update/delta {"state":{"on":true}`)
	lamp = g.connect("lamp", persistent) // it does not subscribe again
	lamp.receiveShadow(`update/delta {"state":{"on":true}`)
}

func TestShadowTopicsAreOrdinaryWithoutTheSetting(t *testing.T) {
	c := newCommandCore(t)
	g := c.start(c.config())
	service, lamp := g.connect("service", nil, "$aws/#"), g.connect("lamp", nil)
	lamp.wait(lamp.Publish(lampShadow+"get", 1, false, "mine"))
	service.receive(lampShadow + "get mine")
	c.awaitRecord("mqtt", "mine")
}

// Two gateways with an idle device run side by side on simulated time, and only one has shadows.
func TestShadowsAddNoIdleTraffic(t *testing.T) {
	plainDir, shadowsDir := t.TempDir(), t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		carried := map[string]*atomic.Int64{"10.0.0.2": {}, "10.0.0.3": {}}
		network := simnet.New(simnet.Options{Latency: func(w simnet.Write) time.Duration {
			if n := cmp.Or(carried[w.From.IP()], carried[w.To.IP()]); w.Port == 9092 && n != nil {
				n.Add(int64(len(w.Data)))
			}
			return 0
		}})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer func() {
			cancel()
			running.Wait()
			time.Sleep(time.Minute) // for the timers of closed clients
		}()
		check := func(err error) {
			if err != nil {
				t.Error(err)
			}
		}
		logger, host, core := slog.New(slog.DiscardHandler), network.Host("10.0.0.1"), coreconf.DefaultCore()
		core.Data, core.Kafka, core.Node, core.HTTP = "/data", "10.0.0.1:9092", "10.0.0.1:9093", ""
		core.FoundAfter, core.Topics.OffsetsPartitions = 0, 1
		machine := node.Machine{FS: vfs.NewMem(), Listen: host.Listen, Dial: host.Dial}
		running.Go(func() { network.Run(ctx) })
		running.Go(func() { check(machine.Run(ctx, core, logger, func(node.Addresses) {})) })
		for ip, dir := range map[string]string{"10.0.0.2": plainDir, "10.0.0.3": shadowsDir} {
			c := gateway.Default()
			c.Name, c.DataDir, c.AllowAnonymous, c.Uplink.Core = "gw-"+ip, dir, new(true), []string{core.Kafka}
			c.MQTT.Listen, c.MQTT.WebSocket.Listen, c.HTTP.Listen = ip+":1883", "", ip+":8080"
			c.Commands.Enabled, c.Shadows.Enabled = true, dir == shadowsDir
			c.UseNetwork(network.Host(ip))
			running.Go(func() { check(gateway.Run(ctx, vfs.NewMem(), c, logger, func(string) {})) })
			time.Sleep(10 * time.Second)
			lamp := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + c.MQTT.Listen).SetClientID("lamp").
				SetKeepAlive(0).SetCustomOpenConnectionFn(func(to *url.URL, _ paho.ClientOptions) (net.Conn, error) {
				return host.Dial(ctx, "tcp", to.Host)
			}))
			defer lamp.Disconnect(1000)
			<-lamp.Connect().Done()
			reported := lamp.Publish(lampShadow+"update", 1, false, `{"state":{"reported":{"on":true}}}`)
			<-reported.Done()
			check(reported.Error())
		}
		time.Sleep(10 * time.Minute)
		before, beforeShadows := carried["10.0.0.2"].Swap(0), carried["10.0.0.3"].Swap(0)
		time.Sleep(time.Hour)
		plain, shadows := carried["10.0.0.2"].Load(), carried["10.0.0.3"].Load()
		t.Logf("bytes at the start: %d, with shadows %d; in an idle hour: %d, with shadows %d",
			before, beforeShadows, plain, shadows)
		if plain == 0 || shadows > plain*11/10 {
			t.Error("shadows add more than a tenth to the idle traffic")
		}
	})
}
