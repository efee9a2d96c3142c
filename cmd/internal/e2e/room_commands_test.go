//go:build e2e

package e2e

import (
	"fmt"
	"path"
	"strings"
	"sync"

	"github.com/chromedp/chromedp/kb"
	paho "github.com/eclipse/paho.mqtt.golang"
)

// lamps are street lights that record their commands.
type lamps struct {
	mu       sync.Mutex
	commands map[string][]string
}

func (l *lamps) install(r *room, street, name string) {
	r.t.Helper()
	c := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + mqtt).SetClientID(name).SetOrderMatters(false))
	await := func(token paho.Token) {
		if !token.WaitTimeout(patience) || token.Error() != nil {
			r.t.Fatal(name, ": ", token.Error())
		}
	}
	await(c.Connect())
	r.t.Cleanup(func() { c.Disconnect(100) })
	await(c.Subscribe("$sluice/commands/+", 1, func(c paho.Client, m paho.Message) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.commands[name] = append(l.commands[name], string(m.Payload()))
		c.Publish("$sluice/responses/"+path.Base(m.Topic()), 1, false, "<i>lit</i>")
	}))
	await(c.Publish("city/"+street+"/lamp/"+name, 1, false, "false"))
	r.until(fmt.Sprintf(`(fetch('api/v1/command-groups/preview?select=%[1]s').then((r) => r.json()).then((p) => {
		if (p.devices === 1 && !p.skipped.unreported) window.installed = %[1]q;
	}), window.installed === %[1]q)`, name))
}

var _ = job("switch a street's lights", func(r *room) {
	l := &lamps{commands: map[string][]string{}}
	r.open("commands")
	install := func(street, name string) {
		l.install(r, street, name)
		r.until(fmt.Sprintf(`fetch('api/v1/inventory/edit', {method: 'POST', headers: {'Content-Type': 'application/json'},
			body: JSON.stringify({edits: [{device: %q, set: {model: 'Lantern 2'}}]})}).then((r) => r.ok)`, name))
	}
	install("elm-street", "lantern-71")
	install("oak-street", "lantern-81")
	l.install(r, "elm-street", "weather-station")

	r.press("Controls")
	r.pressIn("Lantern 2", "Define controls")
	r.fill("Word for several of them", "lamps")
	r.fill("Add ready-made controls", "On, off and dimmer (JSON)")
	r.audit("controls-dialog")
	r.submit("Save")
	r.sees("Switch on, Switch off, Brightness")

	r.press("Sent to groups")
	r.press("Send a command")
	r.pick("elm-street")
	r.press("Switch on 1 device")
	r.sees("The other selected device is left alone.")
	r.audit("command-dialog")
	r.press("Continue")
	r.sees("Switch on 1 device?", "lantern-71")
	install("elm-street", "lantern-72")
	r.press("Send to 1 device")
	r.sees("The selection has changed, so nothing was sent.", "Switch on 2 lamps?")
	r.audit("command-confirmation")
	r.submit("Send to 2 lamps")
	r.sees("2 lamps confirmed the command.", "lantern-72", "<i>lit</i>")
	r.seesNo("{")
	r.audit("command-results")

	r.open("places?place=elm-street")
	r.until("focusOn(control('input', 'Brightness'))")
	r.keys(kb.ArrowRight + kb.ArrowRight)
	r.press("Set 2 lamps to 60 %")
	r.submit("Send to 2 lamps")
	r.sees("Brightness: 60 % for 2 lamps", "2 lamps confirmed the command.")
	l.mu.Lock()
	const each = `[{"on":true} {"brightness":60}]`
	if got, want := fmt.Sprint(l.commands), "map[lantern-71:"+each+" lantern-72:"+each+"]"; got != want {
		r.t.Errorf("the devices received %s, want %s", got, want)
	}
	l.mu.Unlock()

	r.open("commands/schedules")
	r.press("New schedule")
	r.fill("Name", "Elm Street off")
	r.pick("elm-street")
	r.press("Switch off 2 lamps")
	r.fill("When", "At sunrise")
	r.fill("Offset in minutes", "-15")
	r.fill("Latitude", "48.85")
	r.fill("Longitude", "2.35")
	r.press("Sun")
	r.sees("Next runs:")
	r.audit("schedule-dialog")
	r.press("Continue")
	r.submit("Save for 2 lamps")
	r.pressIn("Elm Street off", "Edit")
	r.pick("elm-street", "oak-street") // the model stays, although no chip has it
	r.press("Continue")
	r.sees("Switch off 3 lamps?")
	r.submit("Save for 3 lamps")
	r.sees("Elm Street off", "15 min before sunrise", "Mon, Tue, Wed, Thu, Fri, Sat ·")
	r.pressIn("Elm Street off", "Pause")
	r.sees("Paused")
	r.audit("schedules")
	r.pressIn("Elm Street off", "Delete")
	r.submit("Delete")
	r.seesNo("Elm Street off")
})

var _ = job("read in French why a run was missed", func(r *room) {
	r.open("commands")
	for reason, want := range map[string]string{
		`no device matches the selector "place=a.b"`:                              `correspond au sélecteur "place=a.b"`,
		"permission denied: its author carl may no longer command these devices:": "carl n’a plus le droit",
		"no bridge was running and connected to the core":                         "aucun bridge",
		"a reason of a later release":                                             "a reason of a later release",
	} {
		got := evaluate[string](r, fmt.Sprintf(`(async () => {
			const {language} = await import('./ui/index.js'), {reasonText} = await import('./commands/words.js');
			language.set('fr');
			try { return reasonText(%q); } finally { language.set('en'); }
		})()`, reason))
		if !strings.Contains(got, want) {
			r.t.Errorf("%s: got %q, want %q", reason, got, want)
		}
	}
})
