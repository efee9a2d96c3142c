package edge

import (
	"errors"
	"path/filepath"

	"sluice/core/devicemsg"
	"sluice/core/vfs"
	"sluice/edge/command"
	"sluice/edge/device"
	"sluice/edge/presence"
)

// openTwoWay opens presence and commands if they are enabled, and returns their components. Senders find a device's
// gateway through presence, so commands imply it.
func (g *Gateway) openTwoWay(fs vfs.FS) (parts []Component, err error) {
	c := g.config
	if !c.Presence.Enabled && !c.Commands.Enabled {
		return nil, nil
	}
	if g.presence, err = presence.Open(c.Presence, presence.Options{
		FS: fs, File: filepath.Join(c.DataDir, presence.FileName), Gateway: g.name, Clock: &g.coreClock,
		Logger: g.logger.With("component", "presence"), Registered: g.devices.Has,
	}); err != nil {
		return nil, err
	}
	if parts = append(parts, Component{Name: "presence", Part: g.presence}); !c.Commands.Enabled {
		return parts, nil
	}
	if g.commands, err = command.Open(c.Commands, command.Options{
		FS: fs, File: filepath.Join(c.DataDir, command.FileName), Gateway: g.name, Machine: g.machine,
		Clock: &g.coreClock, Logger: g.logger.With("component", "commands"), Registration: g.registration,
		Mappings: g.mappings,
	}); err != nil {
		return nil, err
	}
	return append(parts, Component{Name: "commands", Part: g.commands}), nil
}

func (g *Gateway) registration(name string) command.Registration {
	instance, err := g.devices.Instance(name)
	return command.Registration{
		Instance: instance, Revoked: errors.Is(err, device.ErrRevoked), Unreadable: errors.Is(err, device.ErrBusy),
	}
}

// Commands returns the queue of commands, or nil if they are disabled.
func (g *Gateway) Commands() *command.Queue { return g.commands }

// Presence returns the devices' presence, or nil if it is disabled.
func (g *Gateway) Presence() *presence.Tracker { return g.presence }

// CoreClock returns the clock by which commands expire. The downlink verifies it.
func (g *Gateway) CoreClock() *devicemsg.Clock { return &g.coreClock }
