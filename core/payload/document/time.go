package document

import (
	"strings"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/timestamp"
)

// timeBytesMax exceeds the longest way to write a time, which is JavaScript's with the name of the zone.
const timeBytesMax = 100

// recentMax limits how far from the record's time a number may be to count as a time without a name that says so.
// Counters and durations pass through this range quickly.
const recentMax = 365 * 24 * time.Hour

// timeRole returns the role of a field whose name suggests a time.
func (w *walker) timeRole(n *payload.Node, r role) role {
	n = unwrap(n)
	own := r == clock || r == shortTime
	switch {
	case n.Shape == payload.Object && r == clock:
		return metadata // such as {"seconds": 1797760800, "nanos": 0}
	case n.Shape == payload.Array && len(n.Children) > 0 && n.Children[0].Shape >= payload.Object:
		return measure
	case n.Shape == payload.Array && len(n.Children) > 0 && own && w.isTime(&n.Children[0]):
		return times
	case r == clock || r == shortTime && w.isTime(n):
		return clock
	case r == otherTime && w.isTime(n) || r == duration && w.isEvidentTime(n):
		return omitted
	}
	return measure
}

// parseTime returns a value as a plausible time. A time without an offset is read as UTC.
func (w *walker) parseTime(n *payload.Node) (time.Time, bool) {
	if n.Shape != payload.Scalar || n.Value.Kind() == payload.Text && len(n.Text()) > timeBytesMax {
		return time.Time{}, false
	}
	if f, ok := n.Float(); ok && f < timestamp.NumberMin {
		return time.Time{}, false
	}
	t, err := timestamp.FromValue(n.Value, time.UTC, time.UnixMilli(w.in.Time))
	return t, err == nil
}

func (w *walker) isTime(n *payload.Node) bool {
	_, ok := w.parseTime(n)
	return ok
}

// isEvidentTime reports whether a value is a written date, or a number that is a recent time.
func (w *walker) isEvidentTime(n *payload.Node) bool {
	t, ok := w.parseTime(n)
	return ok && (!isNumeric(n) || t.Sub(time.UnixMilli(w.in.Time)).Abs() < recentMax)
}

// keyTime returns the name of a field such as "2026-12-20T10:00:00Z" as a node, or nil if the name is not a time.
func (w *walker) keyTime(key string) *payload.Node {
	const bytesMin = len("1797760800")
	if len(key) < bytesMin || key[0] != '1' && key[0] != '2' {
		return nil
	}
	if n := text(key); w.isEvidentTime(n) {
		n.Key = key
		return n
	}
	return nil
}

// withDate joins the separate fields "date": "2026-12-20" and "time": "10:00:00".
func withDate(n, t *payload.Node) *payload.Node {
	if !isOneOf(t.Key, "date") {
		return t
	}
	for i := range n.Children {
		if child := &n.Children[i]; isOneOf(child.Key, "time") && strings.Contains(child.Text(), ":") {
			joined := text(t.Text() + " " + child.Text())
			joined.Key = child.Key
			return joined
		}
	}
	return t
}

// timeOf returns the time in a field, or the scope's time if the field has none that can be used.
func (w *walker) timeOf(n *payload.Node, s *scope) time.Time {
	if s.fixed || w.in.FixedTime {
		return s.At()
	}
	w.timed = true
	in, t := w.in, unwrap(n)
	switch {
	case t.Shape == payload.Array:
		w.out.Warn("field %q: an array is not a time; %s", payload.Abbreviate(n.Key), timestamp.FallbackText(in, s.Time))
		return s.At()
	case t.Text() == "":
		return s.At()
	case isOneOf(n.Key[max(0, len(n.Key)-len("utc")):], "utc") || isOneOf(n.Key[:min(len(n.Key), len("utc"))], "utc"):
		utc := *in
		utc.Timezone = time.UTC
		return timestamp.ResolveExact(&utc, t, s.At(), w.out)
	}
	return timestamp.ResolveExact(in, t, s.At(), w.out)
}
