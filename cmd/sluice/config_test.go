package main

import (
	"strings"
	"testing"
)

func TestConfigCheckDetectsTheKind(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"edge.yaml", "data: /var/lib/sluice-edge\n", `unknown field "data" (known: allowAnonymous,`},
		{"gateway.yml", "datadir: /x\nhttp: 0.0.0.0:8080\n", `unknown field "datadir" (known: allowAnonymous,`},
		{"site.yaml", "mqqt: {listen: ':1883'}\nhttp: {listen: ':8080'}\n", `unknown field "mqqt" (known: allowAnonymous,`},
		{"edge-7.yaml", "uplnk: {}\nlog: {level: info}\n", `unknown field "uplnk" (known: allowAnonymous,`},
		{"edge.yaml", "buffer: {budgetBytes: 20GB, budgetAge: 7d}\nuplink: {core: 'core-1:9092'}\n", "ok (edge)"},
		{"edge-site.yaml", "id: 2\njoin: core-1:9093\nreserveBytes: 512MiB\n", "ok (core)"},
		{"edge.yaml", "routing: {filter: city/*/temp, topic: t}", `"city/*/temp"`},
		{"empty.yaml", "", "ok (core)"},
	} {
		if r := sluice(t, "", "config", "check", writeFile(t, c.name, c.text)); !strings.Contains(r.out+r.err, c.want) {
			t.Errorf("%s with %q: %s%s", c.name, c.text, r.out, r.err)
		}
	}
}

func TestConfigCheckLoadsCertificates(t *testing.T) {
	paths := strings.NewReplacer("DIR", certificates(t), "OTHER", certificates(t))
	for _, c := range []struct{ name, text, setting string }{
		{"core.yaml", "tls: {kafka: {cert: DIR/none.pem, key: DIR/node.key}}", "tls.kafka.cert"},
		{"core.yaml", "tls: {kafka: {cert: DIR/node.pem, key: OTHER/node.key}}", "tls.kafka.cert"},
		{"core.yaml", "listeners: {name: A, listen: ':1', tls: {cert: DIR/node.pem, key: DIR/node.key, ca: DIR/none}}",
			"listeners[0].tls.ca"},
		{"edge.yaml", "uplink: {tls: {ca: DIR/none.pem}}", "uplink.tls.ca"},
		{"bridge.yaml", "dashboard: {tls: {cert: DIR/none.pem, key: DIR/node.key}}", "dashboard.tls.cert"},
		{"connect.yaml", "tls: {ca: DIR/node.key}", "tls.ca"},
	} {
		file := writeFile(t, c.name, paths.Replace(c.text))
		r := sluice(t, "", "config", "check", file)
		if r.code != 1 || !strings.Contains(r.err, file+": "+c.setting+": ") || !strings.Contains(r.err, "--no-files") {
			t.Errorf("%s: exit code %d, %s", c.text, r.code, r.err)
		}
		ok(t, "", "config", "check", "--no-files", file)
	}
}

func TestCheckKnowsUsersAndMissingFiles(t *testing.T) {
	for name, c := range map[string][2]string{
		"users.yaml": {"users: []", "ok (users)"},
		"edge.yaml":  {"devices: {publish: [a]}", "ok (edge)"},
		"site.yaml":  {"modbus: [{url: 'tcp://plc:502', units: [{name: u, map: nope.csv}]}]", "nope.csv does not exist"},
	} {
		if r := sluice(t, "", "config", "check", writeFile(t, name, c[0])); r.code != 0 || !has(c[1])(r.out+r.err) {
			t.Errorf("%s: %+v", name, r)
		}
	}
}
