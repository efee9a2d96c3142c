package node

import (
	"context"
	"fmt"
	"net"
	"time"
)

// startGrace is how long clients may connect to a node that does not serve them yet. Most starts are over by then.
const startGrace = 3 * time.Second

// clientPort is a Kafka port that can be closed and opened again before it is used.
type clientPort struct {
	net.Listener
	addr net.Addr
}

// Addr may be called while the port is opened again.
func (p *clientPort) Addr() net.Addr { return p.addr }

// refuseClientsUntil closes the Kafka ports if the node takes long to start, as when it waits to join. The function
// that it returns opens them again, and calls serve. Clients look for another leader or coordinator when a connection
// is refused. After a timeout or a reset, some try the same node for ever.
func (n *instance) refuseClientsUntil(
	serve func(context.Context) error,
) (run func(context.Context) error, stop func()) {
	var fixed []clientListener // another process could get a port that the system has chosen
	for _, l := range n.listeners {
		if _, port, _ := net.SplitHostPort(l.config.Listen); port != "0" {
			fixed = append(fixed, l)
		}
	}
	closed := make(chan struct{})
	timer := time.AfterFunc(startGrace, func() {
		defer close(closed)
		for _, l := range fixed {
			_ = l.port.Close() // nothing was accepted
		}
	})
	run = func(ctx context.Context) error {
		if timer.Stop() {
			return serve(ctx)
		}
		<-closed
		for i, l := range fixed {
			reopened, err := n.machine.listen(l.config.Listen)
			if err != nil {
				for _, earlier := range fixed[:i] {
					_ = earlier.port.Close()
				}
				return fmt.Errorf("listen for Kafka clients (%s): %w", l.Name, err)
			}
			l.port.Listener = reopened
		}
		return serve(ctx)
	}
	return run, func() { timer.Stop() }
}
