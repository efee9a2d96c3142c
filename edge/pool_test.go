package edge

import (
	"strings"
	"testing"

	"sluice/core/vfs"
)

func TestRecordsNameTheirPool(t *testing.T) {
	t.Parallel()
	l := listenLocally(t)
	c := sourceConfig(t, l.Addr().String(), "$share/meters/water/#", "gas/#")
	c.Pool = "plant"
	g := startGateway(t, vfs.NewMem(), c)
	broker, _ := acceptSource(t, l, 0, 1, 1)
	for i, topic := range []string{"water/1", "gas/1"} {
		broker.publish(publish{topic: topic, payload: "1", qos: 1, id: uint16(i + 1)})
		broker.acked(puback, uint16(i+1))
	}
	same(t, headerValues(g.stored(), "gateway.pool"), "$share/meters@127.0.0.1", "plant")

	c.Pool, c.Commands.Roaming = "", true
	same(t, []string{c.pool()}, "$roaming")
	c.Pool = "$roaming"
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "pool") {
		t.Errorf("a reserved name gives %v", err)
	}
}
