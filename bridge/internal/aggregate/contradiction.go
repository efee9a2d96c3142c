package aggregate

import "math"

// Contradiction returns the kind that the points of a device look like, if that is not theirs, and otherwise Unknown.
func Contradiction(points []Point) Kind {
	const resetsMin, pointsMin = 3, 12
	var readings, resets, glitches int64
	var rises, valued int
	rising, last := true, math.Inf(-1)
	for i := range points {
		p := &points[i]
		if p.Count == 0 || p.Text {
			continue
		}
		readings, resets, glitches, valued = readings+p.Count, resets+p.Resets, glitches+p.Glitches, valued+1
		if p.Max > last {
			rises++
		}
		rising, last = rising && p.Min >= last && p.Min > 0, p.Max
	}
	if valued == 0 {
		return Unknown
	}
	kind, quantity := points[0].Kind, Quantity(points[0].Unit)
	days := float64(points[len(points)-1].End-points[0].Start) / dayMs
	switch {
	case kind.IsRegister() && resets >= resetsMin && (resets+glitches)*8 > readings:
		return Amount
	case kind == Counter && resets >= resetsMin && float64(resets) > days/2:
		return Resetting
	case kind == Amount || kind == Gauge && (quantity == "energy" || quantity == "volume"):
		if rising && valued >= pointsMin && rises*2 > valued {
			return Counter
		}
	}
	return Unknown
}
