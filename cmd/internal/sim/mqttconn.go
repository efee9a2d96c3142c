package sim

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"
)

// mqttPatience is the keep-alive interval of an mqttConn, and how long it waits for a response.
const mqttPatience = 4 * time.Second

// mqttConn exchanges single packets, for clients whose session state a workload must know exactly.
type mqttConn struct {
	net.Conn
	sessionPresent bool
}

// connectMQTT returns once the gateway has accepted the CONNECT.
func connectMQTT(ctx context.Context, dial dialFunc, addr string, p *packets.ConnectPacket) (*mqttConn, error) {
	nc, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &mqttConn{Conn: nc}
	p.MessageType, p.ProtocolName, p.ProtocolVersion = packets.Connect, "MQTT", 4
	p.Keepalive = uint16(mqttPatience / time.Second)
	response, err := c.exchange(p)
	if ack, ok := response.(*packets.ConnackPacket); ok && ack.ReturnCode == packets.Accepted {
		c.sessionPresent = ack.SessionPresent
		return c, nil
	}
	_ = nc.Close()
	return nil, errors.Join(err, errors.New("the connection was not accepted"))
}

func (c *mqttConn) send(p packets.ControlPacket) error {
	_ = c.SetWriteDeadline(time.Now().Add(mqttPatience)) // the write reports a closed connection
	return p.Write(c)
}

// next returns the next packet. After an error, the connection cannot be used any more.
func (c *mqttConn) next() (packets.ControlPacket, error) {
	_ = c.SetReadDeadline(time.Now().Add(mqttPatience))
	return packets.ReadPacket(c)
}

func (c *mqttConn) exchange(p packets.ControlPacket) (packets.ControlPacket, error) {
	if err := c.send(p); err != nil {
		return nil, err
	}
	return c.next()
}

// acknowledgement returns a PUBACK, PUBREC, PUBREL or PUBCOMP, which all have the same body.
func acknowledgement(kind byte, id uint16) packets.ControlPacket {
	p := &packets.PubackPacket{FixedHeader: packets.FixedHeader{MessageType: kind}, MessageID: id}
	if kind == packets.Pubrel {
		p.Qos = 1
	}
	return p
}

func subscription(filter string, qos byte) packets.ControlPacket {
	p := packets.NewControlPacket(packets.Subscribe).(*packets.SubscribePacket)
	p.MessageID, p.Topics, p.Qoss = 1, []string{filter}, []byte{qos}
	return p
}
