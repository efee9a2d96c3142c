package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"sluice/core/systopic"
)

// A device that chooses its topic reaches none of Sluice's own: not at once, not after the uplink has fetched metadata
// again, and not when the dead letters are resent.
func TestDevicesCannotWriteToOwnTopics(t *testing.T) {
	core, data := startCore(t, t.TempDir()), t.TempDir()
	ok(t, "", "topic", "create", systopic.Devices, "-p", "1")
	config := write(t, "routing: [{filter: '#', topic: '${1}'}]\nremote: {topic: fleet-config}\n")
	p := gatewayOn(t, data, core, "-c", config)
	own := append(systopic.All(), "fleet-config")
	for _, plain := range []string{"first", "second"} { // a new topic makes the uplink fetch metadata
		for _, topic := range append(own, plain) {
			url := "http://" + p.address("http") + "/v1/ingest/" + topic + "/x"
			resp, err := http.Post(url, "text/plain", strings.NewReader("21"))
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
		}
		eventually(t, has("21"), "consume", plain, "--from", "earliest", "-e")
		waitUplink(t, p, func(u uplinkState) bool { return u.Backlog == 0 })
	}
	letters := func(command string) string {
		return ok(t, "", "edge", "dead-letters", command, "-c", config, "--data", data, "--core", core.address("kafka"))
	}
	r := sluice(t, "", "edge", "dead-letters", "resend", "-c", config, "--data", data, "--core", core.address("kafka"))
	skipped := fmt.Sprintf("%d dead letters were skipped because they are addressed to internal", 2*len(own))
	if r.code != 0 || r.out != "0 resent, 0 rejected again\n" || !strings.Contains(r.err, skipped) {
		t.Errorf("resend: %+v, want exit code 0 and %q", r, skipped)
	}
	listed := letters("list")
	if n := strings.Count(listed, "it is an internal topic"); n != 2*len(own) {
		t.Errorf("%d dead letters have the reason, want %d:\n%s", n, 2*len(own), listed)
	}
	if got := ok(t, "", "consume", systopic.Devices, "--from", "earliest", "-e"); got != "" {
		t.Errorf("%s holds %q", systopic.Devices, got)
	}
	if got := ok(t, "", "topic", "list"); strings.Contains(got, systopic.AlertState) {
		t.Errorf("a device created an internal topic:\n%s", got)
	}
}
