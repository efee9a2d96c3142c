package bridge

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"sluice/bridge/dashboard"
	"sluice/bridge/stream"
)

const (
	// listedMax limits the alerts that the dashboard lists. It is more than an operator can review.
	listedMax = 200
	// resolvedListedFor keeps a resolved alert in the list, so that it does not vanish without explanation.
	resolvedListedFor = 5 * time.Minute
	// lagShown is the lag of the evaluation from which the dashboard warns of it.
	lagShown = 30 * time.Second
	// anonymous is recorded as the author of an acknowledgement or a silence if the dashboard has no name for the user.
	anonymous = "page"
)

// showAlerts connects the dashboard to the alerts.
func (b *Bridge) showAlerts() {
	a := b.alerts
	b.options.Alerts, b.options.Faults, b.options.Gateways = a, a.faults, a.gateways
	b.options.Thresholds = func(s dashboard.Subject) any {
		return stream.Thresholds(a.stream.Rules(), stream.Series{
			Topics: b.config.Dashboard.Topics, Zone: s.Zone, Device: s.Device, Measure: s.Measure, Source: s.Topic,
			Labels: s.Labels,
		})
	}
}

// faults returns why the list of alerts may be incomplete.
func (a *alerts) faults() []dashboard.Fault {
	status, trouble := a.stream.Status(), a.stream.Trouble()
	if trouble.Denied || trouble.Cause != "" && time.Since(trouble.Since) >= dashboard.FaultDelay {
		return []dashboard.Fault{{Kind: dashboard.FaultEvaluation, Since: trouble.Since.UnixMilli(), Detail: trouble.Cause}}
	}
	if status.Starting {
		return []dashboard.Fault{{Kind: dashboard.FaultEvaluationStarting}}
	}
	for _, t := range status.Topics {
		if t.LagSeconds >= lagShown.Seconds() {
			return []dashboard.Fault{{Kind: dashboard.FaultEvaluationLag, Detail: t.Topic}}
		}
	}
	return nil
}

func (a *alerts) gateways() (out []dashboard.Gateway, problem string) {
	list, problem := a.watcher.Gateways()
	for _, g := range list {
		one := dashboard.Gateway{Name: g.Name, State: g.State, LastSeen: max(0, g.LastSeen.UnixMilli())}
		if r := g.Report; r != nil {
			one.Reported, one.Version, one.Backlog = max(0, g.Reported.UnixMilli()), r.Version, &r.Backlog
			if one.Problems = slices.Clone(r.Alarms); r.LinkError != "" {
				one.Problems = append(one.Problems, r.LinkError)
			}
		}
		out = append(out, one)
	}
	return out, problem
}

// alertList is what the dashboard shows of the alerts. Its counts include the alerts that are not listed.
type alertList struct {
	// Alerts is null if no bridge evaluates rules, because the dashboard would present an empty list as "No alerts".
	Alerts   []listedAlert   `json:"alerts"`
	Silences []stream.Change `json:"silences"`
	Rules    int             `json:"rules"`
	Firing   int             `json:"firing"`
	Folded   int             `json:"folded"` // firing, but covered by the alert of a gateway
	Active   int             `json:"active"` // firing and not folded, or unseen
	Open     int             `json:"open"`   // active, and neither acknowledged nor silenced
	Unlisted int             `json:"unlisted"`

	// These cover the firing alerts that are not silenced. Devices has the worst severity by zone and device.
	Zones   map[string]zoneAlerts        `json:"zones"`
	Devices map[string]map[string]string `json:"devices"`
}

type zoneAlerts struct {
	Count    int    `json:"n"`
	Severity string `json:"severity"` // the worst
}

type listedAlert struct {
	stream.Alert
	Order int  `json:"order"`           // by severity and time, whether acknowledged or not
	Local bool `json:"local,omitempty"` // it is not in the topic, and cannot be silenced
	// Unseen marks a delayed alert that had ended when it was found. It is listed until it is acknowledged.
	Unseen    bool `json:"unseen,omitempty"`
	Withdrawn bool `json:"void,omitempty"`
}

// rank puts first the alerts that need attention.
func (a *listedAlert) rank() int {
	switch {
	case a.State == stream.Resolved && !a.Unseen:
		return 3
	case a.Silenced:
		return 2
	case a.Acknowledged != nil:
		return 1
	}
	return 0
}

// List returns the firing, unseen and recently resolved alerts, and the silences.
func (a *alerts) List() []byte {
	book, now := a.stream.Book(), time.Now()
	list := listAlerts(a.watcher.Local(), book.Alerts(now), a.watcher.Suppressed, now)
	list.Silences, list.Rules = book.Silences(now), len(a.stream.Rules())
	if list.Rules == 0 && book.Read() == 0 && len(list.Alerts) == 0 {
		list.Alerts = nil
	}
	text, err := json.Marshal(list)
	if err != nil {
		panic("BUG: encode alerts: " + err.Error())
	}
	return text
}

func listAlerts(local, stored []stream.Alert, folded func(*stream.Change) bool, now time.Time) *alertList {
	l := &alertList{Alerts: []listedAlert{}, Zones: map[string]zoneAlerts{}, Devices: map[string]map[string]string{}}
	for i, alert := range slices.Concat(local, stored) {
		a := listedAlert{Alert: alert, Local: i < len(local), Unseen: alert.IsUnseen(now), Withdrawn: alert.Void()}
		firing := a.State == stream.Firing
		if firing {
			l.Firing++
		}
		switch {
		case firing && folded(&a.Change):
			l.Folded++
			continue
		case firing || a.Unseen:
			l.count(&a)
		case a.Reason == stream.ReasonMerged || !isRecent(&alert, now):
			continue
		}
		a.Order = len(l.Alerts)
		l.Alerts = append(l.Alerts, a)
	}
	slices.SortStableFunc(l.Alerts, func(x, y listedAlert) int { return cmp.Compare(x.rank(), y.rank()) })
	l.Alerts, l.Unlisted = l.Alerts[:min(len(l.Alerts), listedMax)], max(0, l.Active-listedMax)
	return l
}

