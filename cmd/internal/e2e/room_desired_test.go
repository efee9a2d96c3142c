//go:build e2e

package e2e

var _ = job("set desired values", func(r *room) {
	r.open("desired")
	(&lamps{commands: map[string][]string{}}).install(r, "ash-street", "dimmer-1")
	r.press("Set desired values")
	r.pick("ash-street")
	r.fill("Values", "brightness = 60")
	r.sees("Save for 1 device")
	r.audit("desired-dialog")
	r.submit("Save for 1 device")
	r.sees("dimmer-1", "brightness = 60")
	r.audit("desired-list")

	r.press("dimmer-1")
	r.sees("no profile maps the value")
	r.press("Set desired values")
	r.fill("Values", "brightness = 80")
	r.submit("Save")
	r.sees("set for this device")
	r.audit("desired-device")
})
