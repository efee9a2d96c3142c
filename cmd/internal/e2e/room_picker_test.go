//go:build e2e

package e2e

import (
	"fmt"
	"time"

	"github.com/chromedp/chromedp/kb"
)

// pick replaces the choice in the picker "Devices". Each name is the last level of a place, a model, a tag's value or
// a device's name.
func (r *room) pick(names ...string) {
	r.t.Helper()
	r.pickIn("Devices", names...)
}

// pickIn is pick for the picker with another label.
func (r *room) pickIn(label string, names ...string) {
	r.t.Helper()
	r.fill(label, "")
	const picker = "document.activeElement.closest('.selector')"
	for n := evaluate[int](r, picker+".querySelectorAll('.chip').length"); n > 0; n-- {
		r.keys(kb.Backspace)
		r.until(fmt.Sprintf("%s.querySelectorAll('.chip').length < %d", picker, n))
	}
	for _, name := range names {
		r.fill(label, name)
		choice := fmt.Sprintf("[...%s.querySelectorAll('[aria-busy=false] [role=treeitem]')]"+
			".find((e) => flat(e.querySelector('strong').innerText) === %q)", picker, name)
		r.until("Boolean(" + choice + ")")
		for !evaluate[bool](r, choice+".ariaSelected === 'true'") {
			r.keys(kb.ArrowDown)
		}
		r.keys(kb.Enter)
		r.until(fmt.Sprintf("flat(%s.querySelector('.picked').innerText).includes(%q)", picker, name))
	}
}

var _ = job("pick devices without a selector", func(r *room) {
	for _, topic := range []string{"Côte Ouest/noise/gull-1", "Côte Ouest/noise/gull-2", "inland/noise/owl-1"} {
		r.produce(relayed("city/"+topic, "40", time.Now()))
	}
	r.open("devices")
	r.fill("Search", "COTE ou")
	r.sees("Côte Ouest Place 2 devices", "gull-2")
	r.audit("picker-search")
	r.pickIn("Search", "Côte Ouest", "inland")
	r.sees("Côte Ouest or inland", "3 devices")
	r.until(`new URLSearchParams(location.hash.split("?")[1]).get("select") === 'place="Côte Ouest",inland'`)
	r.press("Remove inland")
	r.seesNo("owl-1")

	r.open("explore")
	r.pick("gull-2")
	r.sees("1 device")
	r.keys(kb.ArrowDown)
	r.sees("Côte Ouest 1 device")
	r.audit("picker-tree")

	r.press("Edit as text")
	r.press("Français")
	r.press("Modifier en texte")
	for selector, problem := range map[string]string{
		`place="a`: "guillemet", "lieu=a": "clé", "name=[": "Motif", "state=x": "états", "place=": "valeur",
	} {
		r.fill("Appareils", selector)
		r.sees(problem)
	}
	r.press("English")
})
