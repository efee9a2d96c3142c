package payload

import "strings"

// unitSpellings lists common units. Spellings of one unit are joined by a comma.
const unitSpellings = `°C,C,Cel,degC,ºC,℃,celsius,Celsius °F,F,degF,fahrenheit,Fahrenheit K %,%RH,%EL /
	mW W kW MW Wh kWh MWh mV V kV mA A Pa hPa,mbar kPa bar psi inHg mm cm m km m/s km/h mph kn l,L m3,m³
	l/s,L/s l/min,L/min m3/h,m³/h g kg ppm ppb µg/m³,ug/m3 mg/m³,mg/m3`

var unitNumbers = func() map[string]int {
	m := map[string]int{}
	for i, unit := range strings.Fields(unitSpellings) {
		for spelling := range strings.SplitSeq(unit, ",") {
			m[spelling] = i + 1
		}
	}
	return m
}()

// UnitsConflict reports whether two units are known to differ, so that their values must not be averaged. A missing or
// unknown unit conflicts with none, because it may be another spelling.
func UnitsConflict(a, b string) bool {
	if a == b {
		return false
	}
	x, y := unitNumbers[a], unitNumbers[b]
	return x != 0 && y != 0 && x != y
}
