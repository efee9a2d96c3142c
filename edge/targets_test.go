package edge

import (
	"bufio"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pahov3 "github.com/eclipse/paho.mqtt.golang"

	"sluice/core/payload"
	"sluice/core/vfs"
	"sluice/edge/ingest"
	targets "sluice/edge/internal/publish"
)

func targetConfig(c Config, address, version, topic string) Config {
	c.MQTTTargets = []targets.Config{{Name: "out", Broker: "tcp://" + address, Version: version}}
	c.Routing = []ingest.Rule{{Filter: "#", Topic: "mqtt", Publish: []ingest.Publish{{Target: "out", Topic: topic}}}}
	return c
}

func (g *gateway) target() targets.Status { return g.publisher.Status().([]targets.Status)[0] }

// subscriber collects "TOPIC PAYLOAD" of the messages of a filter.
func (m *mosquitto) subscriber(filter string) (received func() []string) {
	var mu sync.Mutex
	var all []string
	client := pahov3.NewClient(pahov3.NewClientOptions().AddBroker("tcp://" + m.address).SetAutoReconnect(false))
	waitFor(m.t, client.Connect())
	m.t.Cleanup(func() { client.Disconnect(0) })
	waitFor(m.t, client.Subscribe(filter, 1, func(_ pahov3.Client, message pahov3.Message) {
		mu.Lock()
		defer mu.Unlock()
		all = append(all, message.Topic()+" "+string(message.Payload()))
	}))
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(all)
	}
}

func (g *gateway) awaitSame(got func() []string, want ...string) {
	g.t.Helper()
	g.await(func() bool { return len(got()) >= len(want) })
	same(g.t, got(), want...)
}

func TestTargetGetsEveryMessageAfterAnOutageAndAPowerCut(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"3.1.1", "5"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			m, mem := startMosquitto(t), vfs.NewMem()
			m.publish("", false) // Mosquitto ignores SIGTERM until it serves
			m.stop()
			g := startGateway(t, mem, targetConfig(testConfig(t), m.address, version, "site/${2..}"))
			d, _ := g.connect(4, hello{id: "dev"})
			var want []string
			for _, n := range numerals(0, 300) {
				d.stores("plant/7/t", n)
				want = append(want, "site/7/t "+n)
			}
			g.await(func() bool { return g.target().Queued == 300 && g.target().Error != "" })
			fs, c := g.crashed(mem)
			g.mustStop()

			m.start()
			received := m.subscriber("#")
			g = startGateway(t, fs, c)
			g.awaitSame(received, want...)
			g.await(func() bool { return g.target().Queued == 0 })
			g.mustStop()

			// A clean restart repeats nothing. Polled readings are published one by one.
			g = startGateway(t, fs, c)
			g.post("/v1/ingest/plant/8/t", "text/plain", "last")
			failOn(t, g.door.PutReadings(&ingest.Input{Topic: "modbus/meter", Time: time.Now()},
				[]payload.Reading{{Device: "meter", Measure: "volts", Value: payload.Int(230)}}))
			g.awaitSame(received, append(want, "site/8/t last", `site/meter/volts {"time":"1970-01-01T00:00:00.000Z",`+
				`"device":"meter","measure":"volts","type":"integer","value":230}`)...)
		})
	}
}

func TestTargetAndSourceOnOneBrokerFormNoLoop(t *testing.T) {
	t.Parallel()
	m := startMosquitto(t)
	c := targetConfig(sourceConfig(t, m.address, "#"), m.address, "", "")
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "set version: 5") {
		t.Fatalf("a source with MQTT 3.1.1: %v", err)
	}
	c.MQTTSources[0].Version = "5"
	received := m.subscriber("#")
	g := startGateway(t, vfs.NewMem(), c)
	m.awaitLog(subscribedLog, 1)
	g.post("/v1/ingest/door", "", "open")
	g.awaitSame(received, "door open")
	m.publish("door", false, "open")
	g.awaitValues("open", "open")
	g.post("/v1/ingest/end", "", "1")
	g.await(func() bool { return g.source().Own == 2 })
	g.awaitSame(received, "door open", "door open", "end 1")
	same(t, storedValues(g.stored()), "open", "open", "1")
	if s := g.target(); s.Echoes != 1 {
		t.Fatalf("%+v", s)
	}
}

