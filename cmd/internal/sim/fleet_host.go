package sim

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/gateway"
	"sluice/core/vfs"
	"sluice/core/wait"
)

// These files are relative to a host's directory.
const (
	configFile, usersFile, passwordFile = "edge.yaml", "users.yaml", "device.password"
	caFile, certificateFile             = "data/identity/ca.pem", "data/identity/gateway.pem"
	devicesFile                         = "data/identity/gateway-devices.pem"
)

const mqttTLSPort = 8883

// remote is the host of a gateway that is configured by `sluice-edge join`, with one device.
type remote struct {
	*gatewayMachine
	s     *sweep
	trial *trial // nil if the host only prepares one
	dir   string
	// outage is how far the clocks may advance while the power is off.
	outage time.Duration

	enable         func() // starts the service, now and after each boot
	down           bool
	command, child *process // `sluice-edge join`, and the launcher's child
	version        string   // of the program that serves
	executed       int      // programs that the launcher has tried to start

	onWrite func(op vfs.Op, file string) // may be nil

	retired      bool
	published    int64
	acknowledged []int64
	// The device also receives commands, and works on them before each reading. Both may be nil.
	onCommand paho.MessageHandler
	work      func(paho.Client)
}

func (s *sweep) newRemote() *remote {
	n := len(s.hosts)
	h := &remote{s: s, gatewayMachine: s.newGateway(fmt.Sprint("gw", n), fmt.Sprintf("10.2.%d.%d", n/250, n%250+1), nil)}
	h.dir = "/proc/self/cwd/" + h.name // absolute, and the same in every run
	h.base.DataDir, h.base.AllowAnonymous, h.base.Report = h.path("data"), nil, gateway.Default().Report
	h.base.UseNetwork(h)
	h.base.UseKeys(h)
	check(os.MkdirAll(path.Dir(h.path(caFile)), 0o700))
	h.program = func(ctx context.Context, _ vfs.FS, logger *slog.Logger) error {
		return h.launch(ctx, logger, packagedVersion, "")
	}
	h.ended, h.enable, h.clockError = h.endChild, h.holdDown(), s.skipped
	s.hosts = append(s.hosts, h)
	go h.runDevice()
	return h
}

func (h *remote) path(name string) string { return path.Join(h.dir, name) }

// read returns nil for a missing file.
func (h *remote) read(name string) []byte {
	text, _ := vfs.ReadFile(h.disk.mem, h.path(name))
	return text
}

// launch is the main function of sluice-edge.
func (h *remote) launch(ctx context.Context, logger *slog.Logger, version, hash string) error {
	c := conf.Copy(h.base)
	if err := conf.Parse(configFile, h.read(configFile), &c); err != nil {
		return err
	}
	c.Version, c.Devices.Topic = version, "" // the list of devices is on the real disk
	if version == offlineVersion {
		c.Uplink.Core = []string{address(h.host, kafkaPort)}
	}
	p := gateway.Process{FS: h.fs(), Program: hash, Exec: h.exec}
	return p.Launch(ctx, c, logger, func(string) { h.ready, h.version = true, version })
}

// spawn runs a program in a process of its own. exited is closed when it returns, but not if it is killed.
func (h *remote) spawn(program func()) (p *process, exited <-chan struct{}) {
	p, done := h.w.newProcess(), make(chan struct{})
	p.ClockError = int64(h.clockError)
	go func() {
		enter(&p.goroutines)
		program()
		p.Dead = true
		close(done)
	}()
	return p, done
}

// endChild is called when the launcher or its child has ended.
func (h *remote) endChild() {
	if h.child != nil {
		h.child.Dead = true
	}
	h.child, h.version = nil, ""
	h.host.CloseAll()
	h.releaseFileLocks()
}

// Listen implements gateway.Network.
func (h *remote) Listen(addr string) (net.Listener, error) { return h.host.Listen(addr) }

// Dial implements gateway.Network.
func (h *remote) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	t, node := h.trial, slices.Index(h.s.addresses(gatewaysPort), addr)
	if t == nil || node < 0 || !t.procedure.dialling() {
		return h.host.Dial(ctx, network, addr)
	}
	t.step(message, "connect", h.s.nodes[node])
	conn, err := h.host.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &steppedConn{Conn: conn, t: t, node: h.s.nodes[node]}, nil
}

