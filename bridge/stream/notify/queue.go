package notify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/stream"
)

// Alertmanager's defaults.
const (
	defaultGroupWait     = 30 * time.Second
	defaultGroupInterval = 5 * time.Minute
)

// groupFields has the values of groupBy.
var groupFields = map[string]func(*stream.Change) string{
	"rule":     func(c *stream.Change) string { return c.Rule },
	"severity": func(c *stream.Change) string { return c.Severity },
	"topic":    func(c *stream.Change) string { return c.Topic },
	"zone":     func(c *stream.Change) string { return c.Zone },
	"measure":  func(c *stream.Change) string { return c.Measure },
	"device":   func(c *stream.Change) string { return c.Device },
	"gateway":  func(c *stream.Change) string { return c.Gateway },
}

// entry is a change that waits to be sent.
type entry struct {
	stream.Change
	record   *kgo.Record // nil for reminders and local alerts
	reminder bool
	leftover bool // it was written before the session began
	silenced bool // it was held because of a silence
	group    string
	ready    time.Time // when its groupWait ends
	// escalates is when it is due, if the target gets it as an escalation.
	escalates time.Time
}

// queue decides when a target's changes are sent, and which together. It is a pure state machine.
type queue struct {
	target         *Target
	wait, interval time.Duration
	waiting        []entry
	groupSent      map[string]time.Time // within the last interval
	alertSent      map[string]time.Time // of the firing alerts, if the target has reminders
	// refilled is when the rate limit's token bucket is full again.
	refilled time.Time
}

func newQueue(t *Target) *queue {
	q := &queue{target: t, groupSent: map[string]time.Time{}, alertSent: map[string]time.Time{}}
	if t.groups() {
		q.wait, q.interval = cmp.Or(t.GroupWait, defaultGroupWait), cmp.Or(t.GroupInterval, defaultGroupInterval)
	}
	return q
}

func (q *queue) groupOf(c *stream.Change) string {
	if !q.target.groups() && !q.target.Alertmanager.configured() {
		return c.ID
	}
	var key strings.Builder
	for _, name := range q.target.GroupBy {
		fmt.Fprintf(&key, "%q", groupFields[name](c))
	}
	return key.String()
}

func (q *queue) add(e entry, now time.Time) {
	e.group, e.ready = q.groupOf(&e.Change), now
	if !e.reminder {
		e.ready = now.Add(q.wait)
	}
	q.waiting = append(q.waiting, e)
}

// due removes and returns the entries to send now, one slice for each message. If the rate limit allows fewer messages
// than there are groups, the last message has all the remaining ones: nothing is dropped. What a rate-limited target
// has left over from an earlier session is one message, so that old changes do not use up the allowance.
func (q *queue) due(now time.Time) (messages [][]entry) {
	allowed := q.allowance(now)
	if allowed == 0 {
		return nil
	}
	maps.DeleteFunc(q.groupSent, func(_ string, sent time.Time) bool { return now.Sub(sent) >= q.interval })
	index := map[string]int{}
	for _, e := range q.waiting {
		_, known := index[e.group]
		if _, recent := q.groupSent[e.group]; !known && !recent && !e.ready.After(now) {
			index[e.group] = len(index)
			if e.leftover && q.target.MaxPerHour > 0 {
				allowed = 1
			}
		}
	}
	messages = make([][]entry, min(len(index), allowed))
	q.waiting = slices.DeleteFunc(q.waiting, func(e entry) bool {
		i, due := index[e.group]
		if due {
			i = min(i, allowed-1)
			messages[i], q.groupSent[e.group] = append(messages[i], e), now
			if q.reminderInterval() > 0 {
				q.alertSent[e.Alert] = now
			}
		}
		return due
	})
	q.charge(len(messages), now)
	return messages
}

// charge counts messages against the rate limit. A negative number refunds them.
func (q *queue) charge(messages int, now time.Time) {
	if n := q.target.MaxPerHour; n > 0 {
		q.refilled = later(q.refilled, now).Add(time.Duration(messages) * time.Hour / time.Duration(n))
	}
}

// allowance returns how many messages the rate limit allows now.
func (q *queue) allowance(now time.Time) int {
	if q.target.MaxPerHour == 0 {
		return len(q.waiting)
	}
	return max(0, int((1-max(0, q.refilled.Sub(now)).Hours())*float64(q.target.MaxPerHour)+1e-9))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (q *queue) reminderInterval() time.Duration {
	if q.target.Alertmanager.configured() {
		return alertmanagerRefresh
	}
	return q.target.RepeatInterval
}

// remind queues reminders of firing alerts. When one is due, so are the others of its group.
func (q *queue) remind(firing []stream.Change, now time.Time) {
	interval, queued := q.reminderInterval(), map[string]bool{}
	for i := range q.waiting {
		queued[q.waiting[i].Alert] = true
	}
	sent, due := make(map[string]time.Time, len(firing)), map[string]bool{}
	for i := range firing {
		c := &firing[i]
		last, known := q.alertSent[c.Alert]
		if !known {
			// After a restart, continue the schedule that began when the alert fired.
			last = now.Add(-max(0, now.Sub(c.Time)) % interval)
		}
		if sent[c.Alert] = last; !queued[c.Alert] && now.Sub(last) >= interval {
			due[q.groupOf(c)] = true
		}
	}
	q.alertSent = sent
	q.waiting = slices.DeleteFunc(q.waiting, func(e entry) bool {
		_, firing := sent[e.Alert]
		return e.reminder && !firing // acknowledged, silenced or resolved while the reminder waited
	})
	for _, c := range firing {
		if due[q.groupOf(&c)] && !queued[c.Alert] {
			c.ID = fmt.Sprintf("%s-reminder-%d", c.Alert, now.Unix())
			q.add(entry{Change: c, reminder: true}, now)
		}
	}
}
