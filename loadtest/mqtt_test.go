package loadtest

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"
)

// A message that is already late must not stay in the client's buffer until the client's next message is due.
func TestLateMessageIsSentAtOnce(t *testing.T) {
	for qos := range byte(2) {
		t.Run(fmt.Sprint("QoS ", qos), func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = listener.Close() }()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go func() {
				l := MQTT{Broker: listener.Addr().String(), Topic: "t", Window: 20}
				c, err := l.connect(ctx, 0, NewMeter())
				if err != nil {
					return // the broker's side fails
				}
				defer c.c.Abort()
				s := &schedule{start: time.Now().Add(-time.Second), interval: time.Hour, count: 2}
				_ = c.run(ctx, s, qos, func(n int64) []byte { return fmt.Append(nil, "message ", n) })
			}()
			conn, err := listener.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = conn.Close() }()
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			if _, err := packets.ReadPacket(conn); err != nil {
				t.Fatal(err)
			}
			if err := packets.NewControlPacket(packets.Connack).Write(conn); err != nil {
				t.Fatal(err)
			}
			p, err := packets.ReadPacket(conn)
			if publish, ok := p.(*packets.PublishPacket); !ok || string(publish.Payload) != "message 0" {
				t.Errorf("got %v, %v; want message 0", p, err)
			}
		})
	}
}
