package aggregate

import (
	"cmp"
	"slices"
	"strings"

	"sluice/core/payload"
)

const (
	// statesMax limits the size of a cell of free text. A PackML machine has 17 states.
	// Limit: States of a measure whose times are listed in one interval. The others are added up.
	statesMax = 32
	// Limit: Size of the name of a state in aggregates. Longer text is cut.
	stateBytesMax = 64
	// OtherStates is the name under which the states beyond the limit are added up.
	OtherStates = "(other)"
)

// Stay is the time spent in a state.
type Stay struct {
	State  string `json:"state"`
	Millis int64  `json:"ms"`
}

// States lists stays by name, with OtherStates last. Beyond the limit it keeps the first names in that order, because
// keeping the longest stays would depend on how the time is divided into cells.
type States []Stay

func compareStates(a, b string) int {
	if (a == OtherStates) != (b == OtherStates) {
		if a == OtherStates {
			return 1
		}
		return -1
	}
	return cmp.Compare(a, b)
}

// add modifies s, like append.
func (s States) add(state string, millis int64) States {
	if millis <= 0 {
		return s
	}
	i, found := slices.BinarySearchFunc(s, state, func(a Stay, b string) int { return compareStates(a.State, b) })
	if found {
		s[i].Millis += millis
		return s
	}
	if s = slices.Insert(s, i, Stay{state, millis}); len(s) > statesMax && s[statesMax].State != OtherStates {
		extra := s[statesMax].Millis
		return slices.Delete(s, statesMax, statesMax+1).add(OtherStates, extra)
	}
	return s
}

func (s States) addAll(other States, share float64) States {
	for _, stay := range other {
		s = s.add(stay.State, int64(float64(stay.Millis)*share+0.5))
	}
	return s
}

func stateOf(v payload.Value) string {
	name := v.String()
	if len(name) > stateBytesMax {
		return strings.ToValidUTF8(name[:stateBytesMax], "")
	}
	return name
}
