package sim

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/gateway"
	"sluice/cmd/internal/sim/simnet"
	"sluice/core/vfs"
	"sluice/edge/clock"
)

const mqttPort, gatewayHTTPPort = 1883, 8080

// These are of the gateway that workloads share.
const sharedName, sharedIP = "gateway", "10.2.0.1"

// gatewayMachine runs a gateway. Its directory has its name, and exists twice: on the simulated disk, and in the
// working directory for the bbolt files.
type gatewayMachine struct {
	*machine
	base gateway.Config
}

func (g *gatewayMachine) mqttAddr() string { return address(g.host, mqttPort) }
func (g *gatewayMachine) httpAddr() string { return address(g.host, gatewayHTTPPort) }

// ReadClock implements gateway.Clock. The real uptime would look like a wall clock that keeps jumping.
func (g *gatewayMachine) ReadClock() clock.Reading {
	return clock.Reading{Wall: time.Now().UnixMilli(), Running: time.Since(g.booted).Milliseconds()}
}

// Describe implements gateway.Clock.
func (g *gatewayMachine) Describe(r *fleet.Report) {
	r.Uptime, r.Disk, r.Clock.Synchronised = int64(time.Since(g.started).Seconds()), fleet.Disk{}, g.clockError == 0
}

// useGateway adds the gateway that workloads share, unless the run has it. They call it in their constructors.
func (w *world) useGateway() *gatewayMachine {
	if w.gateway == nil {
		w.gateway = w.newGateway(sharedName, sharedIP, func(c *gateway.Config) { w.configureGateway(c, sharedIP) })
	}
	return w.gateway
}

// configureGateway lets the workloads configure the shared gateway, or one of its servers.
func (w *world) configureGateway(c *gateway.Config, ip string) {
	for _, l := range w.workloads {
		if l, ok := l.(interface{ configureGateway(*gateway.Config, string) }); ok {
			l.configureGateway(c, ip)
		}
	}
}

// gatewayHosts returns the hosts of the shared gateway.
func (w *world) gatewayHosts() (hosts []*simnet.Host) {
	if w.gateway != nil {
		hosts = append(hosts, w.gateway.host)
	}
	if w.replicated != nil {
		for _, s := range w.replicated.servers {
			hosts = append(hosts, s.host)
		}
	}
	return hosts
}

// newGateway returns a gateway that calls configure before each start.
func (w *world) newGateway(name, ip string, configure func(*gateway.Config)) *gatewayMachine {
	g := &gatewayMachine{w.newMachine(name, ip), gateway.Default()}
	check(os.MkdirAll(name, 0o700))
	base := &g.base
	base.Name, base.DataDir, base.AllowAnonymous = name, name, new(true)
	base.MQTT.Listen, base.HTTP.Listen = g.mqttAddr(), g.httpAddr()
	base.Report.Interval = 0 // so that a backlog need not wait for one
	base.Buffer.SegmentBytes, base.Buffer.ReserveBytes = 64<<10, 256<<10
	base.Buffer.Linger = pick(w, 0, 0, 20*time.Millisecond)
	base.Uplink.Linger = pick(w, 0, 50*time.Millisecond, 500*time.Millisecond)
	base.Uplink.Compression = pick(w, "none", "snappy", "snappy", "gzip")
	base.UseNetwork(g.host)
	base.UseClock(g)
	g.program = func(ctx context.Context, fs vfs.FS, logger *slog.Logger) error {
		c := g.base
		c.Uplink.Core = w.addresses(kafkaPort)
		configure(&c)
		check(c.Validate())
		return gateway.Run(ctx, fs, c, logger, func(string) { g.ready = true })
	}
	g.ended, g.pausePlaces = g.releaseFileLocks, gatewayPausePlaces
	return g
}

// releaseFileLocks replaces the gateway's real files by copies, because a killed gateway still has them locked.
func (g *gatewayMachine) releaseFileLocks() {
	for _, name := range must(filepath.Glob(filepath.Join(g.base.DataDir, "*.db"))) {
		data := must(os.ReadFile(name))
		check(os.Remove(name))
		check(os.WriteFile(name, data, 0o600))
	}
	// A kill while the sessions are read must not count as a crash that the file has caused.
	check(os.RemoveAll(filepath.Join(g.base.DataDir, "sessions.db.opening")))
}

// mqtt returns a client of the gateway on a new machine. It is not connected yet, and reconnects by itself.
func (g *gatewayMachine) mqtt(clientID string, configure func(*paho.ClientOptions)) paho.Client {
	dial := dialer(g.w.host(clientID), time.Second)
	o := paho.NewClientOptions().AddBroker(fmt.Sprint("tcp://", g.mqttAddr())).SetClientID(clientID).
		SetProtocolVersion(4).SetKeepAlive(4 * time.Second).SetPingTimeout(2 * time.Second).
		SetConnectTimeout(2 * time.Second).SetMaxReconnectInterval(time.Second).
		SetConnectRetry(true).SetConnectRetryInterval(500 * time.Millisecond).
		SetCustomOpenConnectionFn(func(to *url.URL, _ paho.ClientOptions) (net.Conn, error) {
			return dial(context.Background(), "tcp", to.Host)
		})
	if configure != nil {
		configure(o)
	}
	return paho.NewClient(o)
}
