package coreconf

import (
	"maps"
	"testing"

	"sluice/cmd/internal/conf"
)

func TestProperties(t *testing.T) {
	c := DefaultCore()
	text := "properties:\n  transaction.max.timeout.ms: 3600000\n  delete.topic.enable: false\n"
	if err := conf.Parse("core.yaml", []byte(text), &c); err != nil {
		t.Fatal(err)
	}
	want := Properties{"transaction.max.timeout.ms": "3600000", "delete.topic.enable": "false"}
	if !maps.Equal(c.Properties, want) {
		t.Errorf("got %v, want %v", c.Properties, want)
	}

	c = DefaultCore()
	const rejection = "core.yaml: properties: broker.rack: " +
		"remove this property, and set rack in the same configuration file instead (line 1)"
	if err := conf.Parse("core.yaml", []byte("properties: {broker.rack: a}"), &c); err == nil || err.Error() != rejection {
		t.Errorf("got %v, want %s", err, rejection)
	}
}
