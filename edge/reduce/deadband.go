package reduce

import (
	"hash/maphash"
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
	labels        uint64 // a hash
	interval      int64
	time          int64     // of the stored reading
	newest        int64     // time of the latest reading, stored or not
	due           time.Time // of the heartbeat by the monotonic clock, which also works for a device whose clock is stuck
	bytes         int
}

// Filter implements ingest.Reducer. All readings of a stored message become the references of their series.
func (r *Reducer) Filter(rule *ingest.Rule, readings []payload.Reading, m *buffer.Message, complete bool) (store bool) {
	counts, now := r.countsOf(rule), time.Now()
	var counted int64
	for i := range readings {
		if !readings[i].State {
			counted++
		}
	}
	counts.Readings += counted
	origin := buffer.Message{Topic: m.Topic}
	if rule.Key != "" { // the default key is the MQTT topic, and a series may arrive on several
		origin.Key = m.Key
	}
	store = !complete
	for i := 0; i < len(readings) && !store; i++ {
		store = !r.absorb(seriesOf(&readings[i], &origin), rule.DeadBand, &readings[i], now)
	}
	if !store {
		counts.Omitted += counted
		return false
	}
	for i := range readings {
		r.remember(seriesOf(&readings[i], &origin), rule.DeadBand, &readings[i], now, counts)
	}
	return true
}

// omit reports whether the dead band omits a reading.
func (r *Reducer) omit(settings *ingest.DeadBand, reading *payload.Reading, m *buffer.Message, counts *Counts) bool {
	series, now := seriesOf(reading, m), time.Now()
	if r.absorb(series, settings, reading, now) {
		counts.Omitted++
		return true
	}
	r.remember(series, settings, reading, now, counts)
	return false
}

// absorb reports whether a reading lies within its series' band, and if so notes its time.
func (r *Reducer) absorb(series string, settings *ingest.DeadBand, reading *payload.Reading, now time.Time) bool {
	b := r.bands[series]
	if b == nil || reading.Time < b.newest || !now.Before(b.due) || !b.covers(settings, reading) {
		return false
	}
	b.newest = reading.Time
	return true
}

// remember makes a stored reading the reference of its series.
func (r *Reducer) remember(
	series string, settings *ingest.DeadBand, reading *payload.Reading, now time.Time, counts *Counts,
) {
	if b := r.bands[series]; b != nil {
		r.removeBand(series)
		// The reading is late, or a clock was set back. Either way the next one is stored too, and becomes the reference.
		if reading.Time < b.newest {
			counts.Late++
			return
		}
	}
	b := &band{
		value: reading.Value, unit: reading.Unit, quality: reading.Quality, interval: reading.Interval,
		time: reading.Time, newest: reading.Time, due: now.Add(settings.EffectiveHeartbeat()), labels: labelsOf(reading),
	}
	b.bytes = bandBytes + len(series) + len(b.unit) + len(b.quality) + len(b.value.String())
	if r.bandBytes+b.bytes > r.bandBytesMax {
		r.overLimit(counts, "dead bands", r.bandBytesMax)
		return
	}
	r.bands[series], r.bandBytes = b, r.bandBytes+b.bytes
}

// covers reports whether the stored reading can stand for a later one.
func (b *band) covers(settings *ingest.DeadBand, reading *payload.Reading) bool {
	if reading.Time-b.time >= settings.EffectiveHeartbeat().Milliseconds() ||
		reading.Unit != b.unit || reading.Quality != b.quality || reading.Interval != b.interval ||
		labelsOf(reading) != b.labels {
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

var labelSeed = maphash.MakeSeed()

// labelsOf hashes a reading's labels in any order. They are the text fields of its message, such as a status.
func labelsOf(reading *payload.Reading) (sum uint64) {
	for _, label := range reading.Labels {
		sum += maphash.Comparable(labelSeed, label)
	}
	return sum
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
