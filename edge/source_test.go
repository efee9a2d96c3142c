package edge

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	pahov3 "github.com/eclipse/paho.mqtt.golang"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/porttest"
	"sluice/core/record"
	"sluice/core/vfs"
	"sluice/edge/ingest"
	"sluice/edge/source"
)

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sourceConfig(t *testing.T, address string, filters ...string) Config {
	c := testConfig(t)
	c.MQTTSources = []source.Config{{Name: "site", Broker: "tcp://" + address, Filters: filters}}
	return c
}

func (g *gateway) source() source.Status { return g.Sources().Status().([]source.Status)[0] }

func (g *gateway) awaitValues(want ...string) {
	g.t.Helper()
	g.await(func() bool { return len(g.stored()) >= len(want) })
	same(g.t, storedValues(g.stored()), want...)
}

// storedReadings returns what the bridge decodes from the stored records, including readings without a value.
func (g *gateway) storedReadings() (all []payload.Reading) {
	for _, s := range g.stored() {
		m := payload.Message{Key: []byte(s.key), Value: []byte(s.value), Time: time.Now().UnixMilli()}
		for key, value := range s.headers {
			m.Headers = append(m.Headers, record.Header{Key: key, Value: []byte(value)})
		}
		var result decode.Result
		decode.Default().Decode(&m, &result)
		all = append(append(all, result.Readings...), result.Faults...)
	}
	return all
}

