package edge

import (
	"slices"
	"strings"
	"testing"

	"sluice/core/vfs"
)

func TestMaxSubscriptions(t *testing.T) {
	t.Parallel()
	c := testConfig(t)
	c.MQTT.MaxSubscriptions = 1
	d, _ := startGateway(t, vfs.NewMem(), c).connect(4, hello{id: "dev", clean: true})
	d.subscribe("a", 1)
	d.subscribe("a", 0) // replaces it
	d.send(frame(0x82, slices.Concat([]byte{0, 1}, text("b"), []byte{1})))
	if code := d.acked(0x90, 1); code != 0x80 {
		t.Errorf("the second subscription has the code %x", code)
	}
}

func TestNegativeLimitsAreRejected(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"mqtt.maxSubscriptions": func(c *Config) { c.MQTT.MaxSubscriptions = -1 },
		"presence.maxDevices":   func(c *Config) { c.Presence.MaxDevices = -1 },
		"commands.maxOpen":      func(c *Config) { c.Commands.MaxOpen = -1 },
		"commands.maxOpenBytes": func(c *Config) { c.Commands.MaxOpenBytes = -1 },
		"shadows.maxDevices":    func(c *Config) { c.Shadows.MaxDevices = -1 },
		"shadows.maxBytes":      func(c *Config) { c.Shadows.MaxBytes = -1 },
		"sparkplug.maxNodes":    func(c *Config) { c.Sparkplug.MaxNodes = -1 },
		"sparkplug.maxBytes":    func(c *Config) { c.Sparkplug.MaxBytes = -1 },
	} {
		c := testConfig(t)
		c.Commands.Enabled = true
		change(&c)
		if err := c.Validate(); err == nil || !strings.HasPrefix(err.Error(), name+": -1") {
			t.Errorf("%s: error %v", name, err)
		}
	}
}

func TestMaxSparkplugNodes(t *testing.T) {
	t.Parallel()
	c := testConfig(t)
	c.Sparkplug.MaxNodes = 1
	g := startGateway(t, vfs.NewMem(), c)
	d, _ := g.connect(4, hello{id: "plc", clean: true})
	for _, node := range []string{"a", "b", "c"} {
		d.publish(publish{topic: "spBv1.0/plant/NBIRTH/" + node, payload: "\x18\x00", qos: 1, id: 1}) // seq 0
		d.acked(puback, 1)
	}
	if _, text := g.request("GET", "/metrics", "", ""); !strings.Contains(text, "evicted_nodes_total 2\n") {
		t.Error("two of three nodes were not evicted")
	}
}