// NewKey implements gateway.Keys.
func (*remote) NewKey() (crypto.Signer, error) {
	return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
}

// mirrored is a simulated disk whose certificates and settings are also visible through package os. Only their readers
// use that package, because such files are often read-only.
type mirrored struct {
	unlocked
	h *remote
}

func (h *remote) fs() vfs.FS { return mirrored{unlocked{h.disk.fs}, h} }

var mirroredFiles = []string{configFile, usersFile, caFile, certificateFile, devicesFile}

func (m mirrored) Rename(from, to string) error {
	err := m.unlocked.Rename(from, to)
	if slices.Contains(mirroredFiles, strings.TrimPrefix(to, m.h.dir+"/")) {
		m.h.mirror()
	}
	return err
}

// mirror makes the real files equal to the simulated ones.
func (h *remote) mirror() {
	for _, name := range mirroredFiles {
		text := h.read(name)
		old, err := os.ReadFile(h.path(name))
		switch {
		case text == nil:
			check(os.RemoveAll(h.path(name)))
		case err != nil || !bytes.Equal(text, old):
			check(os.WriteFile(h.path(name), text, 0o600))
			check(os.Chtimes(h.path(name), time.Time{}, time.Now())) // the real time may not have advanced
		}
	}
}

// runDevice publishes each reading once, until the host is retired.
func (h *remote) runDevice() {
	for ; !h.retired; time.Sleep(500 * time.Millisecond) {
		if !h.ready {
			continue
		}
		client := h.mqtt("device", h.configureDevice)
		if token := client.Connect(); token.Wait() && token.Error() != nil {
			h.w.logf("the device of %s cannot connect: %v", h.name, token.Error())
			continue
		}
		subscribed := h.onCommand == nil || succeeds(client.Subscribe("$sluice/commands/+", 1, h.onCommand))
		for ; subscribed && client.IsConnectionOpen(); time.Sleep(h.w.between(100*time.Millisecond, time.Second)) {
			if h.work != nil {
				h.work(client)
			}
			h.published++
			if !succeeds(client.Publish("meter", 1, false, h.w.numbered(h.name, h.published, 0))) || h.retired {
				break
			}
			h.acknowledged = append(h.acknowledged, h.published)
		}
		client.Disconnect(0)
	}
}

func succeeds(t paho.Token) bool { return t.WaitTimeout(time.Second) && t.Error() == nil }

// configureDevice makes the device verify the gateway's certificate and authenticate, if `join` has created a password.
func (h *remote) configureDevice(o *paho.ClientOptions) {
	o.SetAutoReconnect(false).SetConnectRetry(false)
	password, open := h.read(passwordFile), o.CustomOpenConnectionFn
	if password == nil {
		return
	}
	config := &tls.Config{ServerName: h.host.IP(), RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(h.s.root)
	o.SetUsername("device").SetPassword(strings.TrimSpace(string(password)))
	o.SetCustomOpenConnectionFn(func(_ *url.URL, o paho.ClientOptions) (net.Conn, error) {
		conn, err := open(&url.URL{Host: address(h.host, mqttTLSPort)}, o)
		if err != nil {
			return nil, err
		}
		return tls.Client(conn, config), nil
	})
}

// until waits for a condition that costs nothing to check.
func until(ctx context.Context, what string, done func() bool) error {
	for !done() {
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf("timed out waiting for %s", what)
		}
	}
	return nil
}

// forwards waits until a reading that the device has yet to publish is in the core.
func (h *remote) forwards(ctx context.Context) error {
	last := h.published
	return until(ctx, "a new reading in the core", func() bool { return h.s.arrived[h.name] > last })
}

// retire switches the host off permanently, once it has forwarded a new reading. Later ones stay in its buffer.
func (h *remote) retire(ctx context.Context) error {
	err := h.forwards(ctx)
	h.retired = true
	h.acknowledged = slices.DeleteFunc(h.acknowledged, func(n int64) bool { return n > h.s.arrived[h.name] })
	h.holdDown()
	h.kill()
	return err
}
