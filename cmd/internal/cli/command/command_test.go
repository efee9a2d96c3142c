package command

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/clitest"
)

func bridgeWith(t *testing.T, status int, response string) *clitest.Server {
	return clitest.Serve(t, func(*http.Request, string) (int, string) { return status, response })
}

func run(t *testing.T, bridge *clitest.Server, line string, code int) string {
	t.Helper()
	root := cli.Parent("sluice", "", Command(), RolloutCommand())
	return clitest.Run(t, root, line+" --bridge "+bridge.URL, code)
}

func TestFlagsAndFilesBecomeTheCommand(t *testing.T) {
	file := func(text string) string { return "--file " + clitest.File(t, "payload", text) }
	for _, c := range [][2]string{
		{`{"on":true}`, `{"payload": "{\"on\":true}"}`},
		{"21 --reply=false --ttl 2d", `{"payload": "21", "reply": false, "ttl": "2d"}`},
		{"ON --topic cmnd/{device} --response-topic stat/{rest} --response-timeout 5s --content-type text/plain",
			`{"payload": "ON", "topic": "cmnd/{device}", "response_topic": "stat/{rest}", "timeout": "5s",
			"content_type": "text/plain"}`},
		// A device gets the bytes of a file, whatever they are.
		{file("\ufeffON\r\n"), `{"payload": "\ufeffON\r\n"}`},
		{file("\xff\xfeO\x00"), `{"payload_base64": "//5PAA=="}`},
		{file(""), `{}`},
	} {
		bridge := bridgeWith(t, 200, "{}")
		run(t, bridge, "command group send model=plug --id g --devices 40 --rate 5 "+c[0], 0)
		clitest.SameJSON(t, bridge.Body("POST /command-groups"),
			`{"id": "g", "select": "model=plug", "devices": 40, "rate": 5, "command": `+c[1]+`}`)
	}
}

func TestPayloadHasAtMost256KiB(t *testing.T) {
	const send = "command group send * --devices 1 --file "
	bridge := bridgeWith(t, 200, "{}")
	largest := strings.Repeat("x", 256<<10)
	run(t, bridge, send+clitest.File(t, "payload", largest), 0)
	clitest.Contains(t, run(t, bridge, send+clitest.File(t, "payload", largest+"x"), 2), "at most 262144 bytes")
	bridge.ExpectWrites(t, "POST /command-groups")
}

func TestWrongUsageSendsNothing(t *testing.T) {
	const add = "command schedule add Lights model=lamp ON "
	bridge := bridgeWith(t, 200, `{"devices": 40, "names": ["plug-1"]}`)
	for _, c := range [][2]string{
		{"command group send model=plug ON", "--devices 40"},
		{"command group send model=plug ON --devices 40 --file -", "either as an argument or with --file"},
		{"command group show g --state done", "pending, skipped"},
		{add + "--at 18:30 --timezone UTC", "--devices 40"},
		{add + "--devices 40 --at 18:30", "--timezone"},
		{add + "--devices 40 --at sunset --timezone UTC --offset 90s", "whole minutes"},
		{"rollout start plug@14.3.0 model=plug", "--devices 40"},
	} {
		clitest.Contains(t, run(t, bridge, c[0], 2), c[1])
	}
	bridge.ExpectWrites(t, "POST /rollouts/preview")
}

func TestUncertainStartNamesTheIDForARetry(t *testing.T) {
	for request, line := range map[string]string{
		"POST /command-groups": "command group send model=plug ON --devices 1",
		"POST /rollouts":       "rollout start plug@14.3.0 model=plug --devices 1",
	} {
		for status, uncertain := range map[int]bool{503: true, 409: false} {
			bridge := bridgeWith(t, status, "{}")
			out := run(t, bridge, line, 1)
			var sent struct{ ID string }
			if err := json.Unmarshal([]byte(bridge.Body(request)), &sent); err != nil {
				t.Fatal(err)
			}
			if sent.ID == "" || strings.Contains(out, "--id "+sent.ID) != uncertain {
				t.Errorf("%s with id %q and status %d: %s", line, sent.ID, status, out)
			}
		}
	}
}

