package devicemsg

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// ShadowReceiver is the device of the commands whose payload is a JSON array of [ShadowChange]. The gateway executes
	// them itself. It is also their sender, which a person's command from the dashboard cannot have.
	ShadowReceiver = "$shadows"
	// valuesBytesMax and valuesDepthMax are the limits of AWS, which existing firmware keeps.
	// Limit: Size of a device's desired values, and of its reported values.
	valuesBytesMax = 8 << 10
	// Limit: Levels of nesting in desired or reported values.
	valuesDepthMax = 8
)

// Shadow is a record of the shadow topic: what one gateway holds for one device. Its key is GATEWAY/DEVICE.
type Shadow struct {
	Gateway string `json:"gateway"`
	Device  string `json:"device"`
	Version int64  `json:"version"` // as the device sees it
	// Revision is the version at which the last change was applied, and Digest is that change's.
	Revision int64  `json:"revision,omitempty"`
	Digest   string `json:"digest,omitempty"`
	Reported Values `json:"reported,omitempty"`
	// Cleared are the desired values that the device has removed since that change. Removing them sets Revision.
	Cleared Values `json:"cleared,omitempty"`
}

// ShadowChange replaces the desired values of a shadow, if that still has the Revision.
type ShadowChange struct {
	Device   string `json:"device"`
	Revision int64  `json:"revision,omitempty"`
	Desired  Values `json:"desired,omitempty"`
	Digest   string `json:"digest,omitempty"`  // identifies Desired; "" if that is empty
	Version  int64  `json:"version,omitempty"` // the highest that any gateway has given the device
	Moved    bool   `json:"moved,omitempty"`   // the device is at another gateway, so Reported is out of date
}

// Values is a JSON object of desired or reported values. Numbers keep their digits. No method modifies it.
type Values map[string]any

// UnmarshalJSON implements json.Unmarshaler.
func (v *Values) UnmarshalJSON(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	*v = nil
	if !utf8.Valid(text) || d.Decode((*map[string]any)(v)) != nil {
		return errors.New(`the values must be a JSON object in UTF-8, such as {"brightness":80}`)
	}
	return nil
}

// Check returns an error if the values exceed a limit.
func (v Values) Check() error {
	if n := len(marshal(v)); n > valuesBytesMax {
		return fmt.Errorf("the values have %d bytes, and the limit is %d", n, valuesBytesMax)
	}
	if depth(map[string]any(v)) > valuesDepthMax {
		return fmt.Errorf("the values have more than %d levels of nesting", valuesDepthMax)
	}
	return nil
}

func depth(value any) (n int) {
	children, isArray := value.([]any)
	if object, ok := value.(map[string]any); ok {
		children = slices.Collect(maps.Values(object))
	} else if !isArray {
		return 0
	}
	for _, child := range children {
		n = max(n, depth(child))
	}
	return n + 1
}

// Merge applies a merge patch (RFC 7386): null removes a value, objects are merged, and arrays are replaced. An object
// that ends up empty is removed.
func (v Values) Merge(patch Values) Values {
	out := make(Values, len(v))
	maps.Copy(out, v)
	for name, value := range patch {
		if object, ok := value.(map[string]any); ok {
			old, _ := out[name].(map[string]any)
			if object = Values(old).Merge(object); len(object) > 0 {
				out[name] = object
				continue
			}
			value = nil
		}
		if out[name] = value; value == nil {
			delete(out, name)
		}
	}
	return out
}

// Delta returns the values that reported lacks or has differently, or nil.
func (v Values) Delta(reported Values) (delta Values) {
	for name, value := range v {
		if object, ok := value.(map[string]any); ok {
			other, _ := reported[name].(map[string]any)
			if object = Values(object).Delta(other); object == nil {
				continue
			}
			value = object
		} else if sameValue(value, reported[name]) {
			continue
		}
		if delta == nil {
			delta = Values{}
		}
		delta[name] = value
	}
	return delta
}

// sameValue takes 21 and 21.0 as equal, because firmware prints what it has parsed.
func sameValue(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, sameValue)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, sameValue)
	case json.Number:
		b, ok := b.(json.Number)
		if !ok || a == b || !strings.ContainsAny(string(a+b), ".eE") { // large integers would be rounded
			return a == b
		}
		x, errA := a.Float64()
		y, errB := b.Float64()
		return errA == nil && errB == nil && x == y
	}
	return a == b
}
