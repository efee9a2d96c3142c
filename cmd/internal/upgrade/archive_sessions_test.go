//go:build upgrade

package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// checkSessionMigration finalizes the archive's gateway, which moves its sessions to a new file, and kills it.
func (a archive) checkSessionMigration() {
	t, data := a.t, filepath.Join(a.dir, "gateway")
	start := func() *process { return a.launch("sluice-edge serves", "sluice-edge", "-c", "edge.yaml") }
	missing := func(name string) bool {
		_, err := os.Stat(filepath.Join(data, name))
		return errors.Is(err, fs.ErrNotExist)
	}
	gateway := start()
	before := a.sessions()
	t.Logf("before the migration: %s", before)
	if missing("sessions.db") || !missing("sessions.state") {
		t.Fatal("the sessions have moved although the upgrade can still be rolled back")
	}
	run(t, current(t).program("sluice-edge"), "finalize", "--data", data)
	wait(t, "the sessions have moved", func() error {
		if !missing("sessions.db") {
			return errors.New("sessions.db still exists")
		}
		return nil
	})
	gateway.kill()
	start()
	equal(t, "sessions after the migration", a.sessions(), before)
}

// sessions describes the number of retained messages and the sessions that have subscriptions.
func (a archive) sessions() string {
	var status struct{ MQTT struct{ Retained int } }
	body, err := get(archiveEdge, "/status")
	if err := errors.Join(err, json.Unmarshal(body, &status)); err != nil {
		a.t.Fatal(err)
	}
	var sessions []struct {
		Client        string
		Subscriptions []string
		Queued        int `json:"queued_messages"`
	}
	runJSON(a.t, &sessions, current(a.t).program("sluice-edge"), "session", "list",
		"-c", filepath.Join(a.dir, "edge.yaml"), "--data", filepath.Join(a.dir, "gateway"))
	text := fmt.Sprint(status.MQTT.Retained, " retained")
	for _, s := range sessions {
		if len(s.Subscriptions) > 0 { // the others may expire meanwhile
			text += fmt.Sprint("; ", s)
		}
	}
	return text
}
