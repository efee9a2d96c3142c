package decode

import "sluice/core/payload"

// pairwiseMax is the number of readings up to which comparing all pairs is cheaper than a map.
const pairwiseMax = 16

// reportCollision warns if two readings have the same series and time but different values. They are then probably
// different quantities, which a chart or a rule would average.
func (r *Result) reportCollision() {
	// After another warning, samples may share the record's time. A SenML pack may repeat a name on purpose.
	if len(r.Readings) < 2 || r.Skipped > 0 || r.Named || r.Format == "senml" {
		return
	}
	if at := collision(r.Readings); at != nil {
		r.Warn("measure %q has several values with the same time", payload.Abbreviate(at.Measure))
	}
}

func collision(readings []payload.Reading) *payload.Reading {
	type point struct {
		zone, device, measure string
		time                  int64
		nanos                 int32
	}
	of := func(r *payload.Reading) point { return point{r.Zone, r.Device, r.Measure, r.Time, r.Nanos} }
	var seen map[point]payload.Value
	if len(readings) > pairwiseMax {
		seen = make(map[point]payload.Value, len(readings))
	}
	for i := range readings {
		r := &readings[i]
		if seen != nil {
			if v, ok := seen[of(r)]; ok && v != r.Value {
				return r
			}
			seen[of(r)] = r.Value
			continue
		}
		for j := range i {
			if o := &readings[j]; o.Measure == r.Measure && of(o) == of(r) && o.Value != r.Value {
				return r
			}
		}
	}
	return nil
}
