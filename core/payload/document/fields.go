package document

import (
	"cmp"
	"slices"
	"strings"

	"sluice/core/payload"
)

// fields are the fields of an object that describe its other fields.
type fields struct {
	// of has the field that applies for each role, or nil.
	of    [roleCount]*payload.Node
	ranks [roleCount]uint16

	measures   int  // numeric fields other than the value
	timestamps int  // fields that a schema declares as such
	unitFields bool // some field is named like temperature_unit
	status     bool // the object is an OPC UA data value with a StatusCode
	point      bool // the object is a GeoJSON point

	unitCode *payload.Node // in NGSI-v2 metadata
}

// classify selects the fields that describe an object, and appends the role of each field to roles. A field whose
// content does not fit its name has the role measure.
func (w *walker) classify(n *payload.Node, s *scope, f *fields, roles []role) []role {
	roles = w.scan(n, f, roles)
	if !s.top && f.ranks[device] > nestedDeviceRank {
		f.of[device] = nil
	}
	if !s.top && f.ranks[sensor] > nestedSensorRank {
		f.of[sensor] = nil
	}
	for i, r := range roles {
		if n.Children[i].Shape == payload.Object && (r == metadata || r == location || r == device || r == sensor) {
			w.adopt(f, &n.Children[i], r, s)
		}
	}
	f.settleStatus(n, roles)
	f.settleValue(n != w.in.Document)
	f.settleNames(s)
	f.inheritTime(s)
	if w.revises() {
		w.settleRevised(n, s, f, roles)
	}
	if named := f.of[name]; named != nil && w.in.Omit != nil && w.omits(join(s.Measure, named.Key)) {
		f.of[name] = nil // the mapping uses the field for something else
	}
	for i, r := range roles {
		switch child := &n.Children[i]; {
		case f.isRedundant(child, r):
			roles[i] = omitted
		case child.Shape < payload.Object && f.isSpare(child, r):
			roles[i] = measure
			f.count(child)
		}
	}
	return roles
}

// scan finds the best field of each role, and appends the role of each field to roles.
func (w *walker) scan(n *payload.Node, f *fields, roles []role) []role {
	for i := range n.Children {
		child := &n.Children[i]
		t := w.term(child)
		if roles = append(roles, t.role); isTimestamp(child) {
			f.timestamps++
		}
		switch best := f.of[t.role]; {
		case t.role == measure:
			f.count(child)
		case t.role == identifier:
			f.point = f.point || child.Value == payload.String("Point")
		case child.Shape >= payload.Object && !describesAsWhole(child, t.role):
		case t.role == clock && best != nil && w.isTime(unwrap(best)) != w.isTime(unwrap(child)):
			if w.isTime(unwrap(child)) {
				f.of[clock], f.ranks[clock] = child, t.rank
			}
		case best == nil || t.rank <= f.ranks[t.role]:
			f.of[t.role], f.ranks[t.role] = child, t.rank
		}
	}
	f.settlePosition()
	w.settleTimestamp(f)
	return roles
}

// peek returns the best fields of a node that is not being walked yet.
func (w *walker) peek(n *payload.Node) (f fields) {
	var buf [fieldsTypical]role
	w.scan(n, &f, buf[:0])
	return f
}

// describesAsWhole reports whether an object or an array can be the field that applies for its role.
func describesAsWhole(n *payload.Node, r role) bool {
	if r == value { // a wrapper, such as {"value": {"doubleValue": 1}}
		return n.Shape == payload.Object && slices.ContainsFunc(n.Children, func(inner payload.Node) bool {
			r := termOf(inner.Key).role
			return r == value || r == shortValue
		})
	}
	return r == clock || r == times || r == location && n.Shape == payload.Array
}

func (f *fields) count(n *payload.Node) {
	if isNumeric(n) {
		f.measures++
	} else if endsWithWord(n.Key, "unit") {
		f.unitFields = true
	}
}

// term returns the role of a field, considering its name and its content.
func (w *walker) term(n *payload.Node) term {
	if slices.Contains(w.in.TimeFields, n.Key) {
		return term{role: w.timeRole(n, clock)}
	}
	t := termOf(n.Key)
	kind := identifyingKind(n)
	if t.role == conventional && (!w.revises() || n.Text() == "" || kind != payload.Text && kind != payload.Integer) {
		t = termOfSuffix(n.Key)
	} else if t.role == conventional {
		w.revise(termOfSuffix(n.Key).role == measure && isNumeric(n)) // it was a reading
	}
	switch {
	case n.Declared >= payload.DeclaredTime:
		return w.declaredTerm(n, t)
	case t.role >= clock && t.role <= duration:
		if t.role = w.timeRole(n, t.role); len(w.in.TimeFields) > 0 && (t.role == clock || t.role == times) {
			t.role = omitted
		}
	case n.Shape >= payload.Object:
	case t.role == unit || t.role == name:
		// A numeric "unit", "tag" or "type" is an identifier, but a numeric "u" is a voltage.
		if isNumeric(n) && isOneOf(n.Key, "u", "n", "units", "quantity", "measure", "measurement") {
			t.role = measure
		} else if kind != payload.Text || t.role == name && isDataType(n.Text()) {
			t.role = identifier
		}
	case t.role == device || t.role == sensor:
		if kind == payload.Number || kind == payload.Boolean || isOneOf(n.Key, "source") ||
			kind == payload.Integer && isOneOf(n.Key, "sensor") {
			t.role = measure
		} else if n.Text() == "" {
			t.role = identifier
		}
	case t.role == metadata || t.role == list || t.role == location && !isOneOf(n.Key, "latlng", "latlon"):
		t.role = measure
	}
	return t
}

