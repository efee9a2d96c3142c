package edge

import (
	"path/filepath"

	"sluice/core/devicemsg"
	"sluice/core/vfs"
	"sluice/edge/internal/shadow"
)

// openShadows must run after openTwoWay.
func (g *Gateway) openShadows(fs vfs.FS) (err error) {
	if !g.config.Shadows.Enabled {
		return nil
	}
	if g.shadows, err = shadow.Open(shadow.Options{
		FS: fs, File: filepath.Join(g.config.DataDir, shadow.FileName), Gateway: g.name, Now: g.clock.Now,
		Instance: g.devices.Instance, Logger: g.logger.With("component", "shadows"), Config: g.config.Shadows,
	}); err != nil {
		return err
	}
	g.commands.Handle(devicemsg.ShadowReceiver, g.shadows.Apply)
	return nil
}

// Shadows returns the devices' shadows, for the downlink, or nil if they are disabled.
func (g *Gateway) Shadows() *shadow.Store { return g.shadows }
