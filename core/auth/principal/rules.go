package principal

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// ErrNoRule is returned when no rule fits a name.
var ErrNoRule = errors.New("no rule in ssl.principal.mapping.rules matches the name")

// rule changes the names that its pattern fits as a whole. One without a pattern, DEFAULT, leaves every name as it is.
type rule struct {
	pattern     *regexp.Regexp
	replacement string
	change      func(string) string // the letters' case; nil: it stays
}

// Rules are Kafka's ssl.principal.mapping.rules.
type Rules []rule

// Parse reads rules: RULE:pattern/replacement/ with L or U behind it for lower and upper case, or DEFAULT, with commas between them. A slash in a pattern or a
// replacement has a backslash before it. Patterns are those of RE2. No text means DEFAULT.
func Parse(text string) (Rules, error) {
	rest := strings.TrimSpace(text)
	if rest == "" {
		return Rules{{}}, nil
	}
	var rules Rules
	for rest != "" {
		r, left, err := parseRule(rest)
		if err != nil {
			return nil, err
		}
		rules = append(rules, r)
		left = strings.TrimSpace(left)
		if left != "" && left[0] != ',' {
			return nil, fmt.Errorf("missing comma before %.40q", left)
		}
		rest = strings.TrimLeft(left, ", \t\r\n")
	}
	return rules, nil
}

func parseRule(text string) (r rule, rest string, err error) {
	if rest, ok := strings.CutPrefix(text, "DEFAULT"); ok {
		return r, rest, nil
	}
	rest, ok := strings.CutPrefix(text, "RULE:")
	if !ok {
		return r, "", fmt.Errorf("%.40q: a principal mapping rule must be DEFAULT or RULE:pattern/replacement/", text)
	}
	pattern, rest, closed := cutSlash(rest)
	replacement, rest, closedToo := cutSlash(rest)
	if !closed || !closedToo {
		return r, "", fmt.Errorf("%.40q: a slash is missing: the rule must have the form RULE:pattern/replacement/", text)
	}
	if r.pattern, err = regexp.Compile(`^(?:` + pattern + `)$`); err != nil {
		return r, "", fmt.Errorf("%.40q: %w", text, err)
	}
	r.replacement = replacement
	switch {
	case strings.HasPrefix(rest, "L"):
		r.change, rest = strings.ToLower, rest[1:]
	case strings.HasPrefix(rest, "U"):
		r.change, rest = strings.ToUpper, rest[1:]
	}
	return r, rest, nil
}

// cutSlash cuts at the first slash without a backslash before it.
func cutSlash(text string) (before, after string, found bool) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '/':
			return text[:i], text[i+1:], true
		}
	}
	return "", "", false
}

// Apply returns the name that the first rule that fits makes of a distinguished name.
func (rules Rules) Apply(name string) (string, error) {
	for _, r := range rules {
		if r.pattern == nil {
			return name, nil
		}
		groups := r.pattern.FindStringSubmatch(name)
		if groups == nil {
			continue
		}
		out := expand(r.replacement, groups)
		if r.change != nil {
			out = r.change(out)
		}
		return out, nil
	}
	return "", fmt.Errorf("%w %.200q", ErrNoRule, name)
}

// expand puts groups in the place of $1 and so on. As in Java a number takes further digits while there is such a group, and a backslash makes the next character
// stand for itself. A group that there is not stays as it is written.
func expand(replacement string, groups []string) string {
	var out strings.Builder
	for i := 0; i < len(replacement); i++ {
		switch c := replacement[i]; {
		case c == '\\' && i+1 < len(replacement):
			i++
			out.WriteByte(replacement[i])
		case c == '$' && i+1 < len(replacement) && digit(replacement[i+1]) < len(groups):
			i++
			n := digit(replacement[i])
			for i+1 < len(replacement) && 10*n+digit(replacement[i+1]) < len(groups) {
				i++
				n = 10*n + digit(replacement[i])
			}
			out.WriteString(groups[n])
		default:
			out.WriteByte(c)
		}
	}
	return out.String()
}

// digit returns the value of a digit, and more than there can be groups for anything else.
func digit(c byte) int {
	if c < '0' || c > '9' {
		return 1 << 20
	}
	return int(c - '0')
}
