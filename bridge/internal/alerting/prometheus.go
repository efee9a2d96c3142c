package alerting

import "encoding/json"

// prometheusRules is the field `data` of Prometheus's list of rules, which Grafana requests from every data source.
type prometheusRules struct {
	Groups []prometheusGroup `json:"groups"`
}

type prometheusGroup struct {
	Name  string           `json:"name"`
	File  string           `json:"file"`
	Rules []prometheusRule `json:"rules"`
}

type prometheusRule struct {
	Type      string            `json:"type"`
	Name      string            `json:"name"`
	Query     string            `json:"query"` // empty, because a rule is not written in PromQL
	Labels    map[string]string `json:"labels"`
	State     string            `json:"state"`
	Health    string            `json:"health"`
	LastError string            `json:"lastError,omitempty"`
	Alerts    []struct{}        `json:"alerts"` // empty: /api/v1/alerts has them
}

// withPrometheus adds the rules that are not paused in Prometheus's format.
func (l ruleList) withPrometheus() ruleList {
	group := prometheusGroup{Name: "rules", File: "sluice", Rules: []prometheusRule{}}
	for _, r := range l.Rules {
		if r.Paused {
			continue
		}
		rule := prometheusRule{
			Type: "alerting", Name: r.Name, Labels: map[string]string{}, State: "inactive", Health: "ok",
			LastError: r.Error, Alerts: []struct{}{},
		}
		var settings struct{ Severity string }
		if json.Unmarshal(r.Definition, &settings) == nil && settings.Severity != "" {
			rule.Labels["severity"] = settings.Severity
		}
		if r.Firing > 0 {
			rule.State = "firing"
		}
		if r.Error != "" || r.Clash {
			rule.Health = "err"
		}
		group.Rules = append(group.Rules, rule)
	}
	l.Status, l.Data = "success", prometheusRules{[]prometheusGroup{group}}
	return l
}
