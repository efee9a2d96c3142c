package document

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/timestamp"
)

// The rules in this file give readings other names or times than release 544e558c did. Each sets Batch.Revised when it
// applies, so that the device registry can keep the earlier result for a device that has a history.

// titleBytesMax is above the length of any name of a measure, and below that of most descriptions.
const titleBytesMax = 128

func (w *walker) revises() bool { return w.guesses() && !w.in.EarlierRules && !w.in.City }

// deviceNames returns the conventional names of a device's identifier, such as deviceMac and meter_no.
func deviceNames() (names []string) {
	for owner := range strings.FieldsSeq("device dev sensor node thing asset meter machine station beacon vehicle") {
		for kind := range strings.FieldsSeq("id identifier eui mac sn serial serialnumber imei uid uuid guid no number") {
			names = append(names, owner+kind, owner+"."+kind)
		}
	}
	return append(names, "ident")
}

// settleRevised gives an object the device, the name of its value and the time that the vocabulary has not.
func (w *walker) settleRevised(n *payload.Node, s *scope, f *fields, roles []role) {
	if cmp.Or(f.of[device], f.of[sensor]) == nil && (s.Device == "" || s.element) {
		f.of[device] = cmp.Or(f.of[conventional], resourceOf(n))
		if f.of[device] == nil && n == w.in.Document {
			f.of[device] = w.describedDevice(n)
		}
		w.revise(f.of[device] != nil)
	}
	if f.of[value] != nil && f.of[name] == nil {
		if i := titleIndex(n, s.element); i >= 0 {
			f.of[name], roles[i] = &n.Children[i], name
			w.revise(true)
		}
	}
	if f.of[clock] == nil && !s.timed && !w.in.FixedTime {
		if i := w.measuringTimeIndex(n); i >= 0 {
			f.of[clock], roles[i] = &n.Children[i], clock
			w.revise(true)
		}
	}
}

func (w *walker) revise(applied bool) { w.out.Revised = w.out.Revised || applied }

// describedDevice returns the identifier in a nested object without readings, such as "info": {"device_id": "a1"}. It
// returns nil if there are several.
func (w *walker) describedDevice(n *payload.Node) *payload.Node {
	found := w.appendDescribed(nil, n)
	if len(found) == 0 || slices.ContainsFunc(found, func(o *payload.Node) bool { return o.Text() != found[0].Text() }) {
		return nil
	}
	return found[0]
}

func (w *walker) appendDescribed(found []*payload.Node, n *payload.Node) []*payload.Node {
	mayHaveReadings := func(child payload.Node) bool {
		return child.Shape >= payload.Object || child.Value.Kind() == payload.Number
	}
	for i := range n.Children {
		child := &n.Children[i]
		if child.Shape != payload.Object || isAddress(child.Key) || isAboutTransport(child.Key) {
			continue
		}
		if slices.ContainsFunc(child.Children, mayHaveReadings) {
			found = w.appendDescribed(found, child)
			continue
		}
		f := w.peek(child)
		if f.ranks[device] > nestedDeviceRank {
			f.of[device] = nil
		}
		if id := cmp.Or(f.of[device], f.of[conventional]); id != nil && f.measures == 0 && f.of[value] == nil {
			found = append(found, id)
		}
	}
	return found
}

// isAddress reports whether a text is a MAC address or an EUI. Without separators it needs a letter and a digit.
func isAddress(text string) bool {
	const hex = "0123456789abcdefABCDEF"
	switch len(text) {
	case 12, 16:
		return strings.Trim(text, hex) == "" && strings.Trim(text, hex[:10]) != "" && strings.Trim(text, hex[10:]) != ""
	case 17, 23:
		for i := range len(text) {
			if i%3 == 2 && text[i] != ':' && text[i] != '-' || i%3 != 2 && strings.IndexByte(hex, text[i]) < 0 {
				return false
			}
		}
		return true
	}
	return false
}

// resourceOf returns the device in a field such as "targetName": "projects/p1/devices/d7" of an object, or nil.
func resourceOf(n *payload.Node) *payload.Node {
	for i := range n.Children {
		child := &n.Children[i]
		if child.Value.Kind() != payload.Text {
			continue
		}
		_, device, _ := strings.Cut(child.Text(), "/devices/")
		if device != "" && !strings.Contains(device, "/") && endsWithWord(child.Key, "name", "path", "id") {
			return text(device)
		}
	}
	return nil
}

// titleIndex returns the position of the text field that says what an object measures, or -1. Outside a list, a field
// such as "code" may as well describe the sender or the outcome.
func titleIndex(n *payload.Node, inList bool) int {
	best := -1
	for i := range n.Children {
		child := &n.Children[i]
		switch {
		case !isTitle(child):
		case isOneOf(child.Key, "measurand", "attribute", "datapoint", "point", "signal", "field", "obis", "path"):
			return i
		case !inList || best >= 0 || termOf(child.Key).role == device || termOf(child.Key).role == sensor:
		case isOneOf(child.Key, "code", "title", "item", "identifier", "param", "instance"),
			endsWithWord(child.Key, "name", "key"):
			if termOf(child.Key).role != omitted && !isAboutTransport(child.Key) {
				best = i
			}
		}
	}
	return best
}

