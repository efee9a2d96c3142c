//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
)

// A click switches a street light of `sluice dev`, and its next reading shows it.
func TestDashboardSwitchesStreetLight(t *testing.T) {
	scenario := filepath.Join(t.TempDir(), "lights.yaml")
	const lights = "devices_per_zone_and_kind: 0\nstreet_lights: 2\ninterval: 2s\nreconnect: {every: 0s}\n"
	if err := os.WriteFile(scenario, []byte(lights), 0o600); err != nil {
		t.Fatal(err)
	}
	startDev(t, t.TempDir(), "--scenario", scenario)
	s := &site{t: t, ctx: browser(t, "en")}
	s.do(chromedp.EmulateViewport(1400, 1000), chromedp.Navigate("http://"+port(8090)+"/"))
	s.shows("#presence", "2 Online")
	s.shows("#feed", "street-light-1")
	snapshot(t, s.ctx, "presence")
	s.click("#presence-counts a")
	s.click(`#found-list a[href*="zone=centre"]`)
	s.shows("#connection", "Online")
	s.shows(".tile strong", "false")

	s.shows("#command-buttons", "Switch on")
	s.click("#command-buttons button")
	s.shows("#command-list tbody tr", `{"on":true} Succeeded {"on":true} anonymous (dashboard, 127.0.0.1)`)
	s.shows(".tile strong", "true")
	snapshot(t, s.ctx, "commands-en")

	s.click("button[data-lang=fr]")
	s.shows("#command-buttons", "Éteindre")
	s.click("#command-custom summary")
	s.typeInto("command-payload", "<b>blink</b>")
	s.click("#command-form button")
	s.shows("#command-list tbody tr", "<b>blink</b> Échouée")
	s.typeInto("command-topic", "nobody/listens")
	s.typeInto("command-ttl", "soon")
	s.click("#command-form button")
	s.shows("#command-problem", `ttl: "soon"`)
	s.typeInto("command-ttl", "1h")
	s.click("#command-form button")
	s.shows("#command-list tbody tr", "Sur la passerelle")
	snapshot(t, s.ctx, "commands-fr")
	s.click("#command-list button")
	s.shows("#command-list tbody tr", "Annulée")
}
