package node

import (
	"net"
	"time"
)

// clientProbeAfter is the silence before the first TCP keepalive probe to a Kafka client. It is longer than the
// longest fetch. Go's default of 15 s would cost a gateway that waits for commands 600 KB a day per connection.
const clientProbeAfter = 6 * time.Minute

// quietListener probes its connections only after clientProbeAfter.
type quietListener struct{ net.Listener }

func (l quietListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: clientProbeAfter}) // a failure only costs bytes
	}
	return c, err
}