func isTitle(n *payload.Node) bool {
	if n.Value.Kind() != payload.Text || n.Shape != payload.Scalar || len(n.Text()) > titleBytesMax {
		return false
	}
	return isName(n.Text()) && !isNumeric(n) && !isDataType(n.Text()) &&
		!isOneOf(n.Text(), "ok", "good", "bad", "success", "error")
}

// elementTitle returns the name of an element of a list that has no value of its own, or "". Unless the elements are
// samples, no other may have that name.
func (w *walker) elementTitle(list, n *payload.Node, f *fields, isSample bool) string {
	if !w.revises() || f.of[value] != nil || isSample && f.measures > 0 || !isSample && len(list.Children) > arrayMax {
		return ""
	}
	var title *payload.Node
	if i := titleIndex(n, true); i >= 0 {
		title = &n.Children[i]
	} else if !isSample { // the type of a sample usually is the same in all
		title = w.vagueTitle(n)
	}
	for i := 0; title != nil && !isSample && i < len(list.Children); i++ {
		other := &list.Children[i]
		if other != n && other.Lookup(title.Key).Text() == title.Text() {
			return ""
		}
	}
	return title.Text()
}

// vagueTitle returns a field such as "type", or an id that is a word, unlike that of an event. It may return nil.
func (w *walker) vagueTitle(n *payload.Node) *payload.Node {
	if vague := w.peek(n).of[name]; vague != nil && isTitle(vague) {
		return vague
	}
	for i := range n.Children {
		child := &n.Children[i]
		if endsWithWord(child.Key, "id") && !isAboutTransport(child.Key) && isTitle(child) &&
			len(child.Text()) < hashBytesMin && !strings.ContainsAny(child.Text(), "0123456789") {
			return child
		}
	}
	return nil
}

// isTimedRow reports whether an element has the form [time, value, value, ...].
func (w *walker) isTimedRow(n *payload.Node, path string) bool {
	return n.Shape == payload.Array && len(n.Children) > 2 && w.revises() && w.isEvidentTime(&n.Children[0]) &&
		!isCounter(path)
}

// phaseOf returns the electrical phase of a named sample, such as L1, or "".
func phaseOf(n *payload.Node) string {
	if phase := n.Lookup("phase"); phase != nil && phase.Value.Kind() == payload.Text && !isNumeric(phase) {
		return phase.Text()
	}
	return ""
}

// measuringTimeIndex returns the position of a field such as timeOfSample or fix_time that holds a time, or -1.
func (w *walker) measuringTimeIndex(n *payload.Node) int {
	for i := range n.Children {
		child := &n.Children[i]
		if mayBeTime(child.Value) && namesMeasuringTime(strings.ToLower(child.Key)) && w.isEvidentTime(child) &&
			w.hasOffset(child) {
			return i
		}
	}
	return -1
}

func mayBeTime(v payload.Value) bool {
	if number, ok := v.Float(); ok {
		return number >= timestamp.NumberMin
	}
	return strings.HasPrefix(v.String(), "1") || strings.HasPrefix(v.String(), "2")
}

// hasOffset reports whether a time is the same in every zone.
func (w *walker) hasOffset(n *payload.Node) bool {
	inUTC, _ := w.parseTime(n)
	elsewhere, err := timestamp.FromValue(n.Value, time.FixedZone("", 3600), time.UnixMilli(w.in.Time))
	return err == nil && elsewhere.Equal(inUTC)
}

func namesMeasuringTime(key string) bool {
	switch {
	case containsAny(key, "next", "first", "prev", "start", "min", "max", "count", "total", "valu"):
		return false
	case !containsAny(key, "time", "date") && !isOneOf(key[max(0, len(key)-2):], "at", "on", "ts"):
		return false
	case containsAny(key, "measur", "sampl", "report", "reading"):
		return true
	}
	// The last fix or event may be much older than the message.
	return !strings.Contains(key, "last") &&
		containsAny(key, "observ", "collect", "captur", "acqui", "occur", "record", "fix", "message", "data", "sent")
}

// isBookkeeping reports whether an integer is a sequence number, an identifier such as txid, or a past time such as
// last_setup.
func (w *walker) isBookkeeping(n *payload.Node, s *scope) bool {
	if n.Value.Kind() != payload.Integer || s.Unit+s.inferredUnit != "" {
		return false
	}
	if endsWithWord(n.Key, "seq", "seqno", "seqnum", "sequence") {
		return true
	}
	// Words that end in "id" have a vowel before it, apart from a few such as grid.
	if stem, ok := strings.CutSuffix(n.Key, "id"); ok && len(stem) == 2 {
		return !strings.ContainsAny(stem, "aeiouyAEIOU") && !isOneOf(stem, "gr", "sk")
	}
	if !mayBeTime(n.Value) {
		return false
	}
	key := strings.ToLower(n.Key)
	at, isTime := w.parseTime(n)
	return isTime && at.UnixMilli() < s.Time && containsAny(key, "last", "date", "created", "installed") &&
		!isCounter(key) && !containsAny(key, "reading", "value")
}

func containsAny(text string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}
