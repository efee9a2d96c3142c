package ingest

import (
	"fmt"
	"regexp"
	"strings"
)

// expression matches how other products refer to a part of a message.
var expression = regexp.MustCompile(`^(json|payload|value|header)[:.]|^\.|[${]`)

// Lint returns the mistakes in valid rules: filters with an asterisk, constant keys that look like expressions, and
// rules that no message can reach. A gateway runs with such rules.
func Lint(rules []Rule) (mistakes []error) {
	var earlier filterTree
	for i, rule := range rules {
		if err := CheckAsterisk(rule.Filter); err != nil {
			mistakes = append(mistakes, fmt.Errorf("routing[%d].filter: %w", i, err))
		}
		if expression.MatchString(rule.Key) && !strings.Contains(rule.Key, "${") {
			mistakes = append(mistakes, fmt.Errorf("routing[%d].key: %q is a constant, so all records get this key: "+
				"use a placeholder such as ${2} or ${client}, or decode: true for the device's name", i, rule.Key))
		}
		levels := strings.Split(rule.Filter, "/")
		if j, ok := earlier.covering(levels, true); ok {
			mistakes = append(mistakes, fmt.Errorf(
				"routing[%d].filter: %q is unreachable, because routing[%d] (%q) matches all its topics first: "+
					"move the more specific route up, or remove it", i, rule.Filter, j, rules[j].Filter))
			continue
		}
		earlier.add(levels, i)
	}
	return mistakes
}

// CheckAsterisk returns an error for a filter with an asterisk, which MQTT matches literally.
func CheckAsterisk(filter string) error {
	if strings.Contains(filter, "*") {
		return fmt.Errorf("%q: * is not an MQTT wildcard: use + for one whole level, or # for all remaining levels",
			filter)
	}
	return nil
}

// filterTree indexes filters by level, so that thousands of rules are not compared pairwise.
type filterTree struct {
	children map[string]*filterTree
	ends     bool // a filter ends here
	rule     int  // its index
}

func (t *filterTree) add(levels []string, rule int) {
	for _, level := range levels {
		if t.children == nil {
			t.children = map[string]*filterTree{}
		}
		if t.children[level] == nil {
			t.children[level] = &filterTree{}
		}
		t = t.children[level]
	}
	t.ends, t.rule = true, rule
}

// covering returns a rule whose filter matches every topic that levels match. At the root, wildcards do not match
// levels that begin with $.
func (t *filterTree) covering(levels []string, root bool) (rule int, ok bool) {
	if t == nil {
		return 0, false
	}
	wildcards := !root || !strings.HasPrefix(levels[0], "$")
	if all := t.children["#"]; all != nil && wildcards {
		return all.rule, true
	}
	if len(levels) == 0 {
		return t.rule, t.ends
	}
	if levels[0] == "#" {
		return 0, false
	}
	if rule, ok = t.children[levels[0]].covering(levels[1:], false); ok || !wildcards || levels[0] == "+" {
		return rule, ok
	}
	return t.children["+"].covering(levels[1:], false)
}
