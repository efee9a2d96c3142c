package inventory

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/devicemsg"
	"sluice/core/payload/decode"
	"sluice/core/systopic"
)

// depots is a cluster on virtual time, in which the test plays the gateways depot and yard.
type depots struct {
	*testing.T
	Dispatcher
	fake  *kfake.Cluster
	kafka *kgo.Client
}

func withDepots(t *testing.T, test func(*depots)) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		var err error
		d := &depots{T: t, fake: kfake.MustCluster(kfake.NumBrokers(1), kfake.Ports(9092),
			kfake.ListenFn(network.Listen),
			kfake.SeedTopics(1, systopic.Presence, systopic.CommandStates, systopic.CommandsOf("depot"),
				systopic.CommandsOf("yard")))}
		defer d.fake.Close()
		d.kafka, err = kgo.NewClient(kgo.Dialer(network.DialContext), kgo.SeedBrokers("127.0.0.1:9092"),
			kgo.DisableClientMetrics())
		d.must(err)
		defer d.kafka.Close()
		test(d)
	})
}

func (d *depots) must(err error) {
	if d.Helper(); err != nil {
		d.Fatal(err)
	}
}

func (d *depots) write(topic string, key, value []byte) {
	d.must(d.kafka.ProduceSync(d.Context(), &kgo.Record{Topic: topic, Key: key, Value: value}).FirstErr())
}

func (d *depots) announce(all ...devicemsg.Presence) {
	for _, p := range all {
		p.Since, p.Commands = time.Now(), true
		d.write(systopic.Presence, p.Key(), p.Encode())
	}
}

// claim commits the offset of the gateway depot.
func (d *depots) claim(next int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(systopic.CommandsOf("depot"), 0, next, -1)
	d.must(kadm.NewClient(d.kafka).CommitAllOffsets(d.Context(), systopic.CommandsOf("depot"), offsets))
}

// discover registers devices as a bridge does. They report through a client at a gateway.
func (d *depots) discover(gateway, client string, devices ...string) {
	g := New(Limits{9, 9})
	d.must(g.Refresh(d.Context(), d.kafka))
	decoder := decode.Fixed(decode.Default()).WithResolver(g).Decoder()
	for _, name := range devices {
		m := sent(Sender{Gateway: gateway, Client: client}, name, `{"level":1}`, time.Now())
		decoder.Decode(m, &decode.Result{Discover: true})
	}
	d.must(g.Sync(d.Context(), d.kafka))
}

