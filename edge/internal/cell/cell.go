// Package cell parses the values that Modbus register maps and OPC UA point lists have in common, as people type them
// and as spreadsheets save them. An error says what the value must be; the caller names its line and column.
package cell

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sluice/core/payload"
)

// ErrNotNumber is returned by Number for text that is no number in any locale.
var ErrNotNumber = errors.New("must be a number")

// grouped matches numbers such as 1,000, which may be a thousand or one.
var grouped = regexp.MustCompile(`^[-+]?[1-9][0-9]{0,2}[.,][0-9]{3}$`)

// Number parses a decimal or hexadecimal number. Leading zeros do not mean octal. Set semicolons if they separate the
// file's cells, because it then comes from a locale in which a point may group thousands.
func Number(text string, semicolons bool) (payload.Value, error) {
	text = strings.ReplaceAll(text, "\u2212", "-")
	if digits, ok := strings.CutPrefix(strings.ToLower(text), "0x"); ok {
		if n, err := strconv.ParseUint(digits, 16, 64); err == nil {
			return payload.Uint(n), nil
		}
	} else if grouped.MatchString(text) && (semicolons || strings.Contains(text, ",")) {
		return payload.Int(0), errors.New("ambiguous number: if the separator marks thousands, remove it (1234); " +
			"if it marks decimals, append a 0 (1.2340)")
	} else if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return payload.Int(n), nil
	} else if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		return payload.Uint(n), nil
	} else if f, err := strconv.ParseFloat(strings.Replace(text, ",", ".", 1), 64); err == nil &&
		math.Abs(f) <= payload.NumberMax {
		return payload.Float(f), nil
	}
	return payload.Int(0), ErrNotNumber
}

// Flag parses a boolean. Spreadsheets save true and false in their user's language.
func Flag(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "yes", "1", "x", "vrai", "oui", "wahr", "waar", "verdadero", "verdadeiro", "vero":
		return true, nil
	case "", "false", "no", "0", "faux", "non", "falsch", "onwaar", "falso":
		return false, nil
	}
	return false, errors.New("must be true or false")
}

// States are the names of a point's numbers, by numeral. They are nil if the point has none.
type States map[string]string

// nextState matches a name that contains the following state, because a semicolon is missing.
var nextState = regexp.MustCompile(`[0-9]\s*=`)

// ParseStates parses a list such as 0=stopped;1=running.
func ParseStates(text string) (States, error) {
	states := States{}
	for pair := range strings.SplitSeq(strings.TrimSuffix(text, ";"), ";") {
		number, name, _ := strings.Cut(pair, "=")
		n, err := Number(strings.TrimSpace(number), false)
		name = payload.CleanText(strings.TrimSpace(name))
		if err != nil || n.Kind() != payload.Integer || states[n.Numeral()] != "" ||
			name == "" || len(name) > payload.LabelBytesMax || nextState.MatchString(name) {
			return nil, errors.New("must name each number once, as in 0=stopped;1=running")
		}
		states[n.Numeral()] = name
	}
	return states, nil
}

// Name returns the state that v stands for. A number without a name is text too, so that a series has one type.
func (s States) Name(v payload.Value) payload.Value {
	if s == nil || v.Numeral() == "" {
		return v
	}
	return payload.String(cmp.Or(s[v.Numeral()], v.Numeral()))
}

// Number returns the number to write for a state's name or number. A point with states accepts nothing else.
func (s States) Number(v payload.Value) (payload.Value, error) {
	if s == nil {
		return v, nil
	}
	var numerals []string
	for numeral, name := range s {
		if v == payload.String(name) || v.Numeral() == numeral {
			numerals = append(numerals, numeral)
		}
	}
	switch shown := payload.Abbreviate(v.String()); len(numerals) {
	case 0:
		return v, fmt.Errorf("%q is not one of the states %q", shown, slices.Sorted(maps.Values(s)))
	case 1:
		return Number(numerals[0], false)
	default:
		slices.Sort(numerals)
		return v, fmt.Errorf("%q is the name of %s: send the number", shown, strings.Join(numerals, " and "))
	}
}
