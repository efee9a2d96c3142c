package gateway

import (
	"context"
	"crypto"
	"net"
	"net/http"
	"time"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/machine"
	"sluice/edge/clock"
)

// Network replaces the operating system's sockets.
type Network interface {
	Listen(addr string) (net.Listener, error)
	Dial(ctx context.Context, network, addr string) (net.Conn, error)
}

// UseNetwork makes the gateway's listeners and its connections to the core use n.
func (c *Config) UseNetwork(n Network) { c.Uplink.network = n }

// Keys replaces the generator of RSA keys, which would take most of a simulation's time.
type Keys interface{ NewKey() (crypto.Signer, error) }

// UseKeys makes the gateway join and renew its certificate with keys from k.
func (c *Config) UseKeys(k Keys) { c.Uplink.keys = k }

// Clock replaces the operating system's wall clock and uptime, and what reports say of the machine.
type Clock interface {
	ReadClock() clock.Reading
	Describe(*fleet.Report)
}

// UseClock makes the gateway detect steps of the wall clock with k.
func (c *Config) UseClock(k Clock) { c.clock = k }

// readClock returns nil for the operating system's clocks.
func (c *Config) readClock() func() clock.Reading {
	switch {
	case c.clock != nil:
		return c.clock.ReadClock
	case machine.Simulated(): // beside the real uptime, simulated time would look like steps of the clock
		return func() clock.Reading {
			return clock.Reading{Wall: time.Now().UnixMilli(), Running: time.Since(started).Milliseconds()}
		}
	}
	return nil
}

// identity distinguishes the gateway from others of the same name, which a simulation does not have.
func (c *Config) identity() string {
	if c.term != nil {
		return c.term.ID
	}
	if c.clock != nil {
		return "00000000"
	}
	return fleet.Identity(c.DataDir)
}

// listen returns nil for the operating system's network.
func (c *Config) listen() func(addr string) (net.Listener, error) {
	if c.Uplink.network == nil {
		return machine.Listen
	}
	return c.Uplink.network.Listen
}

// listenNow fails if the host does not have the address yet.
func (c *Config) listenNow(addr string) (net.Listener, error) {
	if listen := c.listen(); listen != nil {
		return listen(addr)
	}
	return net.Listen("tcp", addr)
}

// directClient ignores a proxy from the environment, which does not lead to this machine.
func directClient() *http.Client {
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: machine.Dial}}
}

// dial returns nil for the operating system's network without a proxy.
func (u *Uplink) dial() func(ctx context.Context, network, addr string) (net.Conn, error) {
	if u.network == nil {
		return u.Proxy.Over(machine.Dial)
	}
	return u.Proxy.Over(u.network.Dial)
}
