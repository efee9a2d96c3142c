//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
)

// An undecodable message is explained, an unknown device appears, and a fixed mapping applies to the stored messages.
func TestAnyDeviceOnThePage(t *testing.T) {
	const hostile = "<img src=x onerror=alert(1)>"
	data := t.TempDir()
	dev := startDev(t, data, "--devices", "0")
	defer dev.stop(syscall.SIGTERM)
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(data, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r := enter(&site{t: t, ctx: browser(t, "en")})
	defer r.checkLog()
	r.do(chromedp.EmulateViewport(390, 844))
	r.open("")
	r.sees("Waiting for the first readings")
	r.publish("any", "pump/7/mode", hostile)
	r.sees("Messages are arriving", "1 unrecognised message")
	r.press("See why")
	r.sees("pump/+/mode 1 message", "text in no known format", hostile, "from mappings.yaml")
	r.press("Menu")
	r.press("Français")
	r.sees("Messages non reconnus", "un texte de format inconnu")
	r.press("English")
	r.press("Menu")

	r.press("Try a mapping")
	r.sees("pump/7 mode " + hostile)
	r.audit("mapping-trial")
	r.fill("Mapping", "mapping: []")
	r.sees(`unknown field "mapping"`)
	r.submit("Close")

	write("mappings.yaml", "mapping: []")
	r.sees(`were not loaded`, `unknown field "mapping"`)
	r.seesNo(data)
	write("devices.csv", "device,name\npump/7,Well pump\n")
	write("mappings.yaml", `{devices: devices.csv, mappings: [{match: {filter: "pump/+/mode"}, format: text}]}`)
	r.sees("All messages of the last day were recognised")
	r.seesNo("were not loaded")

	r.publish("any", "barn/"+hostile, `{"fill":{"value":71.5,"unit":"%"},"open":true,"pulses":18446744073709551615}`)
	r.open("")
	r.sees("Well pump Mode "+hostile, "barn/"+hostile+" Fill 71.5 % Open Yes Pulses 18,446,744,073,709,551,615")
	r.until("!document.querySelector('main img')")
	r.audit("any-device")

	r.press("barn/" + hostile)
	r.shows(".values", "Pulses 18,446,744,073,709,551,615")
	r.shows(".charts", "71.5 %")
	r.audit("any-device-page")
}
