package stream

import (
	"fmt"

	agg "sluice/bridge/internal/aggregate"
	"sluice/core/payload"
)

// unitsMax limits the units that a rule remembers, because devices choose them.
const unitsMax = 16

func (r *Rule) checkUnit() error {
	switch {
	case r.Unit == "":
		return nil
	case len(r.Unit) > payload.UnitBytesMax:
		return r.wrong("unit", fmt.Sprintf("is longer than %d bytes", payload.UnitBytesMax))
	case r.hasCondition() || r.Function == "count" || r.Function == "silence":
		return r.wrong("unit", "applies only to a threshold for the readings' values: remove it", r.Unit)
	}
	return nil
}

// hasScale reports whether a unit can be converted. Any other converts to everything, as a possible spelling.
func hasScale(unit string) bool {
	_, isPower := agg.Convert(0, unit, "W")
	_, isLength := agg.Convert(0, unit, "m")
	return !isPower || !isLength
}

// convertTo gives a sample the unit of its rule. It reports false if the reading measures something else. A unit that
// is misspelt in the rule must not pass for that of the readings.
func (s *sample) convertTo(unit string) bool {
	if unit == "" || s.unit == unit {
		return true
	}
	convert := func(v float64) float64 {
		v, _ = agg.Convert(v, s.unit, unit)
		return v
	}
	if _, ok := agg.Convert(0, s.unit, unit); !ok || hasScale(s.unit) && !hasScale(unit) {
		return false
	}
	if s.window != nil {
		w := *s.window
		w.Min, w.Max, w.First, w.Last = convert(w.Min), convert(w.Max), convert(w.First), convert(w.Last)
		w.Sum = convert(s.value) * float64(w.Count)
		s.window = &w
	}
	s.value, s.unit = convert(s.value), unit
	return true
}

// noteMixedUnits reports a rule without a unit whose threshold means different things for different devices. For a
// zone, separateByUnit reports that.
func (e *Engine) noteMixedUnits(s *sample) {
	r := s.rule
	if r.Unit != "" || s.unit == "" || s.group.Device+s.group.Key == "" || r.hasCondition() || s.counts() {
		return
	}
	for _, first := range r.units {
		if first == s.unit {
			return
		}
		if one, ok := agg.Convert(1, s.unit, first); ok && one != 1 {
			e.note(r, skipMixedUnits, s.from.Device)
			return
		}
	}
	if len(r.units) < unitsMax {
		r.units = append(r.units, s.unit)
	}
}
