package bridge

import (
	"fmt"
	"strings"
	"testing"

	"sluice/bridge/dashboard"
	"sluice/cmd/internal/conf"
)

func TestWhoMaySendCommands(t *testing.T) {
	for _, c := range []struct{ settings, user, want string }{
		{"{}", "", "sending commands is disabled"},
		{"{commands: {anonymous: true}}", "", "<nil>"},
		{"{login: {users: u.yaml}}", "alice", "alice may not send commands"},
		{"{login: {users: u.yaml}, commands: {senders: [alice]}}", "alice", "<nil>"},
		{"{login: {users: u.yaml}, commands: {senders: [alice]}}", "bob", "bob may not send commands"},
		{`{login: {core: ["127.0.0.1:1"]}}`, "alice", "log in again"},
		{"{login: {users: u.yaml}, commands: {anonymous: true}}", "", "cannot be combined with dashboard.login"},
		{"{commands: {senders: [alice]}}", "", "requires dashboard.login.users"},
		{"{commands: {buttons: [{label: On}]}}", "", `buttons[0]: the fields "label" and "devices" are required`},
		{"{commands: {buttons: [{label: On, devices: [a], ttl: soon}]}}", "", "buttons[0]: invalid command: ttl"},
	} {
		b := &Bridge{config: Default()}
		err := conf.Parse("bridge.yaml", []byte("dashboard: "+c.settings), &b.config)
		if err == nil {
			_ = b.openCommands()
			err = b.commands.checkSender(t.Context(), &dashboard.Request{User: c.user})
		}
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s, user %q: %v, want %s", c.settings, c.user, err, c.want)
		}
	}
}

func TestButtonForUnmodifiedFirmware(t *testing.T) {
	b := CommandButton{Payload: "ON", Topic: "cmnd/{device}/POWER", ResponseTopic: "stat/{client}/RESULT"}
	c := b.command("plug-3", "plugs", "DVES_01")
	const want = `plugs "ON" cmnd/plug-3/POWER stat/DVES_01/RESULT "1m"`
	if got := fmt.Sprintf("%s %s %s %s %s", c.Device, c.Payload, c.Topic, c.ResponseTopic, c.TTL); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
