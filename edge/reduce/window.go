package reduce

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/record"
	"sluice/edge/buffer"
	"sluice/edge/clock"
	"sluice/edge/ingest"
)

const (
	// windowBytes approximates the memory of a window without its template.
	windowBytes = 400
	// correctionMinMs is the smallest error of its clock that a gateway corrects.
	correctionMinMs = 1000
)

type windowKey struct {
	series        string
	start, millis int64
}

// window is an open window of one series.
type window struct {
	id       uint64
	key      windowKey
	template []byte // encoded; it is needed only in the journal and when the window closes
	lane     []byte // of the uplink; nil for the default one
	summary  payload.Window
	// gatewayTime is set while all readings have had their arrival time, which a wrong clock of the gateway affects.
	gatewayTime bool
	restored    bool      // from the journal
	deadline    time.Time // by the monotonic clock
}

func (w *window) bytes() int { return windowBytes + len(w.key.series) + len(w.template) }

// aggregate adds a number to its window, and reports false if there is no room for that window.
//
// A window closes when the clock that gave the reading its time is expected to pass the window's end and grace period.
// That does not depend on the offset between this clock and the gateway's, so a backlog or a device with a wrong clock
// gives the same aggregates as live data.
func (r *Reducer) aggregate(
	rule *ingest.Rule, reading *payload.Reading, m *buffer.Message, arrival time.Time, counts *Counts, notes *[]byte,
) bool {
	millis, now, grace := rule.Window.Milliseconds(), time.Now(), rule.EffectiveGrace()
	elapsed := (reading.Time%millis + millis) % millis
	key := windowKey{seriesOf(reading, m, reading.Unit, reading.Quality), reading.Time - elapsed, millis}
	deadline := now.Add(time.Duration(millis-elapsed)*time.Millisecond + grace)
	v, _ := reading.Value.Float()

	w, newest := r.windows[key], r.newest[key.series]
	if w == nil {
		w = &window{
			id: r.lastID + 1, key: key, template: encodeTemplate(key, reading, m, grace, r.buffer.Synced()),
			summary:     payload.Window{Millis: millis, Min: v, Max: v, First: v, FirstMs: elapsed, Ends: true},
			gatewayTime: true, deadline: deadline,
		}
		if len(m.Headers) > 0 && m.Headers[0].Key == buffer.HeaderLane {
			w.lane = bytes.Clone(m.Headers[0].Value)
		}
		if r.windowBytes+w.bytes() > r.windowBytesMax {
			r.overLimit(counts, "open windows", r.windowBytesMax)
			return false
		}
		r.insert(w)
	}
	if newest != nil && newest.key.start > key.start {
		counts.Late++
	} else if newest != nil && newest != w {
		newest.closeBy(now.Add(grace))
	}
	w.add(v, elapsed)
	w.gatewayTime = w.gatewayTime && reading.Time == arrival.UnixMilli()
	w.closeBy(deadline)
	counts.Aggregated++
	if w.summary.Count == 1 {
		*notes = ingest.AppendNote(*notes, journalKind, w.note(opOpen))
	}
	*notes = ingest.AppendNote(*notes, journalKind, w.note(opUpdate))
	return true
}

// add includes a value that was measured ms after the window's start. Readings of one millisecond keep their order.
func (w *window) add(v float64, ms int64) {
	s := &w.summary
	s.Count, s.Sum, s.Min, s.Max = s.Count+1, s.Sum+v, min(s.Min, v), max(s.Max, v)
	if s.Ends && ms < s.FirstMs {
		s.First, s.FirstMs = v, ms
	}
	if s.Ends && ms >= s.LastMs {
		s.Last, s.LastMs = v, ms
	}
}

func (w *window) closeBy(deadline time.Time) {
	if deadline.Before(w.deadline) {
		w.deadline = deadline
	}
}

func (r *Reducer) insert(w *window) {
	r.windows[w.key], r.byID[w.id] = w, w
	r.lastID, r.windowBytes = max(r.lastID, w.id), r.windowBytes+w.bytes()
	if newest := r.newest[w.key.series]; newest == nil || newest.key.start < w.key.start {
		r.newest[w.key.series] = w
	}
}

func (r *Reducer) remove(w *window) {
	delete(r.windows, w.key)
	delete(r.byID, w.id)
	r.windowBytes -= w.bytes()
	if r.newest[w.key.series] == w {
		delete(r.newest, w.key.series)
	}
}

// closeWindows stores the aggregates of the windows that are due, or of all, oldest first. While the buffer has no
// room for its lane, a window stays open and in the journal.
func (r *Reducer) closeWindows(all bool) {
	r.Lock()
	defer r.Unlock()
	now := time.Now()
	var due []*window
	for _, w := range r.byID {
		if (all || !now.Before(w.deadline)) && r.buffer.WhyNot(w.lane) == nil {
			due = append(due, w)
		}
	}
	slices.SortFunc(due, func(a, b *window) int {
		return cmp.Or(cmp.Compare(a.key.start, b.key.start), cmp.Compare(a.id, b.id))
	})
	for _, w := range due {
		e := buffer.Entry{
			Messages: []buffer.Message{r.recordOf(w, now)},
			Optional: ingest.AppendNote(nil, journalKind, w.note(opClose)),
		}
		if r.buffer.PutAdmitted(&e) != nil {
			return // the buffer has stopped or failed, and reports that itself
		}
		r.remove(w)
		r.aggregates++
	}
}

// recordOf returns the record of a window's aggregate.
func (r *Reducer) recordOf(w *window, now time.Time) buffer.Message {
	t, err := decodeTemplate(w.template)
	if err != nil {
		panic("BUG: cannot decode the record template of an open aggregation window: " + err.Error())
	}
	s := &w.summary
	reading := t.reading()
	reading.Window, reading.Value = s, payload.Float(min(max(s.Sum/float64(s.Count), s.Min), s.Max))
	m := buffer.Message{Topic: t.Topic, Key: t.Key}
	reading.Time, m.TimestampMs = r.times(w, t.Offset, now.UnixMilli())
	m.Value = canonical.Append(nil, &reading)
	for _, h := range t.Headers {
		value := h[1]
		if bytes.Equal(h[0], []byte(ingest.HeaderTime)) {
			value = strconv.AppendInt(nil, now.UnixMilli(), 10)
		}
		m.Headers = append(m.Headers, record.Header{Key: string(h[0]), Value: value})
	}
	return m
}

// times returns the start of a window and its record's timestamp. A timestamp that equals the arrival time marks the
// start as a time of the system clock as it is now, so that a later correction of that clock applies to it.
func (r *Reducer) times(w *window, offset, now int64) (start, timestamp int64) {
	if !w.gatewayTime {
		return w.key.start, w.key.start
	}
	start, known := r.clock.At(offset, w.key.start)
	if known && w.restored { // the error of the clock since the restart does not apply
		return start, start
	}
	start -= r.clock.Now().UnixMilli() - now
	if max(start-w.key.start, w.key.start-start) < correctionMinMs {
		start = w.key.start
	}
	if set := clock.Set.UnixMilli(); start > now || start < set && now >= set { // the clock has jumped unobserved
		start = now - w.key.millis
	}
	return start, now
}