// settlePosition finds the coordinates in a GeoJSON point or in text such as "48.39,-4.49".
func (f *fields) settlePosition() {
	if at := f.of[location]; at != nil && f.of[latitude] == nil {
		if lat, lon, ok := strings.Cut(at.Text(), ","); ok {
			f.of[latitude], f.of[longitude] = text(lat), text(lon)
		} else if f.point && len(at.Children) >= 2 {
			f.of[latitude], f.of[longitude] = &at.Children[1], &at.Children[0]
		}
	}
	if f.of[latitude] == nil || f.of[longitude] == nil {
		f.of[latitude], f.of[longitude] = nil, nil
	}
}

func text(s string) *payload.Node {
	return &payload.Node{Shape: payload.Scalar, Value: payload.String(s)}
}

// settleValue decides whether the object has a value. Without one, a numeric q is a measure such as reactive power.
func (f *fields) settleValue(nested bool) {
	if f.of[value] == nil && f.measures == 0 &&
		(nested || cmp.Or(f.of[unit], f.of[name], f.of[clock], f.of[quality]) != nil) {
		f.of[value] = f.of[shortValue]
	}
	if q := f.of[quality]; f.of[value] == nil && q != nil && q.Value.Kind() != payload.Text {
		f.of[quality] = nil
	}
}

// settleNames decides whether the fields "id" and "name" identify a device, name a measure or do neither.
func (f *fields) settleNames(s *scope) {
	hasValue := f.of[value] != nil
	if n := f.of[part]; n != nil && !s.element {
		// Without a value, the channel of a whole message is as likely to be that of its radio.
		if f.of[part] = nil; s.top && hasValue && isOneOf(n.Key, "channel") {
			f.of[sensor] = cmp.Or(f.of[sensor], n)
		}
	}
	if n := f.of[id]; n != nil && cmp.Or(f.of[device], f.of[sensor]) == nil {
		// A numeric id with a quality is a tag. Without one, it may be the number of a row.
		if hasValue && s.top && s.element && f.of[name] == nil && (isName(n.Text()) || f.of[quality] != nil) {
			f.of[name] = n
		} else if s.top && isName(n.Text()) {
			f.of[device] = n
		}
	}
	// Without a value, "name" identifies the device, and a field such as "metric" names the measures beside it.
	n := f.of[name]
	if hasValue || n == nil {
		return
	}
	if isOneOf(n.Key, "name") && s.top && cmp.Or(f.of[device], f.of[sensor]) == nil {
		f.of[device] = n
	}
	if !s.top || isOneOf(n.Key, "name") || f.ranks[name] >= vagueNameRank {
		f.of[name] = nil
	}
}

// isRedundant reports whether a field is an encoded frame, the coordinates of a point, or an overwritten value.
func (f *fields) isRedundant(n *payload.Node, r role) bool {
	switch r {
	case measure:
		return f.of[frame] != nil && n.Value.Kind() == payload.Text && isOneOf(n.Key, "data", "payload")
	case location:
		return f.point
	case value:
		return f.of[value] != nil && n != f.of[value] && isOneOf(n.Key, f.of[value].Key)
	}
	return false
}

// isSpare reports whether a field was not selected for its role, and is therefore an ordinary field.
func (f *fields) isSpare(n *payload.Node, r role) bool {
	switch r {
	case value, shortValue:
		return n != f.of[value]
	case name:
		return n != f.of[name] && n != f.of[device] && !isNumeric(n)
	case unit, quality, latitude, longitude:
		return n != f.of[r]
	}
	return false
}

func isNumeric(n *payload.Node) bool {
	_, _, ok := n.Numeric()
	return ok && !isDeclaredText(n)
}

// adopt takes the position, time or device that an object lacks from a child such as "gps", "meta" or "device".
func (w *walker) adopt(f *fields, n *payload.Node, r role, s *scope) {
	if inner := unwrap(n); inner.Shape == payload.Object {
		n = inner
	}
	child := w.peek(n)
	if f.of[latitude] == nil {
		f.of[latitude], f.of[longitude] = child.of[latitude], child.of[longitude]
	}
	switch t := child.of[clock]; {
	case r == metadata && f.of[clock] == nil && t != nil && w.isTime(unwrap(t)):
		f.of[clock] = t
	case (r == device || r == sensor) && s.top && f.of[r] == nil:
		f.of[r] = cmp.Or(child.of[r], child.of[id], child.of[device])
	}
	if code := n.Lookup("unitCode"); r == metadata && code != nil {
		f.unitCode = unwrap(code)
	}
	if r == metadata && s.top && f.of[device] == nil {
		f.of[device] = child.of[device]
	}
}

// unwrap returns the value of an attribute such as {"type": "DateTime", "value": "..."}, or else n itself.
func unwrap(n *payload.Node) *payload.Node {
	const fieldsMax = 4 // type, value, metadata and one more
	if n.Shape == payload.Object && len(n.Children) <= fieldsMax {
		return cmp.Or(n.Lookup("value"), n)
	}
	return n
}
