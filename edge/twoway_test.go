package edge

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"sluice/core/vfs"
	"sluice/edge/device"
)

func TestAnonymousClientCannotTakeTheNameOfAUser(t *testing.T) {
	t.Parallel()
	c := testConfig(t)
	c.Commands.Enabled, c.AllowAnonymous, c.Users = true, new(true), filepath.Join(t.TempDir(), "users.yaml")
	users := "users: [{name: lamp, password: '" + device.HashChosen("x") + "'}]"
	if err := os.WriteFile(c.Users, []byte(users), 0o600); err != nil {
		t.Fatal(err)
	}
	g := startGateway(t, vfs.OS, c)
	g.CoreClock().Observe(time.Now(), time.Now())
	online := func(h hello) (names []string) {
		d, _ := g.connect(4, h)
		d.subscribe("$sluice/commands/+", 1)
		for _, p := range g.Presence().Pending(10) {
			names = append(names, p.Device)
		}
		return names
	}

	if code, body := g.request("GET", "/v1/commands?device=lamp", "", ""); code != 400 {
		t.Errorf("an anonymous poll for the user's commands got %d %s, want 400", code, body)
	}
	same(t, online(hello{id: "lamp", clean: true}))
	same(t, online(hello{id: "sensor", clean: true}), "sensor")
	same(t, online(hello{id: "lamp", clean: true, user: "lamp", password: "x"}), "sensor", "lamp")
}
