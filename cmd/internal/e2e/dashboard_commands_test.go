//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
)

// A button switches a street light of `sluice dev`, and its next reading shows it.
func TestDashboardSwitchesStreetLight(t *testing.T) {
	scenario := filepath.Join(t.TempDir(), "lights.yaml")
	const lights = "devices_per_zone_and_kind: 0\nstreet_lights: 2\ninterval: 2s\nreconnect: {every: 0s}\n"
	if err := os.WriteFile(scenario, []byte(lights), 0o600); err != nil {
		t.Fatal(err)
	}
	startDev(t, t.TempDir(), "--scenario", scenario)
	r := enter(&site{t: t, ctx: browser(t, "en")})
	defer r.checkLog()
	r.do(chromedp.EmulateViewport(1400, 1000))
	r.open("gateways")
	r.shows(".presence-counts", "2 Connected")
	r.click(".presence-counts a")
	r.sees("street-light-1")
	r.audit("presence")
	r.click(`main table a[href*="zone=centre"]`)
	r.shows(".device-commands", "Connected")
	r.shows(".values strong", "Off")

	r.press("Switch on")
	r.shows(".sent-commands li", "Switch on Succeeded The device confirmed the command.")
	r.shows(".sent-commands li", "anonymous (dashboard, 127.0.0.1)")
	r.shows(".values strong", "On")
	r.seesNo("{")
	r.audit("commands-en")

	r.do(chromedp.Navigate("http://" + port(8090) + "/?lang=fr" + evaluate[string](r, "location.hash")))
	r.sees("Éteindre")
	r.press("Détails techniques")
	r.press("Commande personnalisée")
	r.fill("Contenu", "<b>blink</b>")
	r.submit("Envoyer")
	r.shows(".sent-commands li", "<b>blink</b> Échouée L’appareil a signalé un échec.")
	r.press("Commande personnalisée")
	r.fill("Topic MQTT", "nobody/listens")
	r.fill("Expire après", "soon")
	r.press("Envoyer")
	r.sees(`ttl: "soon"`)
	r.fill("Expire après", "1h")
	r.submit("Envoyer")
	r.shows(".sent-commands li", "Sur la passerelle")
	r.audit("commands-fr")
	r.pressIn("Sur la passerelle", "Annuler")
	r.shows(".sent-commands li", "Annulée")
}
