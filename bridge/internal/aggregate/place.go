package aggregate

import (
	"cmp"
	"slices"
)

// Place combines the points of devices, which must have one unit. Each device has the same weight in the mean, however
// often it reports. Counts, consumption and the times in states are added up. Its memory does not grow with the number
// of devices. The zero Place is empty.
type Place struct {
	index map[int64]int // by the start of the interval
	sums  []placeSum
}

type placeSum struct {
	Point
	mean Mean
}

// Add includes the points of one device.
func (p *Place) Add(points []Point) {
	if p.index == nil {
		p.index, p.sums = make(map[int64]int, len(points)), make([]placeSum, 0, len(points))
	}
	at := -1
	for i := range points {
		one := &points[i]
		if at++; at >= len(p.sums) || p.sums[at].Start != one.Start {
			at = p.find(one)
		}
		sum := &p.sums[at]
		sum.Count, sum.Devices, sum.States = sum.Count+one.Count, sum.Devices+1, sum.States.addAll(one.States, 1)
		if one.Text {
			continue
		}
		if sum.Text { // these are its first numbers
			sum.Text, sum.Kind, sum.Min, sum.Max = false, one.Kind, one.Min, one.Max
			sum.mean = Mean{Kind: one.Kind, Unit: one.Unit}
		}
		if one.Kind == Counter {
			sum.Kind = Counter
		}
		sum.Unit, sum.Min, sum.Max = cmp.Or(sum.Unit, one.Unit), min(sum.Min, one.Min), max(sum.Max, one.Max)
		sum.Consumption += one.Consumption
		sum.mean.Add(one.Mean, 1)
	}
}

func (p *Place) find(one *Point) int {
	at, found := p.index[one.Start]
	if !found {
		at, p.index[one.Start] = len(p.sums), len(p.sums)
		p.sums = append(p.sums, placeSum{Point: Point{Start: one.Start, Kind: State, Text: true}})
	}
	return at
}

// Points returns the points of the place, the oldest first.
func (p *Place) Points() []Point {
	out := make([]Point, len(p.sums))
	for i := range p.sums {
		out[i] = p.sums[i].Point
		out[i].Mean, _ = p.sums[i].mean.Value()
	}
	slices.SortFunc(out, func(a, b Point) int { return cmp.Compare(a.Start, b.Start) })
	return out
}
