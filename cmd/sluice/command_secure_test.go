package main

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	firmwaresim "sluice/firmware-sim"
)

// On the cluster of `sluice init`, only senders can switch a light, from the command line and from the dashboard, and
// the audit log names them.
func TestCommandsNeedTheirRole(t *testing.T) {
	s := newSite(t)
	ok(t, "", "init", s.dir, "--local", "--nodes", "127.0.0.1", "--gateways", "depot", "--bridge", "127.0.0.1",
		"--senders", "scheduler")
	s.remapFiles()
	s.edit("gateway-depot/edge.yaml", strings.NewReplacer("#commands", "commands", "#presence", "presence").Replace)
	s.edit("bridge/bridge.yaml", strings.NewReplacer("administrators: [", "administrators: [dana, ",
		"rolesOnly: true", "rolesOnly: false").Replace) // as in earlier releases, where the ACLs of a login apply
	s.append("bridge/bridge.yaml", "alerts: {rules: {name: gone, topic: sluice.presence, equals: offline}}\n")
	t.Setenv("SLUICE_BOOTSTRAP", start(t, "core", "-c", s.path("node-1/core.yaml")).address("kafka"))
	start(t, "edge", "-c", s.path("gateway-depot/edge.yaml"))
	start(t, "bridge", "-c", s.path("bridge/bridge.yaml"))
	stopLight := s.startStreetLight()
	s.await("street-light-1|online|depot", "presence")

	const send = "command send street-light-1 ON --wait"
	if out := ok(t, "", s.as("sender-scheduler/command", send)...); !has("succeeded", `{"on":true}`)(out) {
		t.Error(out)
	}
	for _, certificate := range []string{"bridge/bridge", "gateway-depot/gateway", "connect/connect"} {
		r := sluice(t, "", s.as(certificate, send+" --gateway depot")...)
		if r.code != 1 || !has("TOPIC_AUTHORIZATION_FAILED", "the role `command`")(r.err) {
			t.Errorf("%s: %+v", certificate, r)
		}
	}
	s.sendFromDashboard()
	s.sendAsAdministrator()
	s.sendToGroup()
	s.editScheduleOfDistrict()
	s.await(`"principal":"User:command/scheduler"|"principal":"User:command/alice"|alice (dashboard, 127.0.0.1)|`+
		`for device \"street-light-1\"`, "consume sluice.audit --from start --exit")
	stopLight()
	s.await("gone|street-light-1", "alert list")
}

func (s *site) startStreetLight() (stop func()) {
	scenario := firmwaresim.Default()
	scenario.Broker, scenario.DevicesPerSet, scenario.StreetLights = s.remap("tcp://127.0.0.1:1883"), 0, 1
	scenario.Username, scenario.Password = "device", strings.TrimSpace(s.read("gateway-depot/device.password"))
	scenario.Interval, scenario.Reconnect.Every = time.Second, 0
	fleet, err := firmwaresim.NewFleet(scenario, nil)
	if err != nil {
		s.Fatal(err)
	}
	ctx, cancel := context.WithCancel(s.Context())
	done := make(chan struct{})
	go func() { defer close(done); _ = fleet.Run(ctx) }()
	stop = func() { cancel(); <-done }
	s.Cleanup(stop)
	return stop
}

func (s *site) sendFromDashboard() {
	const password, api = "a long password", "https://127.0.0.1:8090/api/v1/"
	for _, user := range []string{"command/alice", "bob", "carol"} {
		ok(s.T, password+"\n", s.as(adminCertificate, "user add "+user+" --password-file -")...)
		ok(s.T, "", s.as(adminCertificate, "acl add "+user+" --allow read --topic mqtt")...)
	}
	for _, topic := range []string{"sluice.presence", "sluice.command-states", "sluice.commands.depot"} {
		ok(s.T, "", s.as(adminCertificate, "acl add carol --allow read --topic "+topic)...)
	}
	const page = api + "commands?zone=centre&device=street-light-1"
	s.awaitPage(page, "bob", password, `"access":"denied","buttons":[],"commands":[]`)
	for user, want := range map[string]int{"bob": 403, "carol": 403, "command/alice": 200} {
		code, text := s.request("POST", api+"commands", user, password, `{"device":"street-light-1","payload":"OFF"}`)
		if code != want {
			s.Errorf("%s: %d %s", user, code, text)
		}
	}
	s.awaitPage(page, "carol", password, `"payload":"OFF","response":"{\"on\":false}"`)
	code, text := s.request("POST", api+"command-groups", "command/alice", password, `{"select":"*","devices":1}`)
	if code != 403 || !strings.Contains(text, "need the role operator") {
		s.Errorf("a group command without a role: %d %s", code, text)
	}
}

