package reduce

import (
	"math"
	"time"

	"sluice/core/payload"
	"sluice/edge/buffer"
	"sluice/edge/ingest"
)

const (
	// bandBytes approximates the memory of a band without its texts.
	bandBytes = 224
	// rounding keeps 20.1 to 20.6 within a band of 0.5, although the binary difference is slightly larger.
	rounding = 1e-9
)

// band is the last stored reading of a series.
type band struct {
	value         payload.Value
	unit, quality string
	interval      int64
	time          int64     // of the stored reading
	newest        int64     // time of the latest reading, stored or not
	due           time.Time // of the heartbeat by the monotonic clock, which also works for a device whose clock is stuck
	bytes         int
}

// omit reports whether the dead band omits a reading.
func (r *Reducer) omit(settings *ingest.DeadBand, reading *payload.Reading, m *buffer.Message, counts *Counts) bool {
	series, now := seriesOf(reading, m), time.Now()
	if b := r.bands[series]; b != nil {
		late := reading.Time < b.newest
		if !late && now.Before(b.due) && b.covers(settings, reading) {
			b.newest = reading.Time
			counts.Omitted++
			return true
		}
		r.removeBand(series)
		if late { // or a clock was set back. Either way the next reading is stored too, and becomes the reference.
			counts.Late++
			return false
		}
	}
	b := &band{
		value: reading.Value, unit: reading.Unit, quality: reading.Quality, interval: reading.Interval,
		time: reading.Time, newest: reading.Time, due: now.Add(settings.EffectiveHeartbeat()),
	}
	b.bytes = bandBytes + len(series) + len(b.unit) + len(b.quality) + len(b.value.String())
	if r.bandBytes+b.bytes > r.bandBytesMax {
		r.overLimit(counts, "dead bands", r.bandBytesMax)
		return false
	}
	r.bands[series], r.bandBytes = b, r.bandBytes+b.bytes
	return false
}

// covers reports whether the stored reading can stand for a later one.
func (b *band) covers(settings *ingest.DeadBand, reading *payload.Reading) bool {
	if reading.Time-b.time >= settings.EffectiveHeartbeat().Milliseconds() ||
		reading.Unit != b.unit || reading.Quality != b.quality || reading.Interval != b.interval {
		return false
	}
	if reading.Value == b.value {
		return true
	}
	last, lastIsNumber := number(b.value)
	next, nextIsNumber := number(reading.Value)
	if !lastIsNumber || !nextIsNumber {
		return false
	}
	width := settings.Width(reading.Measure, last)
	if last == next && reading.Value.Kind() == b.value.Kind() { // integers too large for a float to distinguish
		return false
	}
	return math.Abs(next-last) <= width*(1+rounding)
}

func number(v payload.Value) (float64, bool) {
	f, ok := v.Float()
	return f, ok && v.Kind() != payload.Boolean
}

func (r *Reducer) removeBand(series string) {
	if b := r.bands[series]; b != nil {
		delete(r.bands, series)
		r.bandBytes -= b.bytes
	}
}

// sweepBands forgets the series whose heartbeat is due. Their next reading would be stored anyway.
func (r *Reducer) sweepBands() {
	r.Lock()
	defer r.Unlock()
	now := time.Now()
	for series, b := range r.bands {
		if !now.Before(b.due) {
			r.removeBand(series)
		}
	}
}
