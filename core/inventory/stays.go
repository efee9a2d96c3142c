package inventory

import (
	"cmp"
	"slices"
	"time"
)

// staysMax has room for a portable meter that moves every week for four years.
// Limit: Earlier places of a device.
const staysMax = 200

// Stay is an earlier place of a device. It begins when the stay before it ends, or else with the device's history.
type Stay struct {
	Place string    `json:"place"` // "" if it had none
	Until time.Time `json:"until"` // a whole minute, which belongs to the next place
}

// stayAt returns the index of the stay that has a time. That of the current place is len(d.Stays).
func (d *Device) stayAt(t time.Time) (i int) {
	for i < len(d.Stays) && !t.Before(d.Stays[i].Until) {
		i++
	}
	return i
}

// At returns the device with the place that it had at a time.
func (d *Device) At(t time.Time) *Device {
	if i := d.stayAt(t); i < len(d.Stays) {
		return d.During(d.Stays[i])
	}
	return d
}

// During returns the device with the place of one of its stays.
func (d *Device) During(s Stay) *Device {
	then := *d
	then.Place = s.Place
	return &then
}

// move gives the place of d, a changed copy of old, to the time from at until the next move. A move to the place that
// the device had before that time therefore undoes one.
func (d *Device) move(old *Device, reportedZone string, at, now time.Time) error {
	at = at.UTC().Truncate(time.Minute)
	switch {
	case at.After(now.Add(time.Minute)) || at.Unix() <= 0:
		return fail(ErrInvalid, "invalid time of the move %s: it must be in the past, and after 1970",
			at.Format(time.RFC3339))
	case d.Place == "":
		return fail(ErrInvalid, "a move needs a place")
	}
	// The zone that the device reports may change later, so a stay keeps the one that applied.
	all := append(slices.Clone(old.Stays), Stay{Place: cmp.Or(old.Place, reportedZone)})
	i := old.stayAt(at)
	if i == 0 || !all[i-1].Until.Equal(at) {
		all = slices.Insert(all, i, Stay{all[i].Place, at})
		i++
	}
	all[i].Place = d.Place

	d.Stays = nil
	for i, s := range all[:len(all)-1] {
		if s.Place != all[i+1].Place {
			d.Stays = append(d.Stays, s)
		}
	}
	if i < len(all)-1 {
		d.Place = old.Place
	}
	if len(d.Stays) > staysMax {
		return fail(ErrInvalid, "the device has %d earlier places, which is the limit: undo an old move", staysMax)
	}
	return nil
}
