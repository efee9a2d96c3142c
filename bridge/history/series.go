package history

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"sluice/bridge/reading"
	"sluice/core/payload"
	"sluice/core/payload/decode"
)

// series is the state of one series in memory.
type series struct {
	Series
	ID      uint32
	latest  Latest
	retired bool   // the current mappings no longer produce it
	sender  string // who it is charged to; "" after a restart
	changed bool   // since the last save
	// deviceID is that of the registry. It is "" for a zone, and for a series without a reading since there is one.
	deviceID string

	mappings *decode.Decoder // at its last reading; nil after a restart
}

func (s *series) owner() payload.Owner {
	return payload.Owner{Sender: s.sender, Zone: s.Zone, Device: s.Device}
}

// storedSeries is a series in the file. Earlier releases ignore the keys from 7 on.
type storedSeries struct {
	Series
	Unit    string       `cbor:"4,keyasint"`
	Value   float64      `cbor:"5,keyasint"`
	Pace    reading.Pace `cbor:"6,keyasint"`
	Exact   any          `cbor:"7,keyasint,omitzero"` // the value, if it is a boolean or an integer
	Time    int64        `cbor:"8,keyasint,omitempty"`
	Retired bool         `cbor:"9,keyasint,omitempty"`
	Shared  bool         `cbor:"10,keyasint,omitempty"` // not Latest.Separate

	DeviceID string `cbor:"11,keyasint,omitempty"`
}

func (s *series) encode() ([]byte, error) {
	l := &s.latest
	out := storedSeries{Series: s.Series, Unit: l.Unit, Pace: l.Pace, Time: l.Time}
	out.Retired, out.Shared, out.DeviceID = s.retired, !l.Separate, s.deviceID
	out.Value, _ = l.Value.Float()
	if kind := l.Value.Kind(); kind == payload.Boolean {
		out.Exact = out.Value == 1
	} else if kind == payload.Integer {
		out.Exact = l.Value.Numeral()
	}
	return cbor.Marshal(out)
}

func decodeSeries(id uint32, data []byte) (*series, error) {
	var in storedSeries
	if cbor.Unmarshal(data, &in) != nil {
		return nil, errBlock
	}
	l := Latest{payload.Float(in.Value), in.Unit, cmp.Or(in.Time, in.Pace.Last), in.Pace.Last, in.Pace, !in.Shared}
	switch exact := in.Exact.(type) {
	case bool:
		l.Value = payload.Bool(exact)
	case string:
		if v, ok := payload.ParseNumber(exact); ok {
			l.Value = v
		}
	}
	return &series{Series: in.Series, ID: id, latest: l, retired: in.Retired, deviceID: in.DeviceID}, nil
}

// Device is the current value of a device's measure. Unit, Value and Pace repeat fields of Latest.
type Device struct {
	reading.Source
	Unit   string
	Value  float64
	Pace   reading.Pace
	Latest Latest
}

// Devices returns the measures of devices that have reported since a time, except for retired ones, in the order
// of their first readings.
func (h *History) Devices(since time.Time) (out []Device) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	byID := func(a, b *series) int { return cmp.Compare(a.ID, b.ID) }
	for _, s := range slices.SortedFunc(maps.Values(h.mu.series), byID) {
		if l := s.latest; s.Device != "" && l.Pace.Last >= since.UnixMilli() && !s.retired && !h.mu.retiring[s.Series] {
			value, _ := l.Value.Float()
			source := reading.Source{Zone: s.Zone, Kind: s.Measure, Device: s.Device}
			out = append(out, Device{source, l.Unit, value, l.Pace, l})
		}
	}
	return out
}

// Retire marks a series that the current mappings no longer produce. It keeps its points, but Devices omits it until
// its next reading.
func (h *History) Retire(name Series) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.series[name] != nil {
		h.mu.retiring[name] = true
	}
}

// Unit is that of a series' last reading.
func (h *History) Unit(name Series) string {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if all := h.relatedLocked(name); len(all) > 0 {
		return slices.MaxFunc(all, func(a, b *series) int { return cmp.Compare(a.latest.Pace.Last, b.latest.Pace.Last) }).
			latest.Unit
	}
	return ""
}
