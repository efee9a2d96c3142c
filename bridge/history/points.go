package history

import (
	"context"
	"fmt"
	"time"

	"sluice/bridge/internal/aggregate"
	"sluice/bridge/internal/archive"
	"sluice/core/inventory"
)

// Series names what points are about: a device's measure, or that of a whole zone when Device is "".
type Series struct {
	Zone    string `cbor:"1,keyasint"`
	Measure string `cbor:"2,keyasint"`
	Device  string `cbor:"3,keyasint,omitempty"`
}

// Point sums up the readings of a minute, an hour or a day.
type Point struct {
	Time    int64   `json:"t"` // ms since 1970, its beginning
	Average float64 `json:"a"`
	Min     float64 `json:"l"`
	Max     float64 `json:"h"`
	Count   int64   `json:"n"`
}

// Resolution is how long a time each point sums up.
type Resolution uint8

// The resolutions. Days are those of the process's time zone.
const (
	Minute Resolution = iota
	Hour
	Day
)

// Length is that of a point.
func (r Resolution) Length() time.Duration {
	return [...]time.Duration{time.Minute, time.Hour, 24 * time.Hour}[r]
}

// Points are those of a series that begin from..to, the oldest first. There is none for a time without readings.
func (h *History) Points(name Series, r Resolution, from, to time.Time) ([]Point, error) {
	v, err := h.archive().View()
	if err != nil {
		return nil, fmt.Errorf("read the history: %w", err)
	}
	defer v.Close()
	devices, during := v.Locate(name.Zone, name.Device, func(*inventory.Device) bool { return true })
	points, _, err := v.Place(context.Background(), archive.PointQuery{
		Measure: name.Measure, Devices: devices, During: during,
		Calendar: aggregate.Calendar{Step: aggregate.Step(r), Zone: time.Local},
		From:     from.UnixMilli(), To: to.UnixMilli() + 1,
	})
	if err != nil {
		return nil, fmt.Errorf("read the history: %w", err)
	}
	out := make([]Point, 0, len(points))
	for _, p := range points {
		if p.Count > 0 && !p.Text {
			out = append(out, Point{p.Start, p.Mean, p.Min, p.Max, p.Count})
		}
	}
	return out, nil
}

// Reaching returns the finest resolution, from r on, that is kept since a time. Where none is, it is the one that goes
// back furthest.
func (h *History) Reaching(r Resolution, since time.Time) Resolution {
	v, err := h.archive().View()
	if err != nil {
		return r
	}
	defer v.Close()
	return Resolution(v.Reaching(aggregate.Step(r), since.UnixMilli()))
}

// Unit is that of a series' points: of a device's last reading, or the most common one in a zone.
func (h *History) Unit(name Series) string {
	v, err := h.archive().View()
	if err != nil {
		return ""
	}
	defer v.Close()
	return v.UnitOf(name.Measure, v.Named(name.Zone, name.Device))
}