func TestShowReadsAllPagesAndWaitNeedsSuccessEverywhere(t *testing.T) {
	pages := map[string]string{"0": `{"name": "plug-1"}, {"name": "plug-2"}`, "2": `{"name": "plug-3"}`}
	for succeeded, code := range map[int]int{3: 0, 2: 1} {
		bridge := clitest.Serve(t, func(r *http.Request, _ string) (int, string) {
			return 200, fmt.Sprintf(`{"total": 3, "results": [%s], "group": {"devices": 3, "ok": %d},
				"rollout": {"devices": 3, "counts": {"succeeded": %[2]d}}}`, pages[r.FormValue("offset")], succeeded)
		})
		for _, line := range []string{"command group show a", "rollout show a"} {
			clitest.Contains(t, run(t, bridge, line, 0), "plug-1", "plug-2", "plug-3")
			run(t, bridge, line+" --wait", code)
		}
	}
}

func TestScheduleBeforeSunriseAtGreenwich(t *testing.T) {
	bridge := bridgeWith(t, 200, "{}")
	run(t, bridge, "command schedule add Lights model=lamp OFF --id s --devices 6 --rate 2 "+
		"--at sunrise --offset -1h15m --lat 51.48 --lon 0 --days mon,tue --timezone Europe/London", 0)
	clitest.SameJSON(t, bridge.Body("POST /command-schedules"), `{"id": "s", "name": "Lights", "select": "model=lamp",
		"command": {"payload": "OFF"}, "devices": 6, "rate": 2, "at": "sunrise", "offset_minutes": -75,
		"lat": 51.48, "lon": 0, "days": ["mon", "tue"], "timezone": "Europe/London"}`)
}

func TestPauseKeepsTheSettingsOfASchedule(t *testing.T) {
	const settings = `"id": "s", "version": 7, "name": "Lights", "select": "model=lamp", "rate": 2,
		"command": {"payload_base64": "/w==", "reply": false, "ttl": 600}, "at": "sunset", "offset_minutes": 15,
		"lat": 51.48, "lon": 0, "days": ["sun"], "timezone": "Europe/London"`
	bridge := bridgeWith(t, 200, `{"schedules": [{"id": "other"}, {"author": "ana", "missed": 1, `+settings+`}]}`)
	run(t, bridge, "command schedule pause s", 0)
	clitest.SameJSON(t, bridge.Body("POST /command-schedules"), `{"paused": true, `+settings+`}`)
	clitest.Contains(t, run(t, bridge, "command schedule delete Lights", 1), "sluice command schedule list")
	bridge.ExpectWrites(t, "POST /command-schedules")
}

func TestRolloutRequests(t *testing.T) {
	bridge := bridgeWith(t, 200, `{"rollout": {"stage": 2}}`)
	run(t, bridge, "rollout start plug@14.3.0 model=plug --firmware-profile tasmota --soak 2d --stages 0.5,100 "+
		"--id r --devices 400", 0)
	clitest.SameJSON(t, bridge.Body("POST /rollouts"), `{"id": "r", "artifact": "plug@14.3.0", "select": "model=plug",
		"profile": "tasmota", "soak_seconds": 172800, "stages": [0.5, 100], "threshold_percent": 5, "devices": 400}`)
	run(t, bridge, "rollout advance r", 0)
	clitest.SameJSON(t, bridge.Body("POST /rollouts/control"), `{"id": "r", "action": "advance", "stage": 2}`)
}

func TestPreviewNamesTheFlagForDevicesBehindAHub(t *testing.T) {
	bridge := bridgeWith(t, 200, `{"devices": 3, "skipped": {"hub": 2}}`)
	clitest.Contains(t, run(t, bridge, "command group send * ON", 2), "--topic with {device}")
	clitest.Contains(t, run(t, bridge, "rollout start lamp@2 *", 2), "--target with {device}")
}