func TestOlderCommandAtAnotherGateway(t *testing.T) {
	const online, offline = devicemsg.Online, devicemsg.Offline
	type presence = devicemsg.Presence
	const refused = "the gateway depot has not confirmed the cancellation of the older command UNLOCK"
	for name, c := range map[string]struct {
		then      func(*depots)
		lock      NewCommand
		unfetched bool
		err       string
		cancelled bool
	}{
		"it has no link":           {err: refused, cancelled: true},
		"the sender names another": {lock: NewCommand{Gateway: "yard"}, err: refused, cancelled: true},
		"the sender accepts that":  {lock: NewCommand{Unordered: true}},
		"it has not fetched it":    {unfetched: true, cancelled: true},
		"it has fetched it, but not reported": {
			unfetched: true, then: func(d *depots) { d.claim(1) }, err: refused, cancelled: true},
		"it reads the cancellation": {cancelled: true, then: func(d *depots) {
			time.AfterFunc(time.Second, func() { d.claim(2) })
		}},
		"it has expired": {then: func(*depots) { time.Sleep(devicemsg.DefaultTTL) }, cancelled: true},
		"it has commands.roaming": {cancelled: true, then: func(d *depots) {
			d.announce(presence{Gateway: "depot", State: online, Roaming: true})
		}},
		"it is stopped": {cancelled: true, then: func(d *depots) {
			d.announce(presence{Gateway: "depot", State: offline})
		}},
		"it lost its link while the device was connected": {
			lock: NewCommand{Gateway: "yard"}, unfetched: true, cancelled: true,
			then: func(d *depots) { d.announce(presence{Gateway: "depot", Device: "van", State: online}) }},
		"another device with the name is connected there": {
			lock: NewCommand{Gateway: "yard"},
			then: func(d *depots) { d.announce(presence{Gateway: "depot", Device: "van", State: online}) }},
		"it has another hub with the name": {lock: NewCommand{Gateway: "yard"}, then: func(d *depots) {
			d.discover("depot", "van", "hall")
			d.discover("yard", "van", "attic")
		}},
		"it polls a unit with the name": {lock: NewCommand{Gateway: "yard"}, then: func(d *depots) {
			d.announce(presence{Gateway: "depot", Device: "van", State: offline, Protocol: "modbus"})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withDepots(t, func(d *depots) {
				d.announce(presence{Gateway: "depot", State: online}, presence{Gateway: "yard", State: online},
					presence{Gateway: "depot", Device: "van", State: offline})
				d.write(systopic.CommandsOf("depot"), []byte("van"), []byte(`{"id":"UNLOCK"}`)) // as any Kafka client
				if d.claim(0); !c.unfetched {
					d.claim(1)
					status := devicemsg.Status{ID: "UNLOCK", Gateway: "depot", State: devicemsg.AtGateway}
					d.write(systopic.CommandStates, []byte("UNLOCK"), status.Encode())
				}
				if time.Sleep(time.Minute); c.then != nil {
					c.then(d)
				}
				d.announce(presence{Gateway: "yard", Device: "van", State: online})
				c.lock.Device, c.lock.ID = "van", "LOCK"
				for range 2 { // the second attempt finds the cancellation of the first
					_, err := d.Send(d.Context(), d.kafka, c.lock, "test")
					if (err == nil) != (c.err == "") || !strings.Contains(fmt.Sprint(err), c.err) {
						d.Errorf("the error is %v, want %q", err, c.err)
					}
				}
				l, err := d.Commands(d.Context(), d.kafka, CommandQuery{})
				d.must(err)
				all := l.Commands("", "", time.Now())
				if (len(all) == 2) != (c.err == "") || all[len(all)-1].CancelRequested != c.cancelled {
					d.Errorf("the commands are %+v", all)
				}
			})
		})
	}
}

func TestDispatcherKeepsItsCopiesAndTakesAnyName(t *testing.T) {
	withDepots(t, func(d *depots) {
		d.announce(devicemsg.Presence{Gateway: "yard", State: devicemsg.Online},
			devicemsg.Presence{Gateway: "yard", Device: "DVES_1A", State: devicemsg.Online})
		d.discover("yard", "DVES_1A", "tasmota/plug")
		d.discover("depot", "other", "last")
		_, err := d.Send(d.Context(), d.kafka, NewCommand{Device: "plug", ID: "ON"}, "test")
		d.must(err)
		d.fake.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			for _, topic := range r.(*kmsg.FetchRequest).Topics {
				for _, name := range []string{systopic.Inventory, systopic.Presence} {
					if topic.TopicID == d.fake.TopicInfo(name).TopicID && topic.Partitions[0].FetchOffset == 0 {
						d.Errorf("%s is read again from its start", name)
					}
				}
			}
			return nil, nil, false
		})
		for _, name := range []string{"plug", "tasmota/plug", "DVES_1A", Address{Name: "tasmota/plug"}.ID()} {
			if p, err := d.Presence(d.Context(), d.kafka, name); p.Device != "DVES_1A" || p.State != "online" {
				d.Errorf("the presence of %s is %+v, %v", name, p, err)
			}
			l, err := d.Commands(d.Context(), d.kafka, CommandQuery{Device: name})
			if all := l.Commands("", "", time.Now()); len(all) != 1 {
				d.Errorf("the commands of %s are %+v, %v", name, all, err)
			}
		}
	})
}