// sendAsAdministrator uses the cluster's first user, who has a role on the dashboard of a bridge that may not send.
func (s *site) sendAsAdministrator() {
	const api = "https://127.0.0.1:8090/api/v1/"
	password := strings.TrimSpace(s.read("person/admin.password"))
	s.awaitPage(api+"session", "admin", password, `"edit":"all"`)
	const command = `{"device":"street-light-1","payload":"ON"}`
	if code, text := s.request("POST", api+"commands", "admin", password, command); code != 200 {
		s.Errorf("a command with the user's own credentials: %d %s", code, text)
	}
	_, text := s.request("POST", api+"tokens", "admin", password, `{"name":"script","role":"operator"}`)
	var created struct{ Token string }
	if err := json.Unmarshal([]byte(text), &created); err != nil {
		s.Fatal(err)
	}
	code, text := s.request("POST", api+"commands", "token", created.Token, command)
	if code != 403 || !strings.Contains(text, "the bridge may not write") {
		s.Errorf("a command with a token: %d %s", code, text)
	}
}

// sendToGroup uses the command line as an administrator of the dashboard who has no ACL for commands.
func (s *site) sendToGroup() {
	const password = "a long password\n"
	ok(s.T, password, s.as(adminCertificate, "user add dana --password-file -")...)
	ok(s.T, "", s.as(adminCertificate, "acl add dana --allow read --topic mqtt")...)
	flags := " --user dana --password-file " + writeFile(s.T, "password", password) + " --tls-ca " +
		s.path("person/cluster.pem") + s.remap(" --bridge https://127.0.0.1:8090")
	expect := func(command string, code int, want ...string) {
		s.Helper()
		if r := sluice(s.T, "", strings.Fields("command "+command+flags)...); r.code != code || !has(want...)(r.out+r.err) {
			s.Errorf("%s: %+v, want %d and %q", command, r, code, want)
		}
	}
	const send, add = "group send street-light-* ON", "schedule add Dawn * OFF --id dawn --devices 1 --timezone UTC"
	expect(send+" --devices 1", 1, "the bridge may not write to the topics sluice.commands.*")
	expect(add+" --at 06:00", 1, "the bridge may not write")
	ok(s.T, "", s.as(adminCertificate, "acl add Role:bridge --allow write --topic sluice.commands.*")...)
	expect(send, 2, "1 devices match: street-light-1", "confirm the number with --devices 1")
	expect(send+" --devices 2", 1, "the selection now has 1 devices, but 2 were confirmed")
	expect(send+" --devices 1 --id on --wait", 0, "1 succeeded")
	expect("group show on", 0, "street-light-1", "succeeded", `{"on":true}`)
	expect("group send * blink --devices 1 --wait", 1, "unknown command", "succeeded on 0 of 1 devices")
	expect("group list", 0, "street-light-*", "dana")
	expect("group cancel other", 1, `no group command has the id "other"`)
	expect(add+" --at sunrise", 1, "sunrise needs a position")
	expect(add+" --at sunrise --lat 0 --lon 0 --offset -1h", 0, "sunrise-60m UTC", "T0")
	expect("schedule pause dawn", 0, "paused")
	expect("schedule delete dawn", 0, "deleted the schedule dawn")
}

// editScheduleOfDistrict confirms the number of devices that an administrator's preview gives for a schedule which is
// limited to its creator's district.
func (s *site) editScheduleOfDistrict() {
	const api, password = "https://127.0.0.1:8090/api/v1/", "a long password"
	const schedule = `{"id":"n","name":"North","select":"*","at":"06:00","timezone":"UTC","devices":0`
	for _, c := range []struct{ user, method, path, body, want string }{
		{"dana", "POST", "grants", `{"subject":"bob","role":"operator","select":"place=north"}`, "user:bob"},
		{"bob", "POST", "command-schedules", schedule + "}", `"scope":["place=north"]`},
		{"dana", "GET", "command-groups/preview?select=*", "", `"devices":1`},
		{"dana", "GET", "command-groups/preview?select=*&schedule=n", "", `"devices":0`},
		{"dana", "POST", "command-schedules", schedule + `,"version":1}`, `"scope":["place=north"],"author":"dana"`},
	} {
		if code, text := s.request(c.method, api+c.path, c.user, password, c.body); !strings.Contains(text, c.want) {
			s.Errorf("%s, %s: %d %s, want %s", c.user, c.path, code, text, c.want)
		}
	}
}

func TestInitLetsTheBridgeSendOnlyOnRequest(t *testing.T) {
	const member = `command: {users: ["User:command/*", "User:bridge/*"]}`
	setup := func(s *site, more ...string) result {
		return sluice(t, "", append([]string{"init", s.dir, "--local", "--nodes", "127.0.0.1"}, more...)...)
	}
	plain, sending := newSite(t), newSite(t)
	if r := setup(plain); r.code != 0 || strings.Contains(plain.read("node-1/core.yaml"), member) {
		t.Errorf("by default: %+v", r)
	}
	if r := setup(plain, "--bridge-commands"); r.code != 2 || !has("only to a new cluster")(r.err) {
		t.Errorf("an existing cluster: %+v", r)
	}
	if r := setup(sending, "--bridge-commands"); r.code != 0 || !has(member)(sending.read("node-1/core.yaml")) {
		t.Errorf("a new cluster: %+v", r)
	}
}