func listenLocally(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	failOn(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// acceptSource plays the broker up to the SUBACK, and returns the body of the CONNECT packet.
func acceptSource(t *testing.T, l net.Listener, present byte, granted ...byte) (*rawDevice, []byte) {
	t.Helper()
	nc, err := l.Accept()
	failOn(t, err)
	t.Cleanup(func() { _ = nc.Close() })
	d := &rawDevice{t: t, nc: nc, r: bufio.NewReader(nc), version: 4}
	_, connect := d.next()
	d.send(frame(0x20, []byte{present, 0}))
	_, subscribe := d.next()
	d.send(frame(0x90, append(subscribe[:2], granted...)))
	return d, connect
}

func TestSourceStoresOnceAcrossPowerCuts(t *testing.T) {
	t.Parallel()
	l, mem := listenLocally(t), vfs.NewMem()
	g := startGateway(t, mem, sourceConfig(t, l.Addr().String(), "#"))
	broker, _ := acceptSource(t, l, 0, 1)
	for id := range uint16(2) {
		broker.publish(publish{topic: "a", payload: "same", qos: 1, id: id + 1})
		broker.acked(puback, id+1)
	}
	fs, c := g.crashed(mem)
	g.mustStop()

	g = startGateway(t, fs, c)
	broker, _ = acceptSource(t, l, 1, 1)
	for _, p := range []publish{
		{payload: "same", id: 2, dup: true}, // its PUBACK was lost
		{payload: "same", id: 3, dup: true}, // it never arrived
		{payload: "same", id: 1},            // the id is used again
		{payload: "other", id: 2, dup: true},
	} {
		p.topic, p.qos = "a", 1
		broker.publish(p)
		broker.acked(puback, p.id)
	}
	same(t, storedValues(g.stored()), "same", "same", "same", "same", "other")
	if s := g.source(); s.Duplicates != 1 || s.Stored != 3 || s.SessionsLost != 0 {
		t.Fatalf("%+v", s)
	}
}

const pingreq, pingresp = 0xC0, 0xD0

func TestSourceStoresAnIdenticalMessageWhoseIDWasFree(t *testing.T) {
	t.Parallel()
	l := listenLocally(t)
	g := startGateway(t, vfs.NewMem(), sourceConfig(t, l.Addr().String(), "#"))
	broker, _ := acceptSource(t, l, 0, 1)
	message := publish{topic: "door", payload: "open", qos: 1, id: 1}
	broker.publish(message)
	broker.acked(puback, 1)
	if first, _, err := broker.read(); first != pingreq {
		t.Fatal(first, err)
	}
	broker.send(frame(pingresp, nil))
	broker.publish(publish{topic: "other", payload: "after the ping"})
	g.awaitValues("open", "after the ping")
	failOn(t, broker.nc.Close())

	broker, _ = acceptSource(t, l, 1, 1)
	message.dup = true
	for range 2 { // a new message whose first transmission was lost, and its retransmission
		broker.publish(message)
		broker.acked(puback, 1)
	}
	same(t, storedValues(g.stored()), "open", "after the ping", "open")
}

func TestSourceSendsRebirthRequestsToItsBroker(t *testing.T) {
	t.Parallel()
	l := listenLocally(t)
	c := sourceConfig(t, l.Addr().String(), "spBv1.0/#")
	c.Sparkplug.RequestRebirth = true
	startGateway(t, vfs.NewMem(), c)
	broker, _ := acceptSource(t, l, 0, 1)
	broker.publish(publish{topic: nodeData, payload: aliasData(1)})
	first, body := broker.next()
	if first != 0x30 || !strings.HasPrefix(string(body), "\x00\x10spBv1.0/g/NCMD/n") ||
		!strings.Contains(string(body), "Node Control/Rebirth") {
		t.Fatalf("got %#x %q", first, body)
	}
}

func TestSourceRecordsMessagesThatAreTooLarge(t *testing.T) {
	t.Parallel()
	l := listenLocally(t)
	g := startGateway(t, vfs.NewMem(), sourceConfig(t, l.Addr().String(), "#"))
	broker, _ := acceptSource(t, l, 0, 1)
	noise := make([]byte, 2<<20)
	_, _ = rand.Read(noise)
	for i, body := range []string{string(noise), strings.Repeat("x", 17<<20), "small"} {
		broker.publish(publish{topic: "camera", payload: body, qos: 1, id: uint16(i + 1)})
		broker.acked(puback, uint16(i+1))
	}
	all := g.stored()
	same(t, []string{all[0].key, all[0].headers["sluice.gap"], all[1].headers["sluice.gap"], all[2].value},
		"camera", "too large", "too large", "small")
	if s := g.source(); s.TooLarge != 2 || s.Stored != 1 {
		t.Fatalf("%+v", s)
	}
}

// The Things Stack has MQTT 3.1.1 and QoS 0 only.
func TestSourceOfTheThingsStack(t *testing.T) {
	t.Parallel()
	l := listenLocally(t)
	c := sourceConfig(t, l.Addr().String(), "v3/dairy@ttn/devices/+/up", "v3/other@ttn/#")
	c.MQTTSources[0].User, c.MQTTSources[0].Password = "dairy@ttn", "key"
	g := startGatewayWith(t, Options{FS: vfs.NewMem(), Name: "farm"}, c)
	broker, connect := acceptSource(t, l, 0, 0, 0x80)
	same(t, []string{string(connect)}, "\x00\x04MQTT\x04\xc0\x00\x3c\x00\x10sluice-farm-site\x00\x09dairy@ttn\x00\x03key")
	broker.publish(publish{topic: "v3/dairy@ttn/devices/barn/up", payload: `{"end_device_ids":{"device_id":"barn"},` +
		`"uplink_message":{"f_port":2,"decoded_payload":{"temperature":6.5}}}`})
	g.await(func() bool { return len(g.stored()) == 1 })
	r := g.storedReadings()[0]
	same(t, []string{r.Device, r.Measure, r.Value.String()}, "v3/dairy@ttn/devices/barn", "temperature", "6.5")
	same(t, g.source().QoS0, "v3/dairy@ttn/devices/+/up")
	same(t, g.Sources().Alarms(),
		`MQTT source site: the broker rejected the subscription to "v3/other@ttn/#"; check the user's permissions`)
}

func TestSourceExplainsAFailedConnection(t *testing.T) {
	t.Parallel()
	for response, want := range map[string]string{
		"\x20\x02\x00\x05":         "not authorized; check user and password",
		"\x20\x02\x00\x01":         "it does not support this MQTT version",
		"HTTP/1.1 400 Bad Request": "check the port",
	} {
		l := listenLocally(t)
		c := sourceConfig(t, l.Addr().String(), "#")
		c.MQTTSources[0].Version = "5"
		g := startGateway(t, vfs.NewMem(), c)
		nc, err := l.Accept()
		failOn(t, err)
		_, err = io.WriteString(nc, response)
		failOn(t, err)
		g.await(func() bool { return strings.Contains(g.source().Error, want) })
		g.mustStop() // also while it awaits the next CONNACK
		_ = nc.Close()
	}
}

// mosquitto is a real broker.
type mosquitto struct {
	t       *testing.T
	address string
	args    []string
	stop    func()

	mu  sync.Mutex
	log strings.Builder
}

// startMosquitto uses the default settings unless it is given lines for a configuration file.
func startMosquitto(t *testing.T, settings ...string) *mosquitto {
	if _, err := exec.LookPath("mosquitto"); err != nil {
		t.Skip("mosquitto is not installed")
	}
	port := strconv.Itoa(porttest.Reserve(t))
	m := &mosquitto{t: t, address: "127.0.0.1:" + port}
	if m.args = []string{"-v", "-p", port}; len(settings) > 0 {
		file := filepath.Join(t.TempDir(), "mosquitto.conf")
		settings = append([]string{"listener " + port + " 127.0.0.1", "allow_anonymous true", "user root"}, settings...)
		failOn(t, os.WriteFile(file, []byte(strings.Join(settings, "\n")+"\n"), 0o600))
		m.args = []string{"-v", "-c", file}
	}
	m.start()
	return m
}

func (m *mosquitto) Write(p []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.log.Write(p)
}

// awaitLog waits until the broker has logged a text n times since its start.
func (m *mosquitto) awaitLog(text string, n int) {
	m.t.Helper()
	(&gateway{t: m.t}).await(func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return strings.Count(m.log.String(), text) >= n
	})
}

func (m *mosquitto) start() {
	m.log.Reset()
	cmd := exec.Command("mosquitto", m.args...)
	cmd.Stderr = m
	failOn(m.t, cmd.Start())
	m.stop = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	m.t.Cleanup(m.stop)
	m.awaitLog(" running\n", 1)
}

func (m *mosquitto) publish(topic string, retain bool, payloads ...string) {
	m.t.Helper()
	client := pahov3.NewClient(pahov3.NewClientOptions().AddBroker("tcp://" + m.address).SetAutoReconnect(false))
	waitFor(m.t, client.Connect())
	defer client.Disconnect(1000)
	for _, p := range payloads {
		waitFor(m.t, client.Publish(topic, 1, retain, p))
	}
}

func numerals(from, to int) (all []string) {
	for i := from; i < to; i++ {
		all = append(all, strconv.Itoa(i))
	}
	return all
}

const subscribedLog = "Sending SUBACK to sluice-"

func TestSourceWithMosquitto(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"3.1.1", "5"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			m, fs := startMosquitto(t), vfs.NewMem()
			m.publish("state/door", true, "open")
			c := sourceConfig(t, m.address, "state/#", "data/#", "old/#")
			c.MQTTSources[0].Version = version
			g := startGateway(t, fs, c)
			want := []string{"open"}
			g.awaitValues(want...)
			first := g.stored()[0]
			same(t, []string{first.key, first.headers["mqtt.client"], first.headers[ingest.HeaderRetain]},
				"state/door", "site", "true")

			// The session keeps messages while the gateway is stopped, and the retained one is not stored again.
			g.mustStop()
			m.publish("data/a", false, numerals(0, 100)...)
			c.MQTTSources[0].Filters = []string{"state/#", "data/#"}
			g = startGateway(t, fs, c)
			m.awaitLog("Sending UNSUBACK", 1)
			m.publish("old/a", false, "unsubscribed")
			m.publish("data/a", false, "live")
			want = append(append(want, numerals(0, 100)...), "live")
			g.awaitValues(want...)

			// A full buffer leaves the messages with the broker.
			fs.SetFree(1 << 20)
			g.await(g.Buffer().Full)
			m.publish("data/a", false, numerals(100, 200)...)
			same(t, storedValues(g.stored()), want...)
			fs.SetFree(1 << 60)
			want = append(want, numerals(100, 200)...)
			g.awaitValues(want...)

			// By default, Mosquitto forgets sessions when it restarts.
			m.stop()
			m.start()
			m.awaitLog(subscribedLog, 1)
			m.publish("data/a", false, "after")
			g.awaitValues(append(want, "after")...)
			if s := g.source(); s.SessionsLost != 1 || s.Connections != 2 {
				t.Fatalf("%+v", s)
			}
		})
	}
}

