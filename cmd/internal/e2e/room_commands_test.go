//go:build e2e

package e2e

import (
	"fmt"
	"path"
	"strings"
	"sync"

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
	l.install(r, "elm-street", "street-light-71")
	l.install(r, "oak-street", "street-light-81")

	r.press("Send a command")
	r.pick("elm-street")
	r.press("Switch on")
	r.audit("command-dialog")
	r.press("Continue")
	r.sees("This command goes to 1 device.", "street-light-71", `{"on":true}`)
	l.install(r, "elm-street", "street-light-72")
	r.press("Send to 1 device")
	r.sees("The selection has changed, so nothing was sent.", "This command goes to 2 devices.")
	r.audit("command-confirmation")
	r.submit("Send to 2 devices")
	r.sees("2 of 2 succeeded", "street-light-72", "<i>lit</i>")
	r.audit("command-results")
	l.mu.Lock()
	const want = `map[street-light-71:[{"on":true}] street-light-72:[{"on":true}]]`
	if got := fmt.Sprint(l.commands); got != want {
		r.t.Errorf("the lights received %s, want %s", got, want)
	}
	l.mu.Unlock()

	r.open("commands/schedules")
	r.press("New schedule")
	r.fill("Name", "Elm Street off")
	r.pick("elm-street")
	r.press("Switch off")
	r.fill("When", "At sunrise")
	r.fill("Offset in minutes", "-15")
	r.fill("Latitude", "48.85")
	r.fill("Longitude", "2.35")
	r.press("Sun")
	r.sees("Next runs:")
	r.audit("schedule-dialog")
	r.press("Continue")
	r.submit("Save for 2 devices")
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
