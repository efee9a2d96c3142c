package stream

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// routedMax limits the names that each alert of a rule carries.
	// Limit: Recipients in a rule's `notify`, and in its `escalateTo`.
	routedMax = 20
	// escalationMax is well within the time for which the alerts topic keeps every change.
	// Limit: Longest `escalateAfter` of a rule.
	escalationMax = 7 * 24 * time.Hour
)

// Route has the recipients that a rule named when its alert fired. It is part of the alert, so that all bridges agree
// on it, and so that the resolution reaches the same recipients after the rule is edited or deleted.
type Route struct {
	Notify     []string `json:"notify,omitempty"`
	EscalateTo []string `json:"escalate_to,omitempty"`
	AfterMs    int64    `json:"escalate_after_ms,omitempty"`
}

func (r *Rule) route() *Route {
	if len(r.Notify)+len(r.EscalateTo) == 0 {
		return nil
	}
	return &Route{r.Notify, r.EscalateTo, r.EscalateAfter.Milliseconds()}
}

func (r *Rule) checkRoute() error {
	for _, name := range r.EscalateTo {
		if slices.Contains(r.Notify, name) {
			return r.wrong("escalateTo", `is also in "notify", so it gets each alert at once: remove one of them`, name)
		}
	}
	switch {
	case len(r.Notify) > routedMax:
		return r.wrong("notify", fmt.Sprintf("has more than %d recipients", routedMax))
	case len(r.EscalateTo) > routedMax:
		return r.wrong("escalateTo", fmt.Sprintf("has more than %d recipients", routedMax))
	case len(r.EscalateTo) == 0 && r.EscalateAfter != 0:
		return r.wrong("escalateAfter", `requires "escalateTo"`, r.EscalateAfter)
	case len(r.EscalateTo) > 0 && (r.EscalateAfter < time.Second || r.EscalateAfter > escalationMax):
		return r.wrong("escalateAfter", "must be from 1s to 7d", r.EscalateAfter)
	}
	return nil
}

// RouteOf returns the route with which the alert of a change fired.
func (b *Book) RouteOf(c *Change) *Route {
	b.mu.Lock()
	defer b.mu.Unlock()
	if a := cmp.Or(b.mu.alerts[c.Alert], b.mu.past[c.Alert]); a != nil {
		return a.Route
	}
	return c.Route
}

// AcknowledgedWithin reports whether an alert was acknowledged at most so long after it was announced.
func (b *Book) AcknowledgedWithin(alert string, limit time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := cmp.Or(b.mu.alerts[alert], b.mu.past[alert])
	if a == nil || a.Acknowledged == nil {
		return false
	}
	announced := a.told
	if a.State == Resolved {
		announced = a.begun
	}
	return a.Acknowledged.Time.Sub(announced) <= limit
}
