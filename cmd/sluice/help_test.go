package main

import (
	"path/filepath"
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
		"device get": "device show", "topic info": "topic describe", "backup verify": "backup check",
	} {
		c, rest, err := rootCommand().Find(strings.Fields(typed))
		if err != nil || len(rest) > 0 || c.CommandPath() != "sluice "+want {
			t.Errorf("%s is %s %v, %v", typed, c.CommandPath(), rest, err)
		}
	}
}

func TestMistypedCommandsFailWithAHint(t *testing.T) {
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"help topc":          "did you mean topic?",
		"help topic craete":  "did you mean create?",
		"completion bsh":     `unknown command "bsh"`,
		"export":             "history export",
		"device replace old": "usage: sluice device replace OLD NEW",
		"backup create":      "write ./create",
		"backup help":        "write ./help",
	} {
		fails(t, 2, line, want)
	}
	fails(t, 1, "backup list unmounted", "unmounted does not exist")
	for line, want := range map[string]string{
		"device help": "sluice device [command]", "help topics ls": "sluice topic list", "help": "Setup commands:",
		"completion": "zsh", "completion zsh": "#compdef sluice", "backup list .": "STATUS",
	} {
		if out := ok(t, "", strings.Fields(line)...); !strings.Contains(out, want) {
			t.Errorf("%s prints %q, want %q", line, out, want)
		}
	}
}

func TestProfileNamesAreCompleted(t *testing.T) {
	t.Setenv("SLUICE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	ok(t, "", "profile", "add", "plant", "-b", "127.0.0.1:1")
	for _, line := range []string{"topic list --profile", "history export --profile", "profile use", "profile rm"} {
		if out := ok(t, "", append(strings.Fields("__complete "+line), "")...); !strings.HasPrefix(out, "plant\n") {
			t.Errorf("%s is completed with %q", line, out)
		}
	}
}
