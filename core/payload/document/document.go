// Package document finds the readings in a parsed JSON or CBOR document without a schema.
//
// Each number, numeric string and boolean is a measure named by its path. Field names identify times, units,
// positions and identifiers (see roles.go). Other text becomes labels. docs/readings.md describes the rules.
package document

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice/core/payload"
)

// arrayMax limits an array of values without times. A longer one is a waveform or an image, not a set of measures.
const arrayMax = 64

// Extract adds the readings of in.Document to out.
func Extract(in *payload.Input, out *payload.Batch) {
	w := walker{in: in, out: out}
	w.node(in.Document, scope{Reading: payload.Reading{Time: in.Time}, top: true})
	if len(out.Readings) > 0 && len(in.TimeFields) > 0 && !in.FixedTime && !w.timed {
		out.Warn("time field %q is missing; the record's time is used", in.TimeFields[0])
	}
}

type walker struct {
	in    *payload.Input
	out   *payload.Batch
	timed bool // a time field was found
}

// scope is what a node inherits from its ancestors. Measure holds the node's path.
type scope struct {
	payload.Reading
	top     bool // the document itself, or a sample in an array
	element bool // an element of an array
	fixed   bool // time fields do not apply
}

func (s scope) child(name string) scope {
	s.top, s.element, s.Unit, s.Quality = false, false, "", ""
	s.Measure = join(s.Measure, name)
	return s
}

func join(path, name string) string {
	if path == "" || name == "" {
		return path + name
	}
	return path + "." + name
}

func (w *walker) node(n *payload.Node, s scope) {
	if w.in.Omit != nil && s.Measure != "" && w.in.Omit(s.Measure) {
		return
	}
	if len(s.Measure) > payload.NameBytesMax {
		w.out.Skip(s.Measure, fmt.Sprintf("name is longer than %d bytes", payload.NameBytesMax))
		return
	}
	switch n.Shape {
	case payload.Object:
		w.object(n, s)
	case payload.Array:
		w.array(n, s, s.Measure)
	default:
		w.leaf(n, s, s.top || w.keeps(s.Measure))
	}
}

func (w *walker) keeps(path string) bool { return w.in.Keep != nil && w.in.Keep(path) }

// leaf adds a scalar. Text is a reading only if keepText is set.
func (w *walker) leaf(n *payload.Node, s scope, keepText bool) {
	v, unit, numeric := n.Numeric()
	switch {
	case n.Shape == payload.Null:
		w.out.Absent(s.Measure)
		return
	case n.Shape == payload.Invalid:
		w.out.Skip(s.Measure, fmt.Sprintf("invalid value %q", payload.Abbreviate(n.Value.String())))
		return
	case numeric:
		s.Value = v
	case keepText && n.Text() != "":
		s.Value = n.Value
	default:
		return
	}
	if unit != "" {
		s.Unit = unit
	}
	w.out.Add(s.Reading)
}

func (w *walker) object(n *payload.Node, s scope) {
	var buf [16]role
	f := w.classify(n, buf[:0], s)
	// Under a city key, the topic names a "value" object and the record times it.
	city := w.in.City && s.top && !s.element && f.value != nil
	s.fixed = s.fixed || city
	w.describe(n, &f, &s)
	if f.name != nil && !city {
		s.Measure = join(s.Measure, f.name.Text())
	}
	if f.value != nil {
		own := s
		own.Primary = n == w.in.Document
		own.Unit, own.Quality = cmp.Or(f.unit.Text(), s.Unit), qualityText(f.quality)
		w.leaf(f.value, own, true)
	}
	for i := range n.Children {
		if child := &n.Children[i]; child != f.value {
			w.field(n, child, f.roles[i], &f, s)
		}
	}
}

