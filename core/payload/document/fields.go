package document

import (
	"slices"
	"strings"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/timestamp"
)

// fields are the fields of an object that describe its other fields.
type fields struct {
	// roles has one entry for each field. A field whose content does not fit its name has the role measure.
	roles []role

	value, unit, quality, name *payload.Node
	time, lat, lon, device, id *payload.Node

	measures   int  // numeric fields other than value
	unitFields bool // some field is named like temperature_unit
}

// classify assigns a role to each field of an object.
func (w *walker) classify(n *payload.Node, roles []role, s scope) fields {
	var f fields
	var short *payload.Node
	for i := range n.Children {
		child := &n.Children[i]
		r := w.role(child)
		if roles = append(roles, r); child.Shape >= payload.Object {
			continue
		}
		switch r {
		case value:
			f.value = child
		case shortValue:
			short = child
		case unit:
			f.unit = child
		case quality:
			f.quality = child
		case name:
			if f.name == nil || isVague(f.name.Key) {
				f.name = child
			}
		case clock:
			if f.time == nil || (!w.isTime(f.time) || isDate(f.time)) && w.isTime(child) {
				f.time = child
			}
		case latitude:
			f.lat = child
		case longitude:
			f.lon = child
		case device:
			if f.device == nil {
				f.device = child
			}
		case id:
			f.id = child
		case measure:
			if _, _, ok := child.Numeric(); ok {
				f.measures++
			} else if endsWithWord(child.Key, "unit") {
				f.unitFields = true
			}
		}
	}
	f.roles = roles
	f.settle(short, s)
	return f
}

// isVague reports whether a field names a value only if no other field does.
func isVague(key string) bool {
	return strings.EqualFold(key, "type") || strings.EqualFold(key, "label")
}

// isQuantity reports whether a field that usually holds a name or a unit is a measure if it holds a number. A numeric
// "unit", "tag" or "type" is an identifier, and a numeric "u" is a voltage.
func isQuantity(key string) bool {
	return slices.Contains([]string{"u", "n", "units", "quantity", "measure", "measurement"}, strings.ToLower(key))
}

// settle resolves the roles that depend on other fields.
func (f *fields) settle(short *payload.Node, s scope) {
	described := !s.top || s.element || f.unit != nil || f.name != nil || f.time != nil || f.quality != nil
	if f.value == nil && f.measures == 0 && described {
		f.value = short
	}
	if f.value == nil {
		f.name = nil
	}
	if isName(f.id.Text()) && f.device == nil {
		if f.value != nil && s.element && f.name == nil {
			f.name = f.id
		} else if s.top {
			f.device = f.id
		}
	}
	for i, r := range f.roles {
		lone := (r == latitude || r == longitude) && (f.lat == nil || f.lon == nil)
		if lone || r == shortValue || r == name && f.value == nil ||
			r == quality && f.value == nil && f.quality != nil && f.quality.Value.Kind() != payload.Text {
			f.roles[i] = measure
		}
	}
	if f.value == nil && f.quality != nil && f.quality.Value.Kind() != payload.Text {
		f.quality = nil
	}
}

// role returns the role of a field, considering its name and its content.
func (w *walker) role(n *payload.Node) role {
	if slices.Contains(w.in.TimeFields, n.Key) {
		return clock
	}
	r := roleOf(n.Key)
	if n.Shape >= payload.Object {
		return r
	}
	switch r {
	case clock, shortTime, otherTime:
		if r != clock && !w.isTime(n) {
			return measure
		}
		if r == otherTime || len(w.in.TimeFields) > 0 {
			return otherTime
		}
		return clock
	case unit, name:
		if _, _, numeric := n.Numeric(); numeric && isQuantity(n.Key) {
			return measure
		} else if n.Value.Kind() != payload.Text || r == name && dataTypes[strings.ToLower(n.Text())] {
			return identifier
		}
	case device:
		if kind := n.Value.Kind(); kind == payload.Number || kind == payload.Boolean ||
			kind == payload.Integer && strings.EqualFold(n.Key, "sensor") {
			return measure
		} else if n.Text() == "" {
			return identifier
		}
	case metadata, location, list:
		return measure
	}
	return r
}

