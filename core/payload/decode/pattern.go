package decode

import (
	"errors"
	"slices"
	"strings"
)

// glob reports whether a name matches a pattern in which * stands for any text.
func glob(pattern, name string) bool {
	prefix, rest, wild := strings.Cut(pattern, "*")
	if !wild {
		return pattern == name
	}
	name, ok := strings.CutPrefix(name, prefix)
	for ok {
		var part string
		if part, rest, wild = strings.Cut(rest, "*"); !wild {
			return strings.HasSuffix(name, part)
		}
		_, name, ok = strings.Cut(name, part)
	}
	return false
}

// covers reports whether a pattern matches a path or one of its parents.
func covers(patterns []string, path string) bool {
	for len(patterns) > 0 {
		if slices.ContainsFunc(patterns, func(p string) bool { return glob(p, path) }) {
			return true
		}
		at := strings.LastIndexByte(path, '.')
		if at < 0 {
			break
		}
		path = path[:at]
	}
	return false
}

// Filter is an MQTT topic filter with two extensions: * stands for any text within a level, and one level ** stands
// for one or more levels.
type Filter struct {
	levels  []string
	letters uint64 // that a topic must contain, which rules out most topics quickly
}

// ParseFilter returns an error for a misplaced wildcard.
func ParseFilter(text string) (Filter, error) {
	levels := strings.Split(text, "/")
	for i, level := range levels {
		switch {
		case text == "":
			return Filter{}, errors.New("a topic filter must not be empty")
		case strings.Contains(level, "#") && (level != "#" || i != len(levels)-1):
			return Filter{}, errors.New("# must be alone in the last level of the topic filter; use ** to match " +
				"several levels elsewhere in the filter")
		case strings.Contains(level, "+") && level != "+":
			return Filter{}, errors.New("+ must be a whole level of the topic filter; use * to match " +
				"part of a level")
		case level == "**" && slices.Index(levels, "**") != i:
			return Filter{}, errors.New("a filter may contain the wildcard ** only once")
		}
	}
	return Filter{levels, lettersOf(text)}, nil
}

// lettersOf returns the set of ASCII letters in text.
func lettersOf(text string) (set uint64) {
	for i := range len(text) {
		if c := text[i]; c >= 'A' && c <= 'z' {
			set |= 1 << (c - 'A')
		}
	}
	return set
}

// Matches reports whether the filter matches a topic.
func (f Filter) Matches(topic string) bool { return matchLevels(f.levels, topic) }

func matchLevels(f []string, topic string) bool {
	for i, want := range f {
		if want == "#" {
			return true
		}
		level, rest, more := strings.Cut(topic, "/")
		last := i == len(f)-1
		if want == "**" {
			for ; more && !last; _, rest, more = strings.Cut(rest, "/") {
				if matchLevels(f[i+1:], rest) {
					return true
				}
			}
			return last || f[i+1] == "#"
		}
		if want != "+" && !glob(want, level) {
			return false
		}
		if !more {
			return last || f[i+1] == "#"
		}
		topic = rest
	}
	return false
}
