package senml

import (
	"cmp"
	"slices"
	"time"

	"sluice/core/payload"
)

// fix is a position of a device at a time.
type fix struct {
	device   string
	time     time.Time
	position *payload.Position
}

func compareFixes(a, b fix) int {
	return cmp.Or(cmp.Compare(a.device, b.device), a.time.Compare(b.time))
}

// track has the positions in a pack, by device and time.
type track []fix

// trackOf pairs each coordinate with the previous one of the other axis and the same device. The pair has the time of
// its second coordinate.
func trackOf(entries []entry, p *pack, in *payload.Input) (t track) {
	var pending map[string]*entry
	for i := range entries {
		e := &entries[i]
		if _, numeric := e.value.Float(); !e.isCoordinate() || !numeric || e.err != nil {
			continue
		}
		device := p.owner(e)
		other := pending[device]
		if other == nil || other.unit == e.unit {
			if pending == nil {
				pending = map[string]*entry{}
			}
			pending[device] = e
			continue
		}
		delete(pending, device)
		lat, _ := other.value.Float()
		lon, _ := e.value.Float()
		if e.unit == "lat" {
			lat, lon = lon, lat
		}
		if at := payload.NewPosition(lat, lon); at != nil {
			t = append(t, fix{device, e.timeOf(in, new(payload.Batch)), at})
		}
	}
	slices.SortStableFunc(t, compareFixes)
	return t
}

// owner returns the device that a record belongs to, also under a city key.
func (p *pack) owner(e *entry) string {
	device, _ := p.split(e)
	return device
}

// at returns the device's last position up to a time, or else its first. If only one device of the pack has positions,
// they apply to all: the receiver may have a base name of its own.
func (t track) at(device string, at time.Time) *payload.Position {
	if t[0].device == t[len(t)-1].device {
		device = t[0].device
	}
	next, _ := slices.BinarySearchFunc(t, fix{device: device, time: at.Add(time.Nanosecond)}, compareFixes)
	for _, i := range [...]int{next - 1, next} {
		if i >= 0 && i < len(t) && t[i].device == device {
			return t[i].position
		}
	}
	return nil
}
