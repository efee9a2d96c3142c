package archive

import (
	"fmt"
	"testing"
	"time"

	"sluice/bridge/internal/aggregate"
)

// sums returns the hours of the device a as "count sum", or without the sum if it is unknown.
func (r *rig) sums() (all []string, complete bool) {
	v := r.view()
	defer v.Close()
	q := HourQuery{Measure: "m", Devices: v.Named("z", "a")[0], To: noon.UnixMilli()}
	complete, err := v.EachHours(r.t.Context(), q, func(_ int, cells []aggregate.Cell) {
		for _, c := range cells {
			if all = append(all, fmt.Sprint(c.Count)); c.Plain {
				all[len(all)-1] += fmt.Sprintf(" %.9g", c.Sum)
			}
		}
	})
	must(r.t, err)
	return all, complete
}

func TestHoursHaveTheSumsOfTheirReadings(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		expect := func(want ...string) func() {
			return func() {
				got, _ := r.sums()
				equal(t, "hours", got, want)
			}
		}
		for _, hours := range []float64{50, 49, 48, 3} {
			r.send("a", ago(hours), 0.1, "m")
			r.send("a", ago(hours).Add(20*time.Minute), 0.2, "m")
		}
		r.send("a", ago(2), 7, "m")
		r.inEachStage(expect("2 0.3", "2 0.3", "2 0.3", "2 0.3", "1 7"))
		r.send("a", ago(50).Add(10*time.Minute), 1, "m")
		r.send("a", ago(49).Add(20*time.Minute), 1, "m") // replaces another
		r.send("a", ago(48).Add(30*time.Minute), 1, "cm")
		r.send("a", ago(3).Add(30*time.Minute), 1, "m")
		r.inEachStage(expect("3 1.3", "2 1.1", "3", "3 1.3", "1 7"))

		r.o.Limits.Readings = dayLength
		r.settle()
		expect("3 1.3", "1 7")()
		for _, f := range r.filesIn(Hours) {
			must(t, r.store.Remove(t.Context(), f.Name))
		}
		if got, complete := r.sums(); complete {
			t.Errorf("lost hours count as complete: %v", got)
		}
	})
}
