package input_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice/core/vfs"
	"sluice/edge"
	"sluice/edge/internal/opcua/opcuatest"
	"sluice/edge/modbus"
	"sluice/edge/source"
)

var members = map[string]member{
	"modbus": {
		start: startUnit, online: "sluice_modbus_online", polls: true,
		configure: func(c *edge.Config, address, list string) {
			c.Modbus = []modbus.Line{{
				URL:   "tcp://" + address,
				Units: []modbus.Unit{{Name: "plc", Map: list, Interval: 100 * time.Millisecond}},
			}}
		},
		list: func(points ...string) string {
			list := "name,table,address\n"
			for i, name := range points {
				list += fmt.Sprintf("%s,holding,%d\n", name, i)
			}
			return list
		},
	},
	"opcua": opcuaMember(false), "opcua polled": opcuaMember(true),
	"mqtt source": {
		start: startBroker, online: "sluice_mqtt_source_connected",
		configure: func(c *edge.Config, address, _ string) {
			c.MQTTSources = []source.Config{{Name: "site", Broker: "tcp://" + address, Filters: []string{"#"}}}
		},
	},
}

// unit is a Modbus TCP device whose registers all have the same value.
type unit struct {
	net.Listener
	value atomic.Uint32
}

func startUnit(t *testing.T) peer {
	u := &unit{}
	u.Listener = serve(t, func(conn net.Conn) {
		for request := make([]byte, 12); ; {
			if _, err := io.ReadFull(conn, request); err != nil {
				return
			}
			count := request[11]
			response := append(request[:5:5], 3+2*count, request[6], request[7], 2*count)
			for range count {
				response = binary.BigEndian.AppendUint16(response, uint16(u.value.Load()))
			}
			_, _ = conn.Write(response)
		}
	})
	return u
}

func (u *unit) address() string { return u.Addr().String() }
func (u *unit) set(n int)       { u.value.Store(uint32(n)) }

// broker is another gateway, as an MQTT broker with persistent sessions.
type broker struct {
	*edge.Gateway
	t *testing.T
}

func startBroker(t *testing.T) peer {
	g, _ := startGateway(t, vfs.NewMem(), newConfig(t))
	return broker{g, t}
}

func (b broker) address() string { return b.Addrs().TCP.String() }

func (b broker) set(n int) {
	body := strings.NewReader(fmt.Sprintf(`{"a":%d,"b":%[1]d}`, n))
	response, err := http.Post("http://"+b.HTTPAddr()+"/v1/ingest/plc", "application/json", body)
	must(b.t, err)
	must(b.t, response.Body.Close())
}

func opcuaMember(poll bool) member {
	return member{
		online: "sluice_opcua_online", polls: poll,
		start: func(t *testing.T) peer {
			p := controller{opcuatest.Start(t)}
			p.set(0)
			return p
		},
		configure: func(c *edge.Config, address, list string) {
			c.OPCUA = []edge.OPCUAServer{{
				Name: "plc", URL: "opc.tcp://" + address, Points: list, Security: "none", Poll: poll,
				Interval: 100 * time.Millisecond,
			}}
		},
		list: func(points ...string) string {
			list := "name,node\n"
			for _, name := range points {
				list += name + ",ns=1;s=" + name + "\n"
			}
			return list
		},
	}
}

// controller is an OPC UA server.
type controller struct{ *opcuatest.Server }

func (c controller) address() string { return c.Address() }

func (c controller) set(n int) {
	c.Set("a", int32(n))
	c.Set("b", int32(n))
}
