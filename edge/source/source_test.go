package source

import (
	"bufio"
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice/edge/internal/mqttclient"
)

func TestInvalidSettings(t *testing.T) {
	for want, change := range map[string]func(*Config){
		`name: "a b"`:               func(c *Config) { c.Name = "a b" },
		`broker: "host:1883"`:       func(c *Config) { c.Broker = "host:1883" },
		"broker: the URL must not":  func(c *Config) { c.Broker = "tcp://user:secret@host" },
		"filters: must list":        func(c *Config) { c.Filters = nil },
		`filters[0]: "a/*": * is`:   func(c *Config) { c.Filters = []string{"a/*"} },
		`commands[0]: filter "#/"`:  func(c *Config) { c.Commands = []string{"#/"} },
		"qos: 2":                    func(c *Config) { c.QoS = new(2) },
		`version: "3.1"`:            func(c *Config) { c.Version = "3.1" },
		"user: is required":         func(c *Config) { c.Password = "p" },
		"tls: requires a broker UR": func(c *Config) { c.TLS.CA = "ca.pem" },
	} {
		c := Config{Name: "site", Broker: "tcp://host", Filters: []string{"#"}}
		change(&c)
		if err := Validate([]Config{c}); err == nil || !strings.HasPrefix(err.Error(), "mqttSources[0]."+want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func newSources() ledger {
	m := memory{topics: map[uint64]uint64{}, topicsMax: 2 * topicsPerNote}
	return ledger{&Sources{[]*source{{config: Config{Name: "site"}, memory: m}}}}
}

func TestCheckpointRestoresTheLimitedMemory(t *testing.T) {
	before, after := newSources(), newSources()
	m := &before.all[0].memory
	m.filters = []string{"a/#", "b"}
	const messages = 3*topicsPerNote + 1
	for i := range uint64(messages) {
		note := append(appendReceipt(nil, receipt{uint16(i + 1), i}), 0, 0, 0, 0, 0, 0, byte(i>>8), byte(i))
		if err := m.apply(opMessage, note); err != nil {
			t.Fatal(err)
		}
	}
	if len(m.recent) != recentMax || len(m.topics) != topicsPerNote+1 || !m.has(receipt{messages, messages - 1}) {
		t.Fatalf("%d receipts and %d topics", len(m.recent), len(m.topics))
	}
	if err := before.Dump(after.Apply); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(*m, after.all[0].memory, cmp.AllowUnexported(*m, receipt{})); diff != "" {
		t.Fatal(diff)
	}
}

func FuzzPacketsAndNotes(f *testing.F) {
	f.Add([]byte("\x32\x06\x00\x01a\x00\x01x"))
	f.Add([]byte("m\x04site0123456789abcdefgh"))
	f.Fuzz(func(t *testing.T, data []byte) {
		_ = newSources().Apply(data)
		p, err := mqttclient.ReadPacket(bufio.NewReader(bytes.NewReader(data)))
		if err == nil && len(p.Body) > len(data) {
			t.Fatalf("a body of %d bytes from %d", len(p.Body), len(data))
		}
	})
}
