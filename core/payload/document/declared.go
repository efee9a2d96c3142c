package document

import (
	"cmp"
	"slices"
	"strings"

	"sluice/core/payload"
)

// measuring are words with which the name of a declared timestamp says that it is the time of the measurement.
var measuring = []string{"measure", "observ", "sampl", "collect", "captur", "acquir", "acquis", "occur"}

func isTimestamp(n *payload.Node) bool {
	return n.Declared == payload.DeclaredTime || n.Declared == payload.DeclaredLocalTime
}

// isDeclaredText reports whether a schema says that a value is text, whatever it looks like.
func isDeclaredText(n *payload.Node) bool {
	return n.Declared != payload.Undeclared && n.Value.Kind() == payload.Text
}

// declaredTerm returns the role of a timestamp, a time of day or a duration, given that of its name.
func (w *walker) declaredTerm(n *payload.Node, named term) term {
	switch key := strings.ToLower(n.Key); {
	case named.role == value:
		return named
	case n.Declared == payload.DeclaredDuration:
		return term{role: measure}
	case n.Declared == payload.DeclaredClock || len(w.in.TimeFields) > 0:
		return term{role: omitted}
	case named.role == clock || named.role == shortTime:
		return term{clock, named.rank}
	case n.Shape != payload.Null &&
		slices.ContainsFunc(measuring, func(word string) bool { return strings.HasPrefix(key, word) }):
		return term{clock, measuringRank}
	}
	return term{role: otherTime}
}

// settleTimestamp makes an object's only declared timestamp its time, unless the name of another field claims that.
func (w *walker) settleTimestamp(f *fields) {
	only, named := f.of[otherTime], f.of[clock]
	if f.timestamps != 1 || only == nil {
		return
	}
	if named == nil || isOneOf(named.Key, "date") && !strings.Contains(named.Text(), ":") ||
		named.Shape == payload.Scalar && !w.isTime(named) {
		f.of[clock] = only
	}
}

// inheritTime keeps the time of the enclosing object for one that is not a sample. Its own timestamp is then something
// else, such as the day on which a battery was replaced.
func (f *fields) inheritTime(s *scope) {
	isSample := s.element && cmp.Or(f.of[name], f.of[device], f.of[sensor], f.of[part]) == nil
	if s.timed && !isSample && f.of[clock] == f.of[otherTime] {
		f.of[clock] = nil
	}
}

// reportTimestamps warns if an object has several declared timestamps and none of them applies.
func (w *walker) reportTimestamps(f *fields, s *scope) {
	if f.timestamps > 1 && f.of[clock] == nil && f.of[otherTime] != nil && s.top && !s.timed && !s.fixed &&
		!w.in.FixedTime {
		w.out.Warn(`the schema has several timestamps, such as %q; the Kafka record's timestamp is used: `+
			`select one with "time" in a mapping`, payload.Abbreviate(f.of[otherTime].Key))
	}
}

// numeric is Node.Numeric, except that declared text is a number only if the mapping asks for one.
func (w *walker) numeric(n *payload.Node, path string) (v payload.Value, unit string, ok bool) {
	switch {
	case n.Declared == payload.DeclaredDuration:
		return n.Value, "s", true
	case isDeclaredText(n) && (w.in.Numeral == nil || !w.in.Numeral(path)):
		return v, "", false
	}
	return n.Numeric()
}

// identifyingKind returns the kind of a value that may name a device. A schema may declare such an integer a float.
func identifyingKind(n *payload.Node) payload.Kind {
	if f, _ := n.Value.Float(); n.Declared == payload.DeclaredNumber && f == float64(int64(f)) {
		return payload.Integer
	}
	return n.Value.Kind()
}
