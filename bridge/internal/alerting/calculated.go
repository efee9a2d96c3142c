package alerting

import (
	"regexp"
	"slices"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/stream"
	"sluice/core/systopic"
)

// wholePlaces matches a selector that has all devices of some places. Any other could match a calculated measure
// without having the devices that it adds up.
var wholePlaces = regexp.MustCompile(`^place=("[^"]*"|[^\s"])+$`)

// checkCalculated rejects a rule for calculated measures that could never fire, or would reveal other devices.
func (s *Service) checkCalculated(rule *stream.Rule, scope []string) error {
	known := s.o.Calculated.Measures(grant.ScopeOf(scope))
	watches := slices.ContainsFunc(known, func(measure string) bool { return stream.Fits(rule.Measures, measure) })
	isStored := func(measure string) bool { return !slices.Contains(known, measure) }
	switch {
	case rule.Topic != systopic.Calculated && len(rule.Measures) > 0 && !slices.ContainsFunc(rule.Measures, isStored):
		return invalid("topic %q: %s is a calculated measure: use the topic %s",
			rule.Topic, rule.Measures[0], systopic.Calculated)
	case rule.Topic != systopic.Calculated:
		return nil
	case slices.ContainsFunc(scope, func(selector string) bool { return !wholePlaces.MatchString(selector) }):
		return invalid("topic %s: it needs roles for whole places, such as place=north", rule.Topic)
	case !watches:
		return invalid("measures %q: the topic %s has only calculated measures: %q", rule.Measures, rule.Topic, known)
	}
	return nil
}
