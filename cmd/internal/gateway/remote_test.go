package gateway

import (
	"strings"
	"testing"
	"time"
)

func TestConfigurationsFromAfarStandAboveTheFile(t *testing.T) {
	yes := true
	own := Default()
	own.DataDir, own.Name, own.AllowAnonymous, own.Uplink.Core = "/data", "pump-7", &yes, []string{"a:1", "b:1"}
	c, err := overlay(own, "allowAnonymous: false\nuplink: {core: [c:1], compression: lz4}\nreport: {interval: 0}\n")
	if err != nil {
		t.Fatal(err)
	}
	if *c.AllowAnonymous || len(c.Uplink.Core) != 1 || c.Uplink.Compression != "lz4" || c.Uplink.Linger != own.Uplink.Linger || c.Report.Interval != 0 || c.DataDir != "/data" {
		t.Errorf("in force would be %+v", c)
	}
	if !yes || own.Uplink.Core[0] != "a:1" {
		t.Error("the gateway's own configuration has changed")
	}
	for text, want := range map[string]string{
		"":                             "",
		"name: pump-7":                 "", // as it is
		"dataDir: /other":              "dataDir: can only be changed in the",
		"name: pump-8":                 "name: can only be changed in the",
		"http: {listen: ':1'}":         "http.listen: can only be changed in the",
		"remote: {topic: other}":       "remote: can only be changed in the",
		"remote: {interval: 1s}":       "remote: can only be changed in the",
		"pidFile: /x":                  "pidFile: can only",
		"log: {level: debug}":          "log: can only",
		"uplink: {core: []}":           "uplink.core: a remote configuration must not clear",
		"uplink: {compression: rar}":   "must be none, gzip",
		"upling: {}":                   `unknown field "upling"`,
		"uplink: {tls: {password: x}}": "uplink.tls.password: secrets are not allowed",
		"uplink: {core: ['kafka://me:secret@core:9092']}": "uplink.core: secrets are not allowed",
		"a: &x {dataDir: /other}\n<<: *x":                 `unknown field "a"`,
		"<<: {dataDir: /other}":                           "dataDir: can only be changed in the",
		"- a":                                             "must be a mapping",
	} {
		_, err := overlay(own, text)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: the error is %v, want %q", text, err, want)
		}
	}
	if err := CheckRemote("mqtt: {listen: 0.0.0.0:1883}"); err != nil {
		t.Errorf("whether there are users is known on the box only: %v", err)
	}
}

func TestWhatCanChangeWhileTheGatewayServes(t *testing.T) {
	own := Default()
	for text, want := range map[string]bool{
		"": true, "uplink: {core: [c:1]}": true, "report: {interval: 1h}": true, "mqtt: {window: 5}": false, "routing: [{filter: '#', topic: a}]": true,
	} {
		c, err := overlay(own, text)
		if err != nil || sameButLive(own, c) != want {
			t.Errorf("%q: %v, %v", text, !want, err)
		}
	}
}

func TestRemoteSettings(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"remote.publicKey: not an Ed25519 key":               func(c *Config) { c.Remote.PublicKey = "secret" },
		`remote.topic: "a b": must be the name`:              func(c *Config) { c.Remote.Topic = "a b" },
		"remote.interval: 1ms: must be at least":             func(c *Config) { c.Remote.Interval = time.Millisecond },
		"remote.confirmWithin: 0s: must be at least":         func(c *Config) { c.Remote.ConfirmWithin = 0 },
		"report.interval: 1ms: must be 0 (no reports) or at": func(c *Config) { c.Report.Interval = time.Millisecond },
		`report.topic: "": must be the name`:                 func(c *Config) { c.Report.Topic = "" },
		`name: "a/b": must be printable`:                     func(c *Config) { c.Name = "a/b" },
	} {
		c := Default()
		change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}

func TestReachable(t *testing.T) {
	for listen, want := range map[string]string{
		"0.0.0.0:80": "127.0.0.1:80", "[::]:80": "[::1]:80", ":80": "localhost:80", "10.0.0.1:80": "10.0.0.1:80", "box:80": "box:80",
	} {
		if got := reachable(listen); got != want {
			t.Errorf("%s is reached at %s, want %s", listen, got, want)
		}
	}
}

func TestRemoteURLWithSecretIsNotSent(t *testing.T) {
	const text = "tokens: {keys: 'https://login.example/keys?token=S'}"
	if err := CheckRemote(text); err == nil || !strings.Contains(err.Error(), "tokens.keys: the URL contains") {
		t.Errorf("sending: %v", err)
	}
	if _, err := overlay(Default(), text); err != nil {
		t.Errorf("a configuration that an earlier release stored: %v", err)
	}
}
