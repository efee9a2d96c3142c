package edge

import (
	"context"

	"sluice/core/vfs"
	"sluice/edge/device"
	"sluice/edge/internal/update"
	"sluice/edge/rejected"
)

type (
	// UpdateHost is what a gateway needs from its process to install artifacts.
	UpdateHost = update.Host
	// Launcher runs the packaged program or an update, and rolls back an update that fails.
	Launcher = update.Launcher
)

// ErrRestart ends a gateway so that its [Launcher] selects the program again.
var ErrRestart = update.ErrRestart

// cacheMarginBytes is what a busy buffer can write before the cache of artifacts has noticed the lack of space.
const cacheMarginBytes = 32 << 20

func (g *Gateway) openUpdates(fs vfs.FS) (err error) {
	c := &g.config
	if !c.Updates.Enabled() {
		return nil
	}
	if g.updater, err = update.Open(c.Updates, update.Options{
		FS: fs, DataDir: c.DataDir, Queue: g.commands, Logger: g.logger.With("component", "updates"), Listen: g.listen,
		FreeBytesMin: c.Buffer.ReserveBytes + c.Buffer.SegmentBytes + cacheMarginBytes, Login: g.logInTarget,
	}); err != nil {
		return err
	}
	if len(c.Updates.ProgramKeys) > 0 {
		g.door.WatchWith(g.updater.Accepted)
	}
	g.http.Show(Component{Name: "updates", Part: g.updater})
	return nil
}

// logInTarget authenticates a hawkBit client as a device, with its target token as the password.
func (g *Gateway) logInTarget(ctx context.Context, id, token, address string) (string, error) {
	user := ""
	if !g.devices.Open() {
		c := device.Credentials{Address: rejected.Host(address)}
		if token != "" {
			c.Name, c.Password = id, []byte(token)
		}
		login, err := g.devices.Login(ctx, c)
		if err != nil {
			g.refusals.Add(rejected.Device{Kind: "request", Client: id, Address: address, Reason: device.Detail(err)})
			return "", err
		}
		user = login.Name
	}
	name := g.presence.Name(user, id)
	if name == "" {
		return "", device.ErrUnknown
	}
	g.presence.Request(name)
	return name, nil
}

// UseUpdateHost lets a gateway with `updates` install artifacts. Call it before Run.
func (g *Gateway) UseUpdateHost(h UpdateHost) { g.updater.Use(h) }

// UpdateAlarms reports an installed update that cannot run.
func (g *Gateway) UpdateAlarms() []string { return g.updater.Alarms() }
