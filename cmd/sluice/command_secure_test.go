package main

import (
	"context"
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
}
