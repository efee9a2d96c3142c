package aggregate

import "math"

// Mean is a weighted mean of values of one kind and unit: circular for angles, and arithmetic otherwise.
type Mean struct {
	Kind Kind
	Unit string

	weight, sum, sin, cos float64
	low, high             float64
}

// Add includes a value, unless it has no weight. That is the time for which it held, or 1 for each device of a place.
func (m *Mean) Add(v, weight float64) {
	if weight <= 0 {
		return
	}
	m.cover(v, v)
	m.weight, m.sum = m.weight+weight, m.sum+v*weight
	if m.Kind == Angle {
		sin, cos := math.Sincos(v * radiansPer(m.Unit))
		m.sin, m.cos = m.sin+sin*weight, m.cos+cos*weight
	}
}

func (m *Mean) cover(low, high float64) {
	if m.weight == 0 || low < m.low {
		m.low = low
	}
	if m.weight == 0 || high > m.high {
		m.high = high
	}
}

// Weight returns the weight with which Value stands for all values in another Mean. Opposite angles cancel out.
func (m *Mean) Weight() float64 {
	if m.Kind == Angle {
		return math.Hypot(m.sin, m.cos)
	}
	return m.weight
}

// Value returns the mean, or false if nothing has weight. An angle is from 0 up to 360°, or from -180° to 180° if a
// value was negative.
func (m *Mean) Value() (float64, bool) {
	if m.weight <= 0 {
		return 0, false
	} else if m.Kind != Angle {
		return min(max(m.sum/m.weight, m.low), m.high), true // so that a constant has no rounding error
	}
	// Rounding keeps the mean of 355° and 5° from becoming 359.99999°.
	const precision = 1e9
	v := math.Atan2(m.sin, m.cos) / radiansPer(m.Unit)
	if math.Round(v*precision) < 0 && m.low >= 0 {
		v += 2 * math.Pi / radiansPer(m.Unit)
	}
	if v = math.Round(v*precision) / precision; v == 0 {
		return 0, true // not -0
	}
	return v, true
}
