package reading

import (
	"testing"
	"time"
)

func TestPaceOfBursts(t *testing.T) {
	var p Pace
	now := int64(1)
	report := func(n int, pause time.Duration) {
		for range n {
			now += time.Second.Milliseconds()
			p.Heard(now)
		}
		now += pause.Milliseconds()
	}
	expect := func(want bool, when string) {
		if p.Silent(now) != want {
			t.Errorf("%s, silent is %v: %+v", when, !want, p)
		}
	}
	for range 3 {
		report(10_000, time.Hour)
		expect(true, "in each outage of a steady device")
	}
	report(10, time.Hour)
	for range 50 {
		report(10, time.Hour)
		expect(false, "between hourly bursts")
	}
	report(10, 6*time.Hour)
	expect(true, "after five missed bursts")
	report(10_000, 10*time.Minute)
	expect(true, "after it has become steady again")
}
