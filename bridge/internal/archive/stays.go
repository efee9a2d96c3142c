package archive

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"sluice/bridge/internal/aggregate"
	"sluice/core/inventory"
)

// Span is a range of times in milliseconds, with an exclusive end.
type Span struct{ From, To int64 }

// During is the times at which a device counts in a query: spans in order, with time between them. nil is always.
type During []Span

// Has reports whether a time is included.
func (d During) Has(ms int64) bool { return d.Overlaps(ms, ms+1) }

// Overlaps reports whether a part of [from, to) is included.
func (d During) Overlaps(from, to int64) bool {
	return d == nil || slices.ContainsFunc(d, func(s Span) bool { return s.From < to && from < s.To })
}

// Within returns the parts of [from, to) that are included.
func (d During) Within(from, to int64) (parts []Span) {
	if d == nil {
		return []Span{{from, to}}
	}
	for _, s := range d {
		if s.From < to && from < s.To {
			parts = append(parts, Span{max(s.From, from), min(s.To, to)})
		}
	}
	return parts
}

// Union returns the times that either includes.
func (d During) Union(other During) (all During) {
	if d == nil || other == nil {
		return nil
	}
	spans := slices.Concat(d, other)
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	for _, s := range spans {
		if last := len(all) - 1; last >= 0 && s.From <= all[last].To {
			all[last].To = max(all[last].To, s.To)
		} else {
			all = append(all, s)
		}
	}
	if len(all) == 1 && all[0] == (Span{0, forever}) {
		return nil
	}
	return all
}

// Placement is a device with one of its places, and all the times that it was there.
type Placement struct {
	*inventory.Device
	During During
}

// Zone returns the first level of the place.
func (p Placement) Zone() string {
	zone, _, _ := strings.Cut(p.Location(), "/")
	return zone
}

// Placements returns a placement for each place of a device, the current one first.
func Placements(d *inventory.Device) []Placement {
	if len(d.Stays) == 0 {
		return []Placement{{d, nil}}
	}
	all := []Placement{{d, During{{d.Stays[len(d.Stays)-1].Until.UnixMilli(), forever}}}}
	for i, stay := range slices.Backward(d.Stays) {
		then := Placement{d.During(stay), During{{0, stay.Until.UnixMilli()}}}
		if i > 0 {
			then.During[0].From = d.Stays[i-1].Until.UnixMilli()
		}
		same := slices.IndexFunc(all, func(p Placement) bool { return p.Location() == then.Location() })
		if same >= 0 {
			all[same].During = all[same].During.Union(then.During)
		} else {
			all = append(all, then)
		}
	}
	return all
}

// Locate is Named with the times at which each device was in the zone, and in a place that a function permits. That
// gets nil for a device that is not registered. A device that is named counts in all zones.
func (v *View) Locate(zone, device string, permits func(*inventory.Device) bool) (ids [][]string, times []During) {
	mappings := v.a.o.Mappings.Decoder()
	for _, family := range v.Named(zone, device) {
		d, registered := inventory.Of(mappings).Device(family[0])
		if !registered || d.Deleted {
			if permits(nil) {
				ids, times = append(ids, family), append(times, nil)
			}
			continue
		}
		var during During
		found := false
		for _, p := range Placements(&d) {
			inZone := device != "" || d.Stays == nil || strings.EqualFold(p.Zone(), zone)
			if !inZone || !permits(p.Device) {
				continue
			}
			if found {
				p.During = p.During.Union(during)
			}
			during, found = p.During, true
		}
		if found {
			ids, times = append(ids, family), append(times, during)
		}
	}
	return ids, times
}

// during returns the times at which a device of the query counts.
func (q *PointQuery) during(device int) During {
	if q.During == nil {
		return nil
	}
	return q.During[device]
}

// markAbsent tells a place that a device is expected only at some times, and only until a time.
func markAbsent(place *aggregate.Place, during During, until int64) {
	from := int64(0)
	for _, s := range during.Within(0, until) {
		place.Absent(from, s.From)
		from = s.To
	}
	place.Absent(from, forever)
}

// clip keeps of a device's points what lies within its times. It computes the intervals with a move again.
func (p *pointReader) clip(ctx context.Context, device int, points []aggregate.Point) ([]aggregate.Point, error) {
	during := p.q.during(device)
	if during == nil {
		return points, nil
	}
	kept := points[:0]
	for _, whole := range points {
		parts := during.Within(whole.Start, whole.End)
		if len(parts) == 1 && parts[0] == (Span{whole.Start, whole.End}) {
			kept = append(kept, whole)
			continue
		}
		var found []aggregate.Point
		for _, part := range parts {
			q := PointQuery{
				Measure: p.q.Measure, Devices: p.q.Devices[device : device+1], Calendar: p.q.Calendar,
				From: part.From, To: part.To, Unit: p.q.Unit, partial: true,
			}
			_, err := p.EachDevice(ctx, q, func(_ int, own []aggregate.Point) error {
				found = append(found, own...)
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
		if len(found) > 0 {
			kept = append(kept, aggregate.Join(found, whole.Start, whole.End))
		}
	}
	return kept, nil
}