// field adds a field of an object, unless it describes the other fields.
func (w *walker) field(parent, n *payload.Node, r role, f *fields, outer scope) {
	s := outer.child(n.Key)
	if n.Shape == payload.Array && f.value == nil && f.measures == 0 {
		s.Unit = f.unit.Text()
	}
	switch {
	case n.Shape == payload.Array && (r == list || r == value):
		if w.in.Omit == nil || !w.in.Omit(s.Measure) {
			w.array(n, s, outer.Measure)
		}
		return
	case n.Shape >= payload.Object:
	case r != measure && !w.keeps(s.Measure):
		return
	case f.value != nil && outer.Measure == "" && statistics[strings.ToLower(n.Key)]:
		s.Measure = "." + n.Key // the decoder prepends the name of the main value
	case f.value == nil && f.measures == 1:
		s.Unit, s.Quality = f.unit.Text(), qualityText(f.quality)
	}
	if f.unitFields && len(parent.Children) <= arrayMax*4 {
		if unit := unitBeside(parent, n.Key); unit != "" {
			s.Unit = unit
		}
	}
	w.node(n, s)
}

// unitBeside returns the value of a field such as temperature_unit.
func unitBeside(parent *payload.Node, key string) string {
	for i := range parent.Children {
		rest, ok := strings.CutPrefix(parent.Children[i].Key, key)
		if ok && strings.EqualFold(strings.TrimLeft(rest, "_-"), "unit") {
			return parent.Children[i].Text()
		}
	}
	return ""
}

func qualityText(n *payload.Node) string {
	if n != nil && n.Value.Kind() == payload.Boolean {
		if n.Value == payload.Bool(true) {
			return "good"
		}
		return "bad"
	}
	return strings.ToLower(n.Text())
}

// array adds the elements of an array. Samples and named values get their names below the given path. Other elements
// are named by their id or their index.
func (w *walker) array(n *payload.Node, s scope, path string) {
	sample := s
	sample.Measure, sample.top, sample.element = path, true, true
	simultaneous := w.simultaneous(n)
	unnamed := 0
	for i := range n.Children {
		element := &n.Children[i]
		if at, ok := w.pair(element, s); ok {
			timed := sample
			timed.Time, timed.top = at, element.Children[1].Shape == payload.Object
			w.node(&element.Children[1], timed)
			continue
		}
		name := strconv.Itoa(i)
		if element.Shape == payload.Object {
			var buf [16]role
			f := w.classify(element, buf[:0], sample)
			if f.name != nil || f.device != nil || len(n.Children) == 1 && f.id == nil || f.time != nil && !simultaneous {
				w.node(element, sample)
				continue
			}
			if id := f.id.Text(); id != "" && (len(id) < 20 || isName(id)) {
				name = id
			}
		}
		if unnamed++; unnamed > arrayMax {
			w.out.Skip(s.Measure, fmt.Sprintf("only the first %d elements without a time or a name are read", arrayMax))
			return
		}
		indexed := s.child(name)
		indexed.Unit, indexed.element = s.Unit, true
		w.node(element, indexed)
	}
}

// simultaneous reports whether the first two elements have the same time and the same fields. They are then different
// sensors rather than samples of one.
func (w *walker) simultaneous(n *payload.Node) bool {
	if len(n.Children) < 2 || n.Children[0].Shape != payload.Object || n.Children[1].Shape != payload.Object {
		return false
	}
	a, b := &n.Children[0], &n.Children[1]
	fa, fb := w.classify(a, nil, scope{}), w.classify(b, nil, scope{})
	return fa.time != nil && fb.time != nil && fa.time.Value == fb.time.Value && fa.id.Text() != fb.id.Text() &&
		slices.EqualFunc(a.Children, b.Children, func(x, y payload.Node) bool { return x.Key == y.Key })
}

// pair recognises the sample [time, value].
func (w *walker) pair(n *payload.Node, s scope) (int64, bool) {
	if n.Shape != payload.Array || len(n.Children) != 2 || !w.isTime(&n.Children[0]) {
		return 0, false
	}
	w.setTime(&n.Children[0], &s)
	return s.Time, true
}