func TestRetainedStateAtATargetFollowsItsSource(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"3.1.1", "5"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			site, cloud := startMosquitto(t), startMosquitto(t)
			site.publish("pump", true, "running")
			site.publish("alarm", true, "flood")
			c := targetConfig(sourceConfig(t, site.address, "#"), cloud.address, "", "")
			c.MQTTSources[0].Version = version
			g := startGateway(t, vfs.NewMem(), c)
			g.await(func() bool { return g.target().Published == 2 })
			site.publish("pump", true, "running", "tripped") // the first is a new reading of the same value
			site.publish("alarm", true, "")
			site.publish("event", false, "1")
			g.await(func() bool { return g.target().Published == 6 })
			received := cloud.subscriber("#")
			cloud.publish("end", false, "1")
			g.awaitSame(received, "pump tripped", "end 1")
		})
	}
}

func TestDeadTargetHoldsNoSegmentOfTheBuffer(t *testing.T) {
	t.Parallel()
	c := targetConfig(testConfig(t), listenLocally(t).Addr().String(), "", "") // it never responds
	c.Buffer.SegmentBytes, c.MQTTTargets[0].BudgetBytes = segmentMin, 1<<20
	g := startGateway(t, vfs.NewMem(), c)
	d, _ := g.connect(4, hello{id: "dev"})
	for range 60 {
		d.stores("camera", strings.Repeat("x", 30<<10))
	}
	g.Buffer().Confirm(g.Buffer().Synced())
	g.await(func() bool { return g.Log().Bytes() < 4*segmentMin })
	if s := g.target(); s.Dropped == 0 || s.Dropped+s.Queued != 60 || s.QueuedBytes > 1<<20 {
		t.Fatalf("%+v", s)
	}
	same(t, g.TargetAlarms(), "MQTT target out lost messages in the last hour; see mqtt_targets in /status")
}

func TestTargetSkipsAMessageThatItsBrokerRejects(t *testing.T) {
	t.Parallel()
	m := startMosquitto(t, "max_packet_size 1000")
	received := m.subscriber("#")
	g := startGateway(t, vfs.NewMem(), targetConfig(testConfig(t), m.address, "", "${2}"))
	g.post("/v1/ingest/a/large", "", strings.Repeat("x", 1000))
	g.post("/v1/ingest/empty", "", "1")
	g.post("/v1/ingest/a/small", "", "2")
	g.awaitSame(received, "small 2")
	if s := g.target(); s.Rejected != 2 || s.Dropped != 0 {
		t.Fatalf("%+v", s)
	}
}

// With MQTT 3.1.1, a broker can only close the connection.
func TestTargetFindsTheMessageThatEndsItsConnections(t *testing.T) {
	t.Parallel()
	l := listenLocally(t)
	g := startGateway(t, vfs.NewMem(), targetConfig(testConfig(t), l.Addr().String(), "3.1.1", ""))
	g.post("/v1/ingest/denied", "", "1")
	g.post("/v1/ingest/allowed", "", "2")
	for {
		broker := acceptTarget(t, l)
		if _, body := broker.next(); strings.Contains(string(body), "allowed") {
			break
		}
		failOn(t, broker.nc.Close())
	}
	if s := g.target(); s.Rejected != 1 || !strings.Contains(s.Reason, `"denied"`) {
		t.Fatalf("%+v", s)
	}
}

func acceptTarget(t *testing.T, l net.Listener) *rawDevice {
	nc, err := l.Accept()
	failOn(t, err)
	t.Cleanup(func() { _ = nc.Close() })
	d := &rawDevice{t: t, nc: nc, r: bufio.NewReader(nc), version: 4}
	d.next()
	d.send(frame(0x20, []byte{0, 0}))
	return d
}

func TestTargetKeepsItsQueueWhileItMayPublishNothing(t *testing.T) {
	t.Parallel()
	acl := filepath.Join(t.TempDir(), "acl")
	failOn(t, os.WriteFile(acl, []byte("topic read #\n"), 0o600))
	m := startMosquitto(t, "acl_file "+acl)
	g := startGateway(t, vfs.NewMem(), targetConfig(testConfig(t), m.address, "", ""))
	d, _ := g.connect(4, hello{id: "dev"})
	for _, n := range numerals(0, 150) {
		d.stores("plant", n)
	}
	d.stores("secret", "1")
	d.stores("plant", "last")
	g.await(func() bool { return strings.Contains(g.target().Error, `topic "plant": not authorized`) })

	m.stop()
	failOn(t, os.WriteFile(acl, []byte("topic plant\n"), 0o600))
	m.start()
	g.await(func() bool { return g.target().Published+g.target().Rejected == 152 })
	if s := g.target(); s.Rejected != 1 || s.Queued != 0 || !strings.Contains(s.Reason, `"secret"`) {
		t.Fatalf("%+v", s)
	}
}
