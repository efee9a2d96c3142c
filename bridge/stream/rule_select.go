package stream

import (
	"cmp"
	"slices"

	"sluice/core/payload"
	"sluice/core/payload/decode"
)

// filters returns the rule's valid MQTT topic filters. CheckRules reports the others.
func (r *Rule) filters() (out []decode.Filter) {
	for _, text := range r.Filter {
		if f, err := decode.ParseFilter(text); err == nil {
			out = append(out, f)
		}
	}
	return out
}

// selectsSource reports whether the rule has no filter, or one that matches an MQTT topic.
func (r *rule) selectsSource(source string) bool {
	return len(r.Filter) == 0 || slices.ContainsFunc(r.filters, func(f decode.Filter) bool { return f.Matches(source) })
}

// fitsZone also accepts the other spellings under which devices report the zone.
func (r *rule) fitsZone(zone string) bool {
	fits := func(spelling string) bool { return Fits(r.Zones, spelling) }
	return fits(zone) || r.engine != nil && slices.ContainsFunc(r.engine.registry.Spellings(zone), fits)
}

// hasLabels reports whether a reading's labels match all of the rule's. A missing label counts as empty.
func (r *Rule) hasLabels(labels []payload.Label) bool {
	if len(r.Labels) == 0 {
		return true
	}
	for name, patterns := range r.Labels {
		value := ""
		if i := slices.IndexFunc(labels, func(l payload.Label) bool { return l.Name == name }); i >= 0 {
			value = labels[i].Value
		}
		if !Fits(patterns, value) {
			return false
		}
	}
	return true
}

// Series describes what a chart shows.
type Series struct {
	Topics                []string // the core topics that its readings may come from
	Zone, Device, Measure string   // Device is "" for the chart of a zone
	// Source and Labels are those of the latest reading, if they are known.
	Source string
	Labels []payload.Label
	Unit   string // if it is known
}

// Threshold is the value at which a rule fires.
type Threshold struct {
	Rule     string  `json:"rule"`
	Severity string  `json:"severity"`
	Function string  `json:"function"`
	Value    float64 `json:"value"`
	Below    bool    `json:"below,omitempty"` // the rule fires below Value, not above
	Unit     string  `json:"unit,omitempty"`  // if the rule has one: that of the series, or else the rule's
}

// Thresholds returns the thresholds of the rules that select a series and compare its values, in the order of the
// rules. Rates, counts and unscaled fields have other units than the series, and are omitted. So is a rule that needs a
// key, an MQTT topic, a label or a device's attributes that s does not give.
func Thresholds(rules []Rule, s Series) []Threshold {
	out := []Threshold{}
	for _, r := range rules {
		if !slices.Contains(s.Topics, r.Topic) || r.hasCondition() || r.Field != "" || r.Select != "" ||
			r.scope() != nil || slices.Contains([]string{"rate", "count", "silence"}, r.Function) {
			continue
		}
		limit := sample{value: *cmp.Or(r.Above, r.Below, new(0.0)), unit: r.Unit}
		if r.Unit != "" && !limit.convertTo(s.Unit) {
			continue
		}
		if c := (&rule{Rule: r, filters: r.filters()}); c.selectsSeries(s) {
			out = append(out, Threshold{
				Rule: r.Name, Severity: cmp.Or(r.Severity, "warning"), Function: cmp.Or(r.Function, "average"),
				Value: limit.value, Below: r.Below != nil, Unit: limit.unit,
			})
		}
	}
	return out
}

func (r *rule) selectsSeries(s Series) bool {
	source := s.Source
	if source == "" && s.Zone != "" {
		source = "city/" + s.Zone + "/" + s.Measure + "/" + s.Device
	}
	key := keyNames(source)
	// Without measures, a rule evaluates main values. Of those, a series shows only the ones that the topic names.
	isMain := s.Measure == "value" || hasLevel(source, s.Measure)
	return (len(r.Measures) > 0 || isMain) && Fits(r.Measures, s.Measure) && r.fitsZone(s.Zone) &&
		(Fits(r.Devices, s.Device) || Fits(r.Devices, key.Device)) && Fits(r.Keys, source) &&
		r.selectsSource(source) && r.hasLabels(s.Labels)
}
