package gateway

import (
	"context"
	"net"
)

// Network replaces the operating system's sockets.
type Network interface {
	Listen(addr string) (net.Listener, error)
	Dial(ctx context.Context, network, addr string) (net.Conn, error)
}

// UseNetwork makes the gateway's listeners and its connections to the core use n.
func (c *Config) UseNetwork(n Network) { c.Uplink.network = n }

// listen returns nil for the operating system's network.
func (c *Config) listen() func(addr string) (net.Listener, error) {
	if c.Uplink.network == nil {
		return nil
	}
	return c.Uplink.network.Listen
}

// dial returns nil for the operating system's network.
func (u *Uplink) dial() func(ctx context.Context, network, addr string) (net.Conn, error) {
	if u.network == nil {
		return nil
	}
	return u.network.Dial
}
