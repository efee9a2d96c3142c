package edge

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice/core/devicemsg"
	"sluice/core/vfs"
)

// command plays the downlink. The result waits for the command's final state.
func (g *gateway) command(c devicemsg.Command) (outcome func() string) {
	g.t.Helper()
	c.ID = devicemsg.NewID()
	value, err := c.Encode()
	failOn(g.t, err)
	q, now := g.Commands(), time.Now()
	g.CoreClock().Observe(now, now)
	offset := q.Position().Next
	records := []devicemsg.Record{{Offset: offset, Appended: now, Value: value}}
	failOn(g.t, q.Accept(g.t.Context(), records, offset+1, false))
	claim, err := q.Claim(g.t.Context())
	failOn(g.t, err)
	q.Claimed(claim)
	return func() (result string) {
		g.await(func() bool {
			statuses, _, _ := q.Reports(1 << 20)
			for _, s := range statuses {
				if s.ID == c.ID && s.Final {
					result = strings.TrimSpace(fmt.Sprintf("%s %s%s", s.State, s.Reason, s.Response))
				}
			}
			return result != ""
		})
		return result
	}
}

func TestSourceDeliversCommandsToMosquitto(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"3.1.1", "5"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			m := startMosquitto(t)
			c := sourceConfig(t, m.address, "stat/#")
			c.Commands.Enabled, c.MQTTSources[0].Version, c.MQTTSources[0].Commands = true, version, []string{"cmnd/#"}
			received := m.subscriber("cmnd/#")
			g := startGateway(t, vfs.NewMem(), c)
			impostor, _ := g.connect(4, hello{id: "site"})
			impostor.subscribe("#", 1)
			on := devicemsg.Command{Device: "site", Topic: "cmnd/lamp/POWER", Payload: []byte("ON")}
			same(t, []string{g.command(on)()}, "delivered")
			on.ResponseTopic = "stat/lamp/POWER"
			outcome := g.command(on)
			g.awaitSame(received, "cmnd/lamp/POWER ON", "cmnd/lamp/POWER ON")
			m.publish("stat/lamp/POWER", false, "is on")
			same(t, []string{outcome()}, "succeeded is on")
			same(t, []string{g.command(devicemsg.Command{Device: "site", Topic: "other"})()},
				`refused topic "other": a command for an MQTT source needs a topic that matches the source's `+
					`commands setting ["cmnd/#"]`)
		})
	}
}

func TestSourceRepeatsACommandThatItsBrokerDidNotAcknowledge(t *testing.T) {
	t.Parallel()
	l := listenLocally(t)
	c := sourceConfig(t, l.Addr().String(), "#")
	c.Commands.Enabled, c.MQTTSources[0].Commands = true, []string{"#"}
	g := startGateway(t, vfs.NewMem(), c)
	outcome := g.command(devicemsg.Command{Device: "site", Topic: "valve", Payload: []byte("open")})
	broker, _ := acceptSource(t, l, 0, 1)
	broker.next()
	failOn(t, broker.nc.Close())
	broker, _ = acceptSource(t, l, 1, 1)
	broker.gets("valve", "open")
	same(t, []string{outcome()}, "delivered")
}

func TestSparkplugMetricIsWrittenByName(t *testing.T) {
	t.Parallel()
	const birth, commands = "spBv1.0/g/NBIRTH/n", "spBv1.0/g/NCMD/n"
	write := devicemsg.Command{Device: "g/n", Payload: []byte(`{"offset":-88}`)} // the value in aliasData
	t.Run("own broker", func(t *testing.T) {
		c := testConfig(t)
		c.Commands.Enabled, c.Sparkplug.Writable = true, "g/#"
		g := startGateway(t, vfs.NewMem(), c)
		outcome := g.command(write) // it waits for the birth
		node, _ := g.connect(4, hello{id: "n", clean: true})
		node.subscribe(commands, 0)
		g.post("/v1/ingest/"+birth, "", aliasBirth(0))
		if _, body := node.next(); !strings.Contains(string(body), "offset\x10\x01") ||
			!strings.HasSuffix(string(body), fromHex("200250a8ffffff0f")) {
			t.Fatalf("got %q", body)
		}
		node.stores(nodeData, aliasData(1))
		same(t, []string{outcome(), g.command(devicemsg.Command{Device: "g/n", Payload: []byte(`{"offset":1e9}`)})()},
			"succeeded", `refused metric "offset": "1e+09" is not a valid Int16`)
	})
	t.Run("behind a source, after a restart", func(t *testing.T) {
		m, fs := startMosquitto(t), vfs.NewMem()
		c := sourceConfig(t, m.address, birth, nodeData)
		c.Commands.Enabled, c.Sparkplug.Writable = true, "g/n"
		received := m.subscriber(commands)
		g := startGateway(t, fs, c)
		m.awaitLog(subscribedLog, 1)
		m.publish(birth, false, aliasBirth(0))
		g.awaitValues(aliasBirth(0))
		g.mustStop()
		g = startGateway(t, fs, c)
		g.await(func() bool { return g.Sources().Endpoint("site") != "" })
		outcome := g.command(write)
		g.await(func() bool { return len(received()) == 1 })
		m.publish(nodeData, false, aliasData(1))
		same(t, []string{outcome()}, "succeeded")
	})
}
