package stream

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/systopic"
)

// LintRules reports the valid rules that can never match or never fire. They are not errors of CheckRules, because
// earlier releases accepted them, and one useless rule must not keep a bridge from evaluating the others.
func LintRules(rules []Rule) error {
	var all []error
	for i := range rules {
		all = append(all, rules[i].lint()...)
	}
	return errors.Join(all...)
}

var (
	topicName    = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)
	mqttWildcard = regexp.MustCompile(`(^|/)[+#](/|$)`)
)

func (r *Rule) lint() (all []error) {
	never := func(field, why string, value any) {
		all = append(all, r.wrong(field, "can never match: "+why, value))
	}
	switch {
	case strings.ContainsAny(r.Topic, "/+#"):
		never("topic", fmt.Sprintf("expected a Kafka topic; for an MQTT topic, set `topic: mqtt` and `filter: %q`",
			r.Topic), r.Topic)
	case !topicName.MatchString(r.Topic):
		never("topic", "name one Kafka topic, with only letters, digits, dots, hyphens and underscores", r.Topic)
	case r.Topic == systopic.Alerts || r.Topic == systopic.AlertState:
		never("topic", "the topic stores alerts, and alerts do not trigger alerts; use a topic with readings", r.Topic)
	}
	for _, list := range r.patternLists() {
		for _, p := range list.patterns {
			switch {
			case !mqttWildcard.MatchString(p):
			case list.field == "keys" || list.field == "devices":
				never(list.field, fmt.Sprintf("+ and # are not wildcards in this setting; "+
					"set `filter: %q` instead, or use *", p), p)
			default:
				never(list.field, `+ and # are not wildcards in this setting; use *, or \ before a literal + or #`, p)
			}
		}
	}
	if strings.Contains(r.Field, "${") || strings.HasPrefix(r.Field, "$.") {
		never("field", "write field names separated by dots, such as data.0.temperature", r.Field)
	}
	if r.Function == "count" && r.Below != nil && *r.Below <= 0 {
		never("below", `a count is never negative; use "below: 1" to detect a window without readings`, *r.Below)
	}
	return append(all, r.lintPresence()...)
}

// patternList is a setting with patterns.
type patternList struct {
	field    string
	patterns []string
}

func (r *Rule) patternLists() []patternList {
	return []patternList{{"zones", r.Zones}, {"measures", r.Measures}, {"devices", r.Devices}, {"keys", r.Keys}}
}

// checkSelection checks the patterns, the filters and the labels.
func (r *Rule) checkSelection() (all []error) {
	lists := r.patternLists()
	for _, name := range slices.Sorted(maps.Keys(r.Labels)) {
		lists = append(lists, patternList{"labels", r.Labels[name]})
		if name == "" || len(name) > payload.LabelBytesMax || len(r.Labels[name]) == 0 {
			all = append(all, r.wrong("labels", "needs a label's name and a pattern, such as {site: north}", name))
		}
	}
	for _, list := range lists {
		for _, p := range list.patterns {
			if _, err := path.Match(p, ""); err != nil {
				all = append(all, r.wrong(list.field, `invalid pattern: write \ before a literal [ or \`, p))
			}
		}
	}
	for _, text := range r.Filter {
		if _, err := decode.ParseFilter(text); err != nil {
			all = append(all, r.wrong("filter", err.Error(), text))
		} else if strings.HasPrefix(text, "$share/") {
			all = append(all, r.wrong("filter", "is a shared subscription: remove $share and the group's name", text))
		}
	}
	return all
}