func TestSourceWithMosquittoWhileBothRestart(t *testing.T) {
	t.Parallel()
	m, mem := startMosquitto(t, "persistence true", "persistence_location "+t.TempDir()+"/"), vfs.NewMem()
	g := startGateway(t, mem, sourceConfig(t, m.address, "#"))
	m.awaitLog(subscribedLog, 1)
	g.mustStop()
	want := numerals(0, 900)
	m.publish("data", false, want...)
	for round := range 4 { // both stop in the middle of the backlog
		g = startGateway(t, mem, g.config)
		g.await(func() bool { return g.source().Stored > 20 || len(g.stored()) == len(want) })
		if round%2 == 0 {
			m.stop()
			m.start()
		}
		g.mustStop()
	}
	g = startGateway(t, mem, g.config)
	m.publish("data", false, "last")
	g.awaitValues(append(want, "last")...)
}

func TestSourceWithMosquittoOverTLS(t *testing.T) {
	t.Parallel()
	certs := newCertificates(t)
	m := startMosquitto(t, "cafile "+certs.ca, "certfile "+certs.cert, "keyfile "+certs.key, "require_certificate true")
	c := sourceConfig(t, m.address, "$SYS/broker/version")
	c.MQTTSources[0].Broker = "ssl://" + m.address
	g := startGateway(t, vfs.NewMem(), c)
	g.await(func() bool { return strings.Contains(g.source().Error, "certificate") })
	g.mustStop()
	c.MQTTSources[0].TLS = source.TLS{CA: certs.ca, Cert: certs.cert, Key: certs.key}
	g = startGateway(t, vfs.NewMem(), c)
	m.awaitLog(subscribedLog, 1)
}

