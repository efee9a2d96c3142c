package main

import (
	"strings"
	"testing"
)

func TestEveryCommandHasAGroup(t *testing.T) {
	for _, c := range rootCommand().Commands() {
		if c.IsAvailableCommand() && c.GroupID == "" {
			t.Errorf("add %s to the list of jobs", c.Name())
		}
	}
}

func TestConnectionFlagsAreListedOnce(t *testing.T) {
	topic := ok(t, "", "help", "connection")
	for command, flag := range map[string]string{"topic create": "--sasl-user", "rollout list": "--token-file"} {
		help := ok(t, "", append(strings.Fields(command), "--help")...)
		if strings.Contains(help, flag) || !strings.Contains(help, "sluice help connection") {
			t.Errorf("the help of %s is:\n%s", command, help)
		}
		if !strings.Contains(topic, flag) {
			t.Errorf("the topic lacks %s:\n%s", flag, topic)
		}
	}
	if help := ok(t, "", "core", "--help"); !strings.Contains(help, "--http") {
		t.Errorf("a server's own address is missing:\n%s", help)
	}
}

func TestUsualSpellings(t *testing.T) {
	for typed, want := range map[string]string{
		"topics ls": "topic list", "topic rm": "topic delete", "topic consume": "topic consume",
		"gateway ls":   "gateways list",
		"users create": "user add", "profile rm": "profile remove", "group show": "group describe",
		"edge device rm": "edge device remove", "gateways token": "gateways token", "gateways tokens": "gateways tokens",
	} {
		c, rest, err := rootCommand().Find(strings.Fields(typed))
		if err != nil || len(rest) > 0 || c.CommandPath() != "sluice "+want {
			t.Errorf("%s is %s %v, %v", typed, c.CommandPath(), rest, err)
		}
	}
}
