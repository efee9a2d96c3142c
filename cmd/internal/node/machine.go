package node

import (
	"context"
	"log/slog"
	"net"
	"time"

	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/machine"
	"sluice/core/replica"
	"sluice/core/vfs"
	"sluice/edge/listener"
)

// Machine is what a node uses of the computer that it runs on. Zero values select the operating system.
type Machine struct {
	FS     vfs.FS
	Listen func(addr string) (net.Listener, error)
	Dial   func(ctx context.Context, network, addr string) (net.Conn, error)
	Now    func() time.Time // the wall clock
	// Tune changes options of the replicas that the configuration file does not have.
	Tune func(*replica.Options)
}

// listen opens a listener for Kafka clients.
func (m Machine) listen(addr string) (net.Listener, error) {
	if m.Listen == nil {
		l, err := listener.Listen(addr)
		if err != nil {
			return nil, err
		}
		return quietListener{l}, nil
	}
	return m.Listen(addr)
}

func (m Machine) disk(logger *slog.Logger, dataDir string) (vfs.FS, error) {
	if m.FS == nil {
		return machine.Disk(logger, dataDir)
	}
	return m.FS, nil
}

func (m Machine) now() time.Time {
	if m.Now == nil {
		return machine.Now()
	}
	return m.Now()
}

// Run opens a node, calls ready once it serves clients, and stops it when ctx is done.
func Run(ctx context.Context, config coreconf.Core, logger *slog.Logger, ready func(Addresses)) error {
	return Machine{}.Run(ctx, config, logger, ready)
}
