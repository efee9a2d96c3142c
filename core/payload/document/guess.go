package document

import (
	"fmt"
	"math"
	"strings"
	"time"

	"sluice/core/payload"
)

// The rules in this file depend on the content of fields. They apply only to messages without a mapping, whose author
// may rely on the fields' paths.

// nearMax is how far from a message's time a number may be to count as a time, whatever its name.
const nearMax = 24 * time.Hour

func (w *walker) guesses() bool { return w.in.Keep == nil }

// isNoReading reports whether a numeric field is an identifier or a time, although its name is not a known one.
func (w *walker) isNoReading(n *payload.Node, s *scope) bool {
	if !w.guesses() || n.Shape != payload.Scalar || n.Declared != payload.Undeclared {
		return false
	}
	if endsWithWord(n.Key, "name", "serial", "sn", "imei", "imsi", "iccid") {
		return isNumeric(n)
	}
	number, _ := n.Float()
	if number < 1e9 || s.Unit+s.inferredUnit != "" {
		return false
	}
	for _, perSecond := range [...]float64{1, 1e3, 1e6, 1e9} {
		if math.Abs(number/perSecond-float64(s.Time)/1e3) < nearMax.Seconds() {
			return !isCounter(n.Key)
		}
	}
	return false
}

// isCounter reports whether a name suggests a number that grows, and so may pass through the range of times.
func isCounter(key string) bool {
	key = strings.ToLower(key)
	const words = "energy watt total count sum volume index meter bytes octets pulse import export uptime"
	for word := range strings.FieldsSeq(words) {
		if strings.Contains(key, word) {
			return true
		}
	}
	return false
}

// isErrorList reports whether a field has the tags that could not be read: {"values": {}, "errors": {"level": 3002}}.
func isErrorList(parent, n *payload.Node) bool {
	return n.Shape == payload.Object && n.Key == "errors" && parent.Lookup("values") != nil
}

// isFailedSample reports whether an element has an error in place of its value: {"name": "level", "error": 2014}.
func isFailedSample(n *payload.Node) bool {
	if len(n.Children) != 2 || n.Lookup("name") == nil {
		return false
	}
	code, _ := n.Lookup("error").Float()
	return code != 0
}

func (w *walker) reportError(measure string, code *payload.Node) {
	w.out.Skip(measure, fmt.Sprintf("the sender reports the error %s", payload.Abbreviate(code.Text())))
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

// resourceOf returns the device in a field such as "targetName": "projects/p1/devices/d7" of an object, or "".
func resourceOf(n *payload.Node) string {
	for i := range n.Children {
		child := &n.Children[i]
		if child.Value.Kind() != payload.Text {
			continue
		}
		_, device, _ := strings.Cut(child.Text(), "/devices/")
		if device != "" && !strings.Contains(device, "/") && endsWithWord(child.Key, "name", "path", "id") {
			return device
		}
	}
	return ""
}

// phaseOf returns the electrical phase of a named sample, such as L1, or "".
func phaseOf(n *payload.Node) string {
	if phase := n.Lookup("phase"); phase != nil && phase.Value.Kind() == payload.Text && !isNumeric(phase) {
		return phase.Text()
	}
	return ""
}
