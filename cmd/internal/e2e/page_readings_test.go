//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
	paho "github.com/eclipse/paho.mqtt.golang"
)

// An undecodable message is explained, an unknown device appears, and a fixed mapping applies to the stored messages.
func TestAnyDeviceOnThePage(t *testing.T) {
	const hostile = "<img src=x onerror=alert(1)>"
	data := t.TempDir()
	dev := startDev(t, data, "--devices", "0")
	defer dev.stop(syscall.SIGTERM)
	client := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + mqtt).SetClientID("any"))
	if token := client.Connect(); !token.WaitTimeout(patience) || token.Error() != nil {
		t.Fatal(token.Error())
	}
	defer client.Disconnect(100)
	publish := func(topic, payload string) {
		if token := client.Publish(topic, 1, false, payload); !token.WaitTimeout(patience) || token.Error() != nil {
			t.Fatal(token.Error())
		}
	}
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(data, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ctx := browser(t, "en")
	err := chromedp.Do(ctx, chromedp.EmulateViewport(390, 844), chromedp.Navigate("http://"+port(8090)+"/"))
	if err != nil {
		t.Fatal(err)
	}
	shows := func(selector string, texts ...string) {
		t.Helper()
		for _, text := range texts {
			until(t, ctx, text, fmt.Sprintf("[...document.querySelectorAll(%q)].some((e) => e.checkVisibility() && "+
				"e.innerText.replace(/\\s+/g, ' ').includes(%q))", selector, text))
		}
	}
	click := func(selector string) {
		t.Helper()
		until(t, ctx, selector, fmt.Sprintf("(document.querySelector(%q).click(), true)", selector))
	}

	shows("#empty", "Waiting for the first readings")
	publish("pump/7/mode", hostile)
	shows("#empty", "Messages are arriving")
	shows("#unrecognised", "Unrecognised messages: 1", "pump/+/mode", "text in no known format", hostile, "mappings.yaml")
	click("[data-lang=fr]")
	shows("#unrecognised", "Messages non reconnus : 1", "un texte de format inconnu")
	click("[data-lang=en]")

	publish("barn/"+hostile, `{"fill":{"value":71.5,"unit":"%"},"open":true,"pulses":18446744073709551615}`)
	shows(".card", "barn/"+hostile, "fill 71.5 %", "open true", "pulses 18,446,744,073,709,551,615")
	until(t, ctx, "names stay text and fit the screen",
		"!document.querySelector('main img') && document.documentElement.scrollWidth <= innerWidth")
	snapshot(t, ctx, "any-device")

	write("mappings.yaml", "mapping: []")
	shows("#mappings-error", `unknown field "mapping"`)
	write("devices.csv", "device,name\npump/7,Well pump\n")
	write("mappings.yaml", `{devices: devices.csv, mappings: [{match: {filter: "pump/+/mode"}, format: text}]}`)
	shows(".card", "Well pump mode "+hostile)
	until(t, ctx, "no problem is left", "document.querySelector('#problems').hidden")

	click(`.card[data-device^="barn/"] a`)
	shows("#history-values", "pulses 18,446,744,073,709,551,615")
	shows(".chart", "average 71.5 %")
}
