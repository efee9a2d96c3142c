//go:build e2e

package e2e

import "fmt"

var _ = job("split sensors that share a name, and confirm their readings", func(r *room) {
	const topic = "orchard/hub"
	publish := func(probe int) { r.publish("orchard", topic, fmt.Sprintf(`{"id":%d,"wetness":%[1]d}`, probe)) }
	for i := range 12 {
		publish(1 + i%2)
	}
	r.open("device?device=" + topic)
	r.sees("Several devices may share this name", "values of the field id")
	r.audit("device-shared")
	r.open("devices")
	r.sees("may stand for several devices: " + topic)

	r.open("device?device=" + topic)
	r.press("Split by id")
	r.sees("Each value of the field id is a device of its own")
	r.seesNo("Several devices may share this name")
	publish(2)
	r.open("device?device=" + topic + "/2")
	r.sees("These readings are guessed", "Wetness 2")
	r.press("Confirm the readings")
	r.seesNo("These readings are guessed")
})
