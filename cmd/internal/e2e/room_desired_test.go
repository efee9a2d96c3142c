//go:build e2e

package e2e

var _ = job("set desired values", func(r *room) {
	r.open("desired")
	(&lamps{commands: map[string][]string{}}).install(r, "ash-street", "dimmer-1")
	r.press("Set desired values")
	r.pick("ash-street")
	r.fill("Setting", "brightness")
	r.fill("Value", "60")
	r.sees("Save for 1 device")
	r.audit("desired-dialog")
	r.submit("Save for 1 device")
	r.sees("dimmer-1", "brightness: 60")
	r.audit("desired-list")

	r.press("dimmer-1")
	r.sees("no profile maps the value")
	r.press("Set desired values")
	r.fill("Setting", "brightness")
	r.fill("Value", "80")
	r.press("Add a value")
	r.until("focusOn([...area().querySelectorAll('[list]')][1])")
	r.keys("night")
	r.until(`((s) => (s.value = "boolean", s.dispatchEvent(new Event("change"))))(area().querySelectorAll("select")[1])`)
	r.submit("Save")
	r.sees("brightness 80 set for this device", "night Yes")
	r.audit("desired-device")
})
