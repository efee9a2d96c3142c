package mqtt

import (
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"sluice/edge/listener"
	"sluice/edge/rejected"
)

// readDeadline is the keep-alive deadline of a connection that is not polled. The reader owns it.
type readDeadline struct {
	deadline time.Time // as set when the reader began to wait for MQTT bytes
	partial  bool      // the network was read since then
}

// watchRawReads renews the keep-alive deadline while a TLS record arrives in parts. It is called after CONNECT, so the
// deadline for CONNECT never moves.
func (c *conn) watchRawReads() {
	if c.idle == 0 {
		return
	}
	listener.BeforeRead(c.nc, func() {
		if c.alive.partial { // the previous read returned bytes, but too few
			c.readUntil(time.Now().Add(c.idle))
		}
		c.alive.partial = true
	})
	if ws, ok := c.nc.(*webSocket); ok {
		ws.SetPingHandler(c.withoutRenewal(ws.PingHandler()))
		ws.SetPongHandler(c.withoutRenewal(ws.PongHandler()))
	}
}

// withoutRenewal wraps the handler of a WebSocket control frame, which does not count for the MQTT keep-alive.
func (c *conn) withoutRenewal(handler func(string) error) func(string) error {
	return func(data string) error {
		c.alive.partial = false
		c.readUntil(c.alive.deadline)
		return handler(data)
	}
}

// deadlinePassed reports whether a read failed because of its deadline. The WebSocket library does not wrap the cause.
func deadlinePassed(err error) bool {
	var failure net.Error
	return errors.As(err, &failure) && failure.Timeout() && !errors.Is(err, syscall.ETIMEDOUT)
}

// readTimeout returns the error for a read deadline that has passed.
func (c *conn) readTimeout() error {
	if c.idle > 0 || c.session != nil {
		return violation(packets.ErrKeepAliveTimeout)
	}
	if secure, ok := c.nc.(*tls.Conn); ok && !secure.ConnectionState().HandshakeComplete {
		return c.server.connectTimeout(noHandshake)
	}
	return c.server.connectTimeout(noConnect)
}

// What was missing at the end of mqtt.connectTimeout.
const (
	noHandshake = "the TLS handshake did not complete"
	noConnect   = "the client did not send a complete CONNECT packet"
)

func (s *Server) connectTimeout(missing string) error {
	reason := missing + " within mqtt.connectTimeout (" + s.config.ConnectTimeout.String() + ")"
	return &stop{code: packets.Code{Code: packets.ErrUnspecifiedError.Code, Reason: reason}}
}

func (c *conn) logWriteTimeout() {
	reason := "the client read nothing for mqtt.writeTimeout (" + c.server.config.WriteTimeout.String() + ")"
	c.server.refusals.Add(rejected.Device{Kind: "connection", Client: c.name, Address: c.address(), Reason: reason})
}
