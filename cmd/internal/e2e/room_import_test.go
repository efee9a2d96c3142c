//go:build e2e

package e2e

import (
	"fmt"
	"time"
)

var _ = job("load past readings", func(r *room) {
	file := "Date;Heure;Consommation (kWh);Statut\n"
	start := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -3)
	for hour := range 48 {
		at := start.Add(time.Duration(hour) * time.Hour)
		file += fmt.Sprintf("%s;%d,5;ok\n", at.Format("02.01.2006;15:04"), 1+hour*2%3)
	}
	r.open("explore")
	r.press("Import readings")
	r.fill("Time zone", "UTC")
	r.fill("Device", "<b>old mill</b>")
	r.upload("export.csv", []byte(file))
	r.sees("48 of 48 readings are new", "<b>old mill</b> New", "ignored columns: Statut")
	r.until(`control('select', 'Kind: Consommation (kWh)')?.value === 'amount'`)
	r.audit("import-readings")
	r.press("Import 48 readings")
	r.sees("48 readings were imported.")

	r.press("Import readings")
	r.fill("Time zone", "UTC")
	r.fill("Device", "<b>old mill</b>")
	r.upload("export.csv", []byte(file))
	r.sees("0 of 48 readings are new", "Readings that are already in the history: 48.")
})

var _ = job("give a threshold a unit", func(r *room) {
	at := time.Now().Add(-time.Minute)
	r.produce(relayed("city/mill/load/hall", "150 kW", at), relayed("city/mill/load/school", "20 kW", at),
		relayed("city/mill/load/pump", "800 W", at))
	r.open("alerts")
	r.press("New rule")
	r.pick("mill")
	r.fill("Measure", "Load")
	r.until(`control('input', 'Unit')?.value === 'kW'`)
	r.fill("Threshold", "100")
	r.press("Preview")
	r.sees("This rule would have raised 1 alert", "above 100 kW")
})
