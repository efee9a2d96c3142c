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

	"sluice/cmd/internal/gateway"
	"sluice/core/vfs"
	"sluice/edge/clock"
)

const (
	mqttPort, gatewayHTTPPort = 1883, 8080
	// gatewayDir exists twice: on the simulated disk, and in the working directory for the bbolt files.
	gatewayDir = "gateway"
)

// gatewayMachine is the run's gateway, which all workloads share.
type gatewayMachine struct{ *machine }

func (g *gatewayMachine) mqttAddr() string { return address(g.host, mqttPort) }
func (g *gatewayMachine) httpAddr() string { return address(g.host, gatewayHTTPPort) }

// ReadClock implements gateway.Clock. The real uptime would look like a wall clock that keeps jumping.
func (g *gatewayMachine) ReadClock() clock.Reading {
	return clock.Reading{Wall: time.Now().UnixMilli(), Running: time.Since(g.w.trace.began).Milliseconds()}
}

// useGateway adds a gateway to the run, unless it has one. Workloads call it in their constructors.
func (w *world) useGateway() *gatewayMachine {
	if w.gateway != nil {
		return w.gateway
	}
	g := &gatewayMachine{w.newMachine("gateway", "10.2.0.1")}
	check(os.MkdirAll(gatewayDir, 0o700))
	base := gateway.Default()
	base.Name, base.DataDir, base.AllowAnonymous = g.name, gatewayDir, new(true)
	base.MQTT.Listen, base.HTTP.Listen = g.mqttAddr(), g.httpAddr()
	base.Report.Interval = 0 // reports describe the real machine
	base.Buffer.SegmentBytes, base.Buffer.ReserveBytes = 64<<10, 256<<10
	base.Buffer.Linger = pick(w, 0, 0, 20*time.Millisecond)
	base.Uplink.Linger = pick(w, 0, 50*time.Millisecond, 500*time.Millisecond)
	base.Uplink.Compression = pick(w, "none", "snappy", "snappy", "gzip")
	base.UseNetwork(g.host)
	base.UseClock(g)
	g.program = func(ctx context.Context, fs vfs.FS, logger *slog.Logger) error {
		c := base
		c.Uplink.Core = w.addresses(kafkaPort)
		for _, l := range w.workloads {
			if l, ok := l.(interface{ configureGateway(*gateway.Config, string) }); ok {
				l.configureGateway(&c, g.host.IP())
			}
		}
		check(c.Validate())
		return gateway.Run(ctx, fs, c, logger, func(string) { g.ready = true })
	}
	g.ended = releaseFileLocks
	w.gateway = g
	return g
}

// releaseFileLocks replaces the gateway's real files by copies, because a killed gateway still has them locked.
func releaseFileLocks() {
	for _, name := range must(filepath.Glob(filepath.Join(gatewayDir, "*.db"))) {
		data := must(os.ReadFile(name))
		check(os.Remove(name))
		check(os.WriteFile(name, data, 0o600))
	}
	// A kill while the sessions are read must not count as a crash that the file has caused.
	check(os.RemoveAll(filepath.Join(gatewayDir, "sessions.db.opening")))
}

// mqtt returns a client of the gateway on a new machine. It is not connected yet, and reconnects by itself.
func (w *world) mqtt(clientID string, configure func(*paho.ClientOptions)) paho.Client {
	dial := dialer(w.host(clientID), time.Second)
	o := paho.NewClientOptions().AddBroker(fmt.Sprint("tcp://", w.gateway.mqttAddr())).SetClientID(clientID).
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
