//go:build e2e

package e2e

import (
	"fmt"
	"strconv"
	"time"
)

var _ = job("correct a wrong reading from its chart", func(r *room) {
	now := time.Now()
	for i, value := range []int{20, 20, 850, 20} {
		r.produce(relayed("city/wrong/temperature/probe", strconv.Itoa(value), now.Add(time.Duration(i-4)*time.Minute)))
	}
	r.open(fmt.Sprintf("history?zone=wrong&device=probe&range=%d-%d",
		now.Add(-time.Hour).UnixMilli(), now.Add(time.Minute).UnixMilli()))
	r.sees("850")
	r.press("Correct Temperature")
	r.fill("Correction", "Set one reading")
	r.until(`(([select]) => {
		const option = [...select?.options || []].find((o) => o.text.includes('850'));
		return option && (select.value = option.value, select.dispatchEvent(new Event('change')));
	})([...document.querySelectorAll('dialog select')].slice(1))`)
	r.fill("Right value", "20")
	r.sees("to 20")
	r.fill("Reason", "a <b>glitch</b>")
	r.audit("correct")
	r.submit("Save the correction")
	r.seesNo("850")

	r.press("Correct Temperature")
	r.sees("a <b>glitch</b>")
	r.fill("Reason", "it was right")
	r.press("Withdraw")
	r.sees("it was right")
	r.press("Cancel")
	r.sees("850")
})
