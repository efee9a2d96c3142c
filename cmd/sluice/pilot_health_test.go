package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice/cmd/internal/doctor"
)

// receiveTestAlert does what the tutorial's last step does in the browser.
func (p *pilot) receiveTestAlert() {
	arrived := make(chan string, 100)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		arrived <- string(body)
	}))
	p.Cleanup(hook.Close)
	password := p.adminPassword
	post := func(route, body string, want int) {
		if code, text := p.request("POST", pilotAPI+route, "admin", password, body); code != want {
			p.Fatalf("%s %s: %d %s", route, body, code, text)
		}
	}
	p.awaitPage(pilotAPI+"health", "admin", password, `"no-recipient"`)
	post("channels", fmt.Sprintf(`{"name":"chat","kind":"webhook","address":%q}`, hook.URL), 200)
	post("recipients", `{"name":"me","channel":"chat","builtin":true}`, 200)
	post("recipients/test", `{"name":"me"}`, 200)
	for body := ""; !strings.Contains(body, "sluice.test"); {
		body = <-arrived // the route has waited for it
	}
	p.awaitPage(pilotAPI+"health", "admin", password, `"no-heartbeat"`)
	post("recipients", `{"name":"watchdog","channel":"chat","heartbeat_minutes":1,"builtin":true}`, 400)
	post("recipients", `{"name":"watchdog","channel":"chat","heartbeat_minutes":1}`, 200)
	for _, check := range []string{"notifications", "nodes", "bridges"} {
		p.awaitPage(pilotAPI+"health", "admin", password, `"check":"`+check+`","state":"ok"`)
	}
}

func TestDoctorFindsTheBridgeAndTheBackup(t *testing.T) {
	simulated(t, testDoctorFindsTheBridgeAndTheBackup)
}

func testDoctorFindsTheBridgeAndTheBackup(t *testing.T) {
	core := startCore(t, t.TempDir())
	bridge := start(t, "bridge", "--core", core.address("kafka"), "--page", "127.0.0.1:0", "--data", t.TempDir())
	flags := []string{"--data", t.TempDir(), "--kafka", core.address("kafka"), "--node", core.address("node"),
		"--http", core.address("http")}
	eventually(t, has("no recipient gets the problems"), append([]string{"doctor"}, flags...)...)
	expect(t, findings(t, 0, flags...), "backup", doctor.Warning, "never been backed up")

	place := t.TempDir()
	ok(t, "a\n", "produce", "readings")
	ok(t, "", "backup", place)
	ok(t, "", "backup", place, "--service-result", "success")
	expect(t, findings(t, 0, flags...), "backup", doctor.OK, "the last backup is")
	ok(t, "", "backup", place, "--service-result", "oom-kill", "--history", t.TempDir())
	bridge.stop()
	found := findings(t, 1, flags...)
	expect(t, found, "backup", doctor.Warning, `has failed: systemd reports the result "oom-kill"`)
	expect(t, found, "backup", doctor.Warning, "on the same disk as the history")
	expect(t, found, "bridges", doctor.Error, "was stopped at")
	expect(t, found, "notifications", doctor.Warning, "not checked")

	_, advice, _ := strings.Cut(found["bridges"][0].Advice, "`sluice ")
	ok(t, "", strings.Fields(strings.TrimSuffix(advice, "`."))...)
	expect(t, findings(t, 0, flags...), "bridges", doctor.OK, "none")
}
