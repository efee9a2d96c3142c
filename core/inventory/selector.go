package inventory

import (
	"path"
	"slices"
	"strings"
	"unicode"

	"sluice/core/payload"
)

// selectorBytesMax limits a selector. It has room for some hundred names.
// Limit: Size of a device selector.
const selectorBytesMax = 16 << 10

// Selector selects devices by their attributes. A nil Selector selects all.
type Selector struct{ terms []term }

type term struct {
	key      string // an attribute, or "tag." and the name of a tag
	patterns []string
	negated  bool
}

var selectorKeys = []string{"name", "id", "place", "model", "state", "gateway"}

// ParseSelector parses terms that must all match, separated by spaces. A term is KEY=PATTERN, KEY!=PATTERN, or a
// pattern for the name. A pattern may list alternatives with commas, and be in quotes. Case does not matter.
func ParseSelector(text string) (*Selector, error) {
	if len(text) > selectorBytesMax {
		return nil, fail(ErrInvalid, "the selector is longer than %d bytes: give the devices a tag", selectorBytesMax)
	}
	s := &Selector{}
	text = strings.NewReplacer("“", `"`, "”", `"`, "„", `"`).Replace(strings.ToLower(text))
	if strings.Count(text, `"`)%2 == 1 {
		return nil, fail(ErrInvalid, "invalid selector %q: a quote is not closed", text)
	}
	for _, word := range splitUnquoted(text, unicode.IsSpace) {
		t, err := parseTerm(word)
		if err != nil {
			return nil, err
		}
		s.terms = append(s.terms, t)
	}
	return s, nil
}

// splitUnquoted is strings.FieldsFunc, but does not split within quotes.
func splitUnquoted(text string, separates func(rune) bool) (parts []string) {
	start, quoted := 0, false
	for i, c := range text {
		if quoted = quoted != (c == '"'); !quoted && separates(c) {
			parts, start = append(parts, text[start:i]), i+len(string(c))
		}
	}
	return slices.DeleteFunc(append(parts, text[start:]), func(part string) bool { return part == "" })
}

func parseTerm(word string) (term, error) {
	t, value := term{key: "name"}, word
	if key, rest, ok := strings.Cut(word, "="); ok && !strings.Contains(key, `"`) {
		t.key, t.negated = strings.CutSuffix(key, "!")
		value = rest
	}
	if tag, isTag := strings.CutPrefix(t.key, "tag."); tag == "" || !isTag && !slices.Contains(selectorKeys, t.key) {
		return t, fail(ErrInvalid, "invalid selector term %q: the key must be %s or tag.NAME, with no space around =",
			word, strings.Join(selectorKeys, ", "))
	}
	for _, alternative := range splitUnquoted(value, func(c rune) bool { return c == ',' }) {
		pattern := oneLevel(strings.ReplaceAll(alternative, `"`, ""))
		if _, err := path.Match(pattern, ""); err != nil {
			return t, fail(ErrInvalid, `invalid pattern in the selector term %q: write \ before a literal [ or \`, word)
		}
		if t.key == "state" && !slices.ContainsFunc(States(), func(state string) bool { return fits(pattern, state) }) {
			return t, fail(ErrInvalid, "invalid selector term %q: the states are %s", word, strings.Join(States(), ", "))
		}
		t.patterns = append(t.patterns, pattern)
	}
	if len(t.patterns) == 0 || strings.HasSuffix(value, ",") {
		return t, fail(ErrInvalid, `invalid selector term %q: a value is missing: `+
			`write no space after = or a comma, and "" for an empty value`, word)
	}
	return t, nil
}

// oneLevel hides slashes from path.Match, so that * matches several levels.
func oneLevel(text string) string { return strings.ReplaceAll(text, "/", "\x00") }

func fits(pattern, value string) bool {
	value = oneLevel(strings.ToLower(value))
	ok, _ := path.Match(pattern, value) // ParseSelector has checked the pattern
	return ok && (value != "" || pattern == "") || pattern == value
}

// Matches reports whether a device is selected.
func (s *Selector) Matches(d *Device) bool {
	return s == nil || !slices.ContainsFunc(s.terms, func(t term) bool { return t.matches(d) == t.negated })
}

func (s *Selector) has(key string) bool {
	return s != nil && slices.ContainsFunc(s.terms, func(t term) bool { return t.key == key })
}

func (t *term) matches(d *Device) bool {
	is := func(value string) bool {
		return slices.ContainsFunc(t.patterns, func(pattern string) bool { return fits(pattern, value) })
	}
	switch t.key {
	case "name":
		return is(d.Name) || is(d.Address.Name) || d.Label() != "" && is(d.Label())
	case "id":
		return is(d.ID)
	case "model":
		return is(d.Model)
	case "state":
		return is(d.State)
	case "gateway":
		return slices.ContainsFunc(d.Seen.Senders, func(s Sender) bool { return is(s.Gateway) })
	case "place": // a place includes all places below it
		place := d.Location()
		for i, c := range place {
			if c == '/' && is(place[:i]) {
				return true
			}
		}
		return is(place)
	}
	return is(d.Tags[strings.TrimPrefix(t.key, "tag.")])
}

// Selects reports whether the device of a resolved reading matches. One that is not registered has only the names that
// the reading gives it.
func (g *Registry) Selects(s *Selector, r *payload.Reading) bool {
	if s == nil {
		return true
	}
	d, ok := g.Device(r.DeviceID)
	if !ok || d.Deleted {
		d = Device{ID: r.DeviceID, Name: r.Device, State: Active}
	}
	d.Seen.Zone, d.Seen.DisplayName = r.Zone, r.Name
	return s.Matches(&d)
}