// describe applies an object's time, device, position and labels to its scope.
func (w *walker) describe(n *payload.Node, f *fields, s *scope) {
	for i, r := range f.roles {
		child := &n.Children[i]
		switch {
		case child.Shape == payload.Object && (r == metadata || r == location || r == device):
			w.describeParent(child, r, s)
		case !s.top || child.Value.Kind() != payload.Text || child == f.name || child == f.device:
		case r == measure || r == id || r == identifier || r == device:
			w.label(child, r, s)
		}
	}
	w.setTime(w.withDate(n, f.time), s)
	w.setPosition(f, s)
	if f.device != nil && s.top && !w.in.City {
		s.Device = f.device.Text()
	}
}

// describeParent applies an object such as "gps" or "meta" to the scope of its parent.
func (w *walker) describeParent(n *payload.Node, r role, s *scope) {
	f := w.classify(n, nil, scope{top: r == device})
	if f.lat != nil && f.lon != nil {
		lat, _ := f.lat.Float()
		lon, _ := f.lon.Float()
		if at := payload.NewPosition(lat, lon); at != nil && f.lat.Text() != "" && f.lon.Text() != "" {
			s.Position = at
		}
	}
	if r == metadata && f.time != nil && w.isTime(f.time) {
		w.setTime(f.time, s)
	}
	if r == device && f.device == nil {
		f.device = f.id
	}
	if r != location && f.device != nil && s.top && !w.in.City {
		s.Device = f.device.Text()
	}
}

func (w *walker) label(n *payload.Node, r role, s *scope) {
	if _, _, numeric := n.Numeric(); r == measure && (numeric || endsWithWord(n.Key, "unit")) {
		return
	}
	path := join(s.Measure, n.Key)
	if !w.keeps(path) && (w.in.Omit == nil || !w.in.Omit(path)) {
		s.Labels = payload.WithLabel(s.Labels, n.Key, n.Text())
	}
}

func (w *walker) setPosition(f *fields, s *scope) {
	lat, hasLat := f.lat.Float()
	lon, hasLon := f.lon.Float()
	if !hasLat || !hasLon {
		return
	}
	if at := payload.NewPosition(lat, lon); at != nil {
		s.Position = at
	} else {
		w.out.Warn("invalid position %v, %v", lat, lon)
	}
}

func isDate(n *payload.Node) bool { return strings.EqualFold(n.Key, "date") }

// withDate joins the separate fields "date": "2026-12-20" and "time": "10:00:00".
func (w *walker) withDate(n, t *payload.Node) *payload.Node {
	if t == nil || !isDate(t) {
		return t
	}
	for i := range n.Children {
		if child := &n.Children[i]; strings.EqualFold(child.Key, "time") && strings.Contains(child.Text(), ":") {
			return &payload.Node{Shape: payload.Scalar, Key: child.Key, Value: payload.String(t.Text() + " " + child.Text())}
		}
	}
	return t
}

// isTime reports whether a value is a plausible time, with or without a time zone.
func (w *walker) isTime(n *payload.Node) bool {
	if n.Shape != payload.Scalar {
		return false
	}
	if f, ok := n.Float(); ok && f < timestamp.NumberMin {
		return false
	}
	_, err := timestamp.FromValue(n.Value, time.UTC, time.UnixMilli(w.in.Time))
	return err == nil
}

func (w *walker) setTime(n *payload.Node, s *scope) {
	if n == nil || s.fixed || w.in.FixedTime {
		return
	}
	if w.timed = true; n.Text() != "" {
		s.Time = timestamp.Resolve(w.in, n, s.Time, w.out)
	}
}