func isRecent(a *stream.Alert, now time.Time) bool {
	return now.Sub(a.Time) < resolvedListedFor || a.Acknowledged != nil && now.Sub(a.Acknowledged.Time) < resolvedListedFor
}

func (l *alertList) count(a *listedAlert) {
	if l.Active++; a.rank() == 0 {
		l.Open++
	}
	if a.Silenced || a.Unseen {
		return
	}
	worse := func(severity string) string {
		if slices.Index(stream.Severities, a.Severity) > slices.Index(stream.Severities, severity) {
			return a.Severity
		}
		return severity
	}
	if z := l.Zones[a.Zone]; a.Zone != "" {
		l.Zones[a.Zone] = zoneAlerts{z.Count + 1, worse(z.Severity)}
	}
	if a.Device != "" {
		if l.Devices[a.Zone] == nil {
			l.Devices[a.Zone] = map[string]string{}
		}
		l.Devices[a.Zone][a.Device] = worse(l.Devices[a.Zone][a.Device])
	}
}

// Changed returns a channel that is closed at the next change.
func (a *alerts) Changed() <-chan struct{} { return a.stream.Book().Changed() }

// During returns the alerts of a chart's series and of its whole zone that overlap a period, newest first.
func (a *alerts) During(zone, measure, device string, from, to time.Time) any {
	out, now := []stream.Alert{}, time.Now()
	for _, alert := range a.stream.Book().Alerts(now) {
		end := now
		if alert.State == stream.Resolved {
			end = alert.Time
		}
		if onChart(&alert.Change, zone, measure, device) && !alert.Void() && alert.Since.Before(to) && end.After(from) {
			out = append(out, alert)
		}
	}
	slices.SortStableFunc(out, func(x, y stream.Alert) int { return y.Since.Compare(x.Since) })
	return out[:min(len(out), listedMax)]
}

// onChart reports whether an alert is about a series, or about its whole zone if device is "". The measure ""
// stands for all.
func onChart(c *stream.Change, zone, measure, device string) bool {
	if c.Zone != zone || c.Measure != "" && measure != "" && c.Measure != measure {
		return false
	}
	if c.Device == "" {
		return zone != "" // devices without a zone have no alerts in common
	}
	// The device of a silence alert may be the topic that carries one measure.
	level, below := strings.CutPrefix(c.Device, device+"/")
	return device == "" || c.Device == device ||
		below && (level == measure || measure == "" && c.Function == "silence" && !strings.Contains(level, "/"))
}

// Acknowledge acknowledges an alert.
func (a *alerts) Acknowledge(ctx context.Context, id, by, note string) error {
	if a.watcher.Acknowledge(id, cmp.Or(by, anonymous), note) {
		return nil
	}
	alert, err := a.stream.Book().FindAlert(id, time.Now())
	if err != nil {
		return dashboard.ErrNoAlert
	}
	return a.stream.Publish(ctx, stream.Acknowledge(alert.Alert, cmp.Or(by, anonymous), note, time.Now()))
}

// AcknowledgeAll acknowledges alerts in one write. It leaves earlier acknowledgements as they are.
func (a *alerts) AcknowledgeAll(ctx context.Context, ids []string, by, note string) error {
	now, missing := time.Now(), map[string]bool{}
	for _, id := range ids {
		if !a.watcher.Acknowledge(id, cmp.Or(by, anonymous), note) {
			missing[id] = true
		}
	}
	var changes []stream.Change
	for _, alert := range a.stream.Book().Alerts(now) {
		if missing[alert.Alert] && alert.Acknowledged == nil {
			changes = append(changes, stream.Acknowledge(alert.Alert, cmp.Or(by, anonymous), note, now))
		}
		delete(missing, alert.Alert)
	}
	if err := a.stream.Publish(ctx, changes...); err != nil || len(missing) == 0 {
		return err
	}
	return dashboard.ErrNoAlert
}

// Silence suppresses the notifications of an alert's rule and group.
func (a *alerts) Silence(ctx context.Context, id, by, note string, duration time.Duration) error {
	now := time.Now()
	alert, err := a.stream.Book().FindAlert(id, now)
	if err != nil {
		return dashboard.ErrNoAlert
	}
	matcher := matcherFor(&alert.Change)
	matcher.By, matcher.Note = cmp.Or(by, anonymous), note
	return a.stream.Publish(ctx, stream.Silence(matcher, now, now.Add(duration)))
}

// Unsilence ends a silence.
func (a *alerts) Unsilence(ctx context.Context, id, by string) error {
	now := time.Now()
	silence, ok := a.stream.Book().FindSilence(id, now)
	if !ok {
		return dashboard.ErrNoAlert
	}
	return a.stream.Publish(ctx, stream.Unsilence(silence, cmp.Or(by, anonymous), now))
}

// matcherFor returns patterns that match exactly the rule and the group of an alert.
func matcherFor(c *stream.Change) stream.Change {
	quote := strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace
	return stream.Change{
		Rule: quote(c.Rule), Zone: quote(c.Zone), Measure: quote(c.Measure), Device: quote(c.Device), Key: quote(c.Key),
	}
}
