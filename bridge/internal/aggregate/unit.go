package aggregate

import (
	"math"
	"sync"

	"sluice/core/payload"
)

// scale relates a unit to the base unit of its quantity: base = value*factor + offset.
type scale struct {
	quantity       string
	factor, offset float64
}

// scales has the units that can be converted. Their other spellings are those that payload.UnitsConflict knows.
var scales = func() map[string]scale {
	all := map[string]scale{
		"°C": {"temperature", 1, 0}, "K": {"temperature", 1, -273.15}, "°F": {"temperature", 5.0 / 9, -160.0 / 9},
	}
	for quantity, factors := range map[string]map[string]float64{
		"power":           {"mW": 1e-3, "W": 1, "kW": 1e3, "MW": 1e6},
		"energy":          {"Wh": 1, "kWh": 1e3, "MWh": 1e6, "J": 1.0 / 3600, "MJ": 1e6 / 3600, "GJ": 1e9 / 3600},
		"reactive power":  {"var": 1, "kvar": 1e3},
		"apparent power":  {"VA": 1, "kVA": 1e3},
		"voltage":         {"mV": 1e-3, "V": 1, "kV": 1e3},
		"current":         {"mA": 1e-3, "A": 1},
		"pressure":        {"Pa": 1, "hPa": 100, "kPa": 1e3, "bar": 1e5, "psi": 6894.757293168, "inHg": 3386.389},
		"length":          {"mm": 1e-3, "cm": 1e-2, "m": 1, "km": 1e3},
		"speed":           {"m/s": 1, "km/h": 1 / 3.6, "mph": 0.44704, "kn": 1852.0 / 3600},
		"volume":          {"l": 1, "m3": 1e3},
		"flow":            {"l/s": 3600, "l/min": 60, "l/h": 1, "m3/h": 1e3},
		"mass":            {"g": 1, "kg": 1e3},
		"mixing ratio":    {"ppb": 1, "ppm": 1e3},
		"mass per volume": {"µg/m³": 1, "mg/m³": 1e3},
		"ratio":           {"%": 1, "/": 100},
		"time":            {"ms": 1e-3, "s": 1, "min": 60, "h": 3600},
		"angle":           {"°": 1, "deg": 1, "degree": 1, "degrees": 1, "rad": 180 / math.Pi},
	} {
		for unit, factor := range factors {
			all[unit] = scale{quantity, factor, 0}
		}
	}
	return all
}()

// spellings caches the scales of those other spellings.
var spellings sync.Map

// scaleOf returns the zero scale for a missing or unknown unit.
func scaleOf(unit string) scale {
	if s, ok := scales[unit]; ok || !payload.UnitsConflict(unit, "W") {
		return s
	}
	if s, ok := spellings.Load(unit); ok {
		return s.(scale)
	}
	for known, s := range scales {
		if payload.UnitsConflict(known, "W") && !payload.UnitsConflict(known, unit) {
			spellings.Store(unit, s)
			return s
		}
	}
	return scale{}
}

// conversion is value*factor + offset.
type conversion struct{ factor, offset float64 }

var identity = conversion{factor: 1}

func (c conversion) apply(v float64) float64 { return float64(v*c.factor) + c.offset }

// conversionOf reports false for units of different quantities. A missing or unknown unit may be another spelling, so
// its values are taken as they are.
func conversionOf(from, to string) (conversion, bool) {
	if from == to || from == "" || to == "" {
		return identity, true
	}
	a, b := scaleOf(from), scaleOf(to)
	if a == b || a.quantity == "" || b.quantity == "" {
		return identity, true
	}
	return conversion{a.factor / b.factor, (a.offset - b.offset) / b.factor}, a.quantity == b.quantity
}

// Convert returns a value in another unit. It reports false if the units measure different quantities.
func Convert(v float64, from, to string) (float64, bool) {
	c, ok := conversionOf(from, to)
	return c.apply(v), ok
}

// radiansPer returns the size of the unit of an angle. Any unit but the radian is taken for the degree.
func radiansPer(unit string) float64 {
	if unit == "rad" {
		return 1
	}
	return math.Pi / 180
}

// Quantity returns what a unit measures, such as "energy", or "" if the unit is unknown.
func Quantity(unit string) string { return scaleOf(unit).quantity }
