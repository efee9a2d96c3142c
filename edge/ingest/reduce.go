package ingest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/record"
	"sluice/edge/buffer"
)

// Defaults and limits of dead bands and windows.
const (
	heartbeatDefault = 15 * time.Minute
	graceDefault     = 5 * time.Second
	// intervalMin is how often windows are checked. intervalMax is well below the week after which the bridge forgets
	// a silent device.
	intervalMin = time.Second
	intervalMax = 24 * time.Hour
)

// DeadBand omits readings that are close to the last one that was stored.
type DeadBand struct {
	// Width of the band, in the reading's unit.
	Absolute float64 `yaml:"absolute"`
	// Width of the band, in percent of the last stored value. If `absolute` is also set, the wider band applies.
	Percent float64 `yaml:"percent"`
	// Absolute bands by measure, which replace `absolute` and `percent`.
	Measures map[string]float64 `yaml:"measures"`
	// Time after which a reading is stored even if it is unchanged.
	Heartbeat time.Duration `yaml:"heartbeat"`
}

// Width returns how far a measure may differ from its last stored value and still be omitted.
func (b *DeadBand) Width(measure string, last float64) float64 {
	if width, ok := b.Measures[measure]; ok {
		return width
	}
	return max(b.Absolute, math.Abs(last)*b.Percent/100)
}

// EffectiveHeartbeat returns the heartbeat or its default.
func (b *DeadBand) EffectiveHeartbeat() time.Duration { return cmp.Or(b.Heartbeat, heartbeatDefault) }

// EffectiveGrace returns the grace period of windows or its default.
func (r *Rule) EffectiveGrace() time.Duration { return cmp.Or(r.WindowGrace, graceDefault) }

func (r *Rule) reduces() bool { return r.DeadBand != nil || r.Window != 0 }

// interval returns the value of payload.Reading.Interval for the rule's readings.
func (r *Rule) interval() int64 {
	var longest time.Duration
	if r.DeadBand != nil {
		longest = r.DeadBand.EffectiveHeartbeat()
	}
	if r.Window != 0 {
		longest = max(longest, r.Window+r.EffectiveGrace())
	}
	return longest.Milliseconds()
}

func (r *Rule) validateReduction() error {
	b := cmp.Or(r.DeadBand, &DeadBand{})
	switch {
	case r.WindowGrace != 0 && r.Window == 0:
		return errors.New("windowGrace: requires window")
	case !r.reduces():
		return nil
	case r.KeepOriginal:
		return errors.New("keepOriginal: cannot be combined with deadBand or window: keepOriginal stores every message, " +
			"and those settings reduce what is stored")
	case r.Window%time.Second != 0:
		return fmt.Errorf("window: %v: must be a whole number of seconds", r.Window)
	case r.Window != 0 && (b.Absolute != 0 || b.Percent != 0 || len(b.Measures) > 0):
		return errors.New("deadBand: the settings `absolute`, `percent` and `measures` " +
			"cannot be combined with `window`. Remove those settings, or remove `window`")
	}
	widths := map[string]float64{"absolute": b.Absolute, "percent": b.Percent}
	for measure, width := range b.Measures {
		widths["measures."+measure] = width
	}
	for _, name := range slices.Sorted(maps.Keys(widths)) {
		if w := widths[name]; !(w >= 0) || math.IsInf(w, 0) {
			return fmt.Errorf("deadBand.%s: %v: must be a number that is not negative", name, w)
		}
	}
	return cmp.Or(checkInterval("deadBand.heartbeat", b.Heartbeat), checkInterval("window", r.Window),
		checkInterval("windowGrace", r.WindowGrace))
}

func checkInterval(setting string, d time.Duration) error {
	if d != 0 && (d < intervalMin || d > intervalMax) {
		return fmt.Errorf("%s: %v: must be from 1s to 24h", setting, d)
	}
	return nil
}

// Reducer applies dead bands and windows. The door holds its lock from a call of Reduce until the message is queued,
// so its state changes in the order of the buffer.
type Reducer interface {
	sync.Locker
	// Reduce reports whether m, the record of r, is to be stored. It appends optional journal notes, and copies what
	// it keeps.
	Reduce(rule *Rule, r *payload.Reading, m *buffer.Message, arrival time.Time, notes *[]byte) (store bool)
	// Filter reports whether m, the original message of the readings, is to be stored: if the dead band lets one of
	// them pass, or if they are not all of its content.
	Filter(rule *Rule, readings []payload.Reading, m *buffer.Message, complete bool) (store bool)
}

// ReduceWith sets the reducer. Call it before the first message. Without one, all readings are stored.
func (d *Door) ReduceWith(r Reducer) { d.reducer = r }

// reduce removes from s.Entry the records that the reducer omits. The first records are those of readings.
func (d *Door) reduce(rule *Rule, readings []payload.Reading, arrival time.Time, s *Scratch) {
	if d.reducer == nil || !rule.reduces() || len(readings) == 0 {
		return
	}
	d.lockReducer(s)
	all, kept := s.Entry.Messages, 0
	for i := range all {
		if i >= len(readings) || d.reducer.Reduce(rule, &readings[i], &all[i], arrival, &s.Entry.Optional) {
			all[kept] = all[i]
			kept++
		}
	}
	clear(all[kept:])
	s.Entry.Messages = all[:kept]
}

// filter removes the original message from s.Entry if the dead band omits all its readings.
func (d *Door) filter(rule *Rule, readings []payload.Reading, complete bool, s *Scratch) {
	if d.reducer == nil || len(readings) == 0 {
		return
	}
	if d.lockReducer(s); !d.reducer.Filter(rule, readings, &s.Entry.Messages[0], complete) {
		clear(s.Entry.Messages)
		s.Entry.Messages = s.Entry.Messages[:0]
	}
}

// filteredHeaders adds the heartbeat to the headers of an original message, and why it was not decoded completely.
func (c *route) filteredHeaders(headers []record.Header, reason string) []record.Header {
	if reason != "" {
		headers = withError(without(headers, HeaderError), reason)
	}
	return append(slices.Clip(headers), record.Header{Key: canonical.HeaderInterval, Value: c.heartbeat})
}

func (d *Door) lockReducer(s *Scratch) {
	if !s.reducing {
		d.reducer.Lock()
		s.reducing = true
	}
}

// queue puts e into the buffer, and releases the reducer if filling s has locked it.
func (d *Door) queue(e *buffer.Entry, s *Scratch) error {
	err := d.buffer.PutAdmitted(e)
	if s.reducing {
		s.reducing = false
		d.reducer.Unlock()
	}
	return err
}
