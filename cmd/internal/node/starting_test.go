package node

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice/cmd/internal/coreconf"
)

// countedListener counts the open listeners.
type countedListener struct {
	net.Listener
	open *atomic.Int32
}

func (l countedListener) Close() error {
	l.open.Add(-1)
	return nil
}

func TestKafkaPortIsClosedWhileTheNodeWaits(t *testing.T) {
	for waits, want := range map[time.Duration]int32{startGrace / 2: 1, 2 * startGrace: 0} {
		synctest.Test(t, func(t *testing.T) {
			var open atomic.Int32
			listen := func(string) (net.Listener, error) {
				open.Add(1)
				return countedListener{open: &open}, nil
			}
			first, _ := listen("")
			n := &instance{machine: Machine{Listen: listen}, listeners: []clientListener{
				{config: coreconf.Listener{Listen: ":9092"}, port: &clientPort{Listener: first}},
			}}
			var serving int32
			run, stop := n.refuseClientsUntil(func(context.Context) error {
				serving = open.Load()
				return nil
			})
			defer stop()
			time.Sleep(waits)
			waiting := open.Load()
			if err := run(t.Context()); err != nil || waiting != want || serving != 1 {
				t.Errorf("after %v: %d ports were open, and then %d: %v", waits, waiting, serving, err)
			}
		})
	}
}
