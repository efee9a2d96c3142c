package document

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"sluice/core/payload"
)

// The rules in this file depend on the content of fields. They apply only to messages without a mapping, whose author
// may rely on the fields' paths.

// nearMax is how far from a message's time a number may be to count as a time, whatever its name.
const nearMax = 24 * time.Hour

// serialBytesMin is the length from which a numeral that is also a level of the topic is no coincidence.
const serialBytesMin = 6

func (w *walker) guesses() bool { return w.in.Keep == nil || w.in.Unmapped }

// isNoReading reports whether a numeric field is an identifier or a time, although its name is not a known one.
func (w *walker) isNoReading(n *payload.Node, s *scope) bool {
	if !w.guesses() || n.Shape != payload.Scalar || n.Declared != payload.Undeclared {
		return false
	}
	if endsWithWord(n.Key, "name", "serial", "sn", "imei", "imsi", "iccid", "guid") {
		return isNumeric(n)
	}
	if n.Value.Kind() == payload.Text && len(n.Text()) >= serialBytesMin && isNumeric(n) &&
		slices.Contains(strings.Split(w.in.Source, "/"), n.Text()) {
		return true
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
	return containsAny(strings.ToLower(key), "energy", "watt", "total", "count", "sum", "volume", "index", "meter",
		"bytes", "octets", "pulse", "import", "export", "uptime")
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
