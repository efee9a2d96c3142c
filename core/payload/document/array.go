package document

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"sluice/core/payload"
)

// arrayMax limits an array of values without times. A longer one is a waveform or an image, not a set of measures.
const arrayMax = 64

// array adds the elements of an array. Samples and named values get their names below the given path. Other elements
// are named by their id or their index.
func (w *walker) array(n *payload.Node, s scope, path string) {
	sample := s
	sample.Measure, sample.top, sample.element = path, true, true
	simultaneous := w.simultaneous(n, path != "" && path == s.Measure)
	unnamed := 0
	w.lists++
	defer func() { w.lists-- }()
	for i := range n.Children {
		element := &n.Children[i]
		if element.Shape == payload.Array && len(element.Children) == 2 && w.isTime(&element.Children[0]) {
			w.timedNode(&element.Children[1], sample, w.timeOf(&element.Children[0], &s)) // [time, value]
			continue
		}
		if w.isTimedRow(element, s.Measure) {
			values := payload.Node{Shape: payload.Array, Children: element.Children[1:]}
			w.timedNode(&values, sample, w.timeOf(&element.Children[0], &s))
			w.revise(true)
			continue
		}
		if w.guesses() && isFailedSample(element) {
			w.reportError(join(path, element.Lookup("name").Text()), element.Lookup("error"))
			continue
		}
		key := strconv.Itoa(i)
		if element.Shape == payload.Object {
			var buf [fieldsTypical]role
			var f fields
			w.classify(element, &sample, &f, buf[:0])
			if cmp.Or(f.of[name], f.of[part], f.of[device], f.of[sensor]) != nil {
				w.node(element, sample)
				continue
			}
			isSample := len(n.Children) == 1 && f.of[id] == nil || f.of[clock] != nil && !simultaneous
			title := w.elementTitle(n, element, &f, isSample)
			switch id := f.of[id].Text(); {
			case isSample:
				w.titledNode(element, sample, title)
				continue
			case id != "" && (len(id) < hashBytesMin || isName(id)):
				key = id
			case title != "":
				w.titledNode(element, sample, title)
				continue
			}
		}
		if unnamed++; unnamed > arrayMax {
			w.out.Skip(s.Measure,
				fmt.Sprintf("the rest of the array is skipped: more than %d elements have no time or name", arrayMax))
			return
		}
		indexed := s.child(key)
		indexed.Unit, indexed.inferredUnit, indexed.element = s.Unit, s.inferredUnit, true
		w.node(element, indexed)
	}
}

// titledNode adds an element below its title, which may be empty.
func (w *walker) titledNode(n *payload.Node, s scope, title string) {
	s.Measure = join(s.Measure, title)
	w.revise(title != "")
	w.node(n, s)
}

// simultaneous reports whether the elements are different sensors rather than samples of one. The first two must have
// the same time and fields. Without different ids, the array must have a name of its own, such as "meters", and its
// last element must have that time too.
func (w *walker) simultaneous(n *payload.Node, named bool) bool {
	if len(n.Children) < 2 || n.Children[0].Shape != payload.Object || n.Children[1].Shape != payload.Object {
		return false
	}
	a, b := &n.Children[0], &n.Children[1]
	fa, fb := w.peek(a), w.peek(b)
	at := fa.of[clock].Text()
	if at == "" || at != fb.of[clock].Text() ||
		!slices.EqualFunc(a.Children, b.Children, func(x, y payload.Node) bool { return x.Key == y.Key }) {
		return false
	}
	last := &n.Children[len(n.Children)-1]
	return fa.of[id].Text() != fb.of[id].Text() || named && last.Lookup(fa.of[clock].Key).Text() == at
}

// timedNode adds one sample whose time is given outside it.
func (w *walker) timedNode(n *payload.Node, s scope, at time.Time) {
	s.SetTime(at)
	w.out.Dated = true
	s.top, s.element, s.timed = n.Shape == payload.Object, true, true
	w.node(n, s)
}