func TestWindowOfAGatewaySurvivesAPowerCut(t *testing.T) {
	t.Parallel()
	mem, c := vfs.NewMem(), testConfig(t)
	c.Routing = []ingest.Rule{{Filter: "#", Topic: "mqtt", Window: time.Hour}}
	g := startGateway(t, mem, c)
	message := func(id uint16) publish {
		return publish{topic: "tank/level", payload: fmt.Sprintf(`{"ts":1790000000,"value":%d}`, id), qos: 1, id: id}
	}
	d, _ := g.connect(4, hello{id: "dev"})
	for id := range uint16(3) {
		d.publish(message(id + 1))
		d.acked(puback, id+1)
	}
	fs, c := g.crashed(mem)
	g.mustStop()

	g = startGateway(t, fs, c)
	d, _ = g.connect(4, hello{id: "dev"})
	repeat := message(3)
	repeat.dup = true
	d.publish(repeat)
	d.acked(puback, 3)
	g.mustStop() // closes the window
	g = startGateway(t, fs, c)
	same(t, storedValues(g.stored()), `{"time":"2026-09-21T14:00:00.000Z","device":"tank","measure":"level",`+
		`"type":"number","value":2,"interval_ms":3605000,"window_ms":3600000,"count":3,"min":1,"max":3,"sum":6,`+
		`"first":1,"last":3,"first_ms":800000,"last_ms":800000}`)
}
