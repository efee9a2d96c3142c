package notify

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/bridge/stream"
)

const (
	// linesMax is how many alerts the text of a message lists. Nobody reads more in a notification.
	linesMax = 20
	// listedMax is how many alerts a JSON body lists. It keeps the body below the 1 MB that many services accept.
	listedMax = 1000
)

// message is one notification, with one or more changes.
type message struct {
	stream.Change // the only change, or what all have in common
	changes       []stream.Change
	reminder      bool     // all changes have been sent before
	escalated     bool     // all changes are escalations
	letter        *Letter  // replaces the changes
	recipients    []string // of a retry; nil: all
	target        *Target
	secret        string
}

func newMessage(t *Target, changes ...stream.Change) *message {
	changes = slices.Clone(changes)
	for i := range changes {
		changes[i].Route = nil // a recipient need not learn who the others are
	}
	m := &message{Change: changes[0], changes: changes, target: t}
	if len(changes) > 1 {
		m.combine()
	}
	return m
}

// combine describes several changes as one. The id depends only on theirs, so a retry has the same.
func (m *message) combine() {
	all, hash := &m.Change, sha256.New()
	var rules []string
	for i := range m.changes {
		c := &m.changes[i]
		hash.Write([]byte(c.ID + "\n"))
		for field, value := range map[*string]string{
			&all.Topic: c.Topic, &all.Zone: c.Zone, &all.Measure: c.Measure, &all.Device: c.Device, &all.Key: c.Key,
			&all.Name: c.Name, &all.Gateway: c.Gateway, &all.Unit: c.Unit, &all.Function: c.Function,
		} {
			if *field != value {
				*field = ""
			}
		}
		if c.State == stream.Firing {
			all.State = stream.Firing
		}
		if atLeast(c.Severity, all.Severity) {
			all.Severity = c.Severity
		}
		if c.Since.Before(all.Since) {
			all.Since = c.Since
		}
		if c.Time.After(all.Time) {
			all.Time = c.Time
		}
		if !slices.Contains(rules, c.Rule) {
			rules = append(rules, c.Rule)
		}
	}
	all.Alert, all.Rule = "group-"+hex.EncodeToString(hash.Sum(nil)[:8]), strings.Join(rules, ", ")
	all.ID, all.RecordKey, all.Reason, all.Outage, all.Summary = all.Alert+"-"+all.State, "", "", nil, nil
	all.Text = stream.Text{EN: m.lines("en"), FR: m.lines("fr")}
}

// lines lists the changes, the most severe first.
func (m *message) lines(language string) string {
	sorted := slices.Clone(m.changes)
	slices.SortStableFunc(sorted, func(a, b stream.Change) int {
		return cmp.Compare(slices.Index(stream.Severities, b.Severity), slices.Index(stream.Severities, a.Severity))
	})
	var lines []string
	for _, c := range sorted[:min(len(sorted), linesMax)] {
		lines = append(lines, "["+translate(c.State, language)+"] "+oneLine(textOf(&c, language)))
	}
	if more := len(sorted) - linesMax; more > 0 {
		lines = append(lines, fmt.Sprintf(translate("and %d more", language), more))
	}
	return strings.Join(lines, "\n")
}

func textOf(c *stream.Change, language string) string {
	if language == "fr" {
		return c.Text.FR
	}
	return c.Text.EN
}

// messageValues has the placeholders that only the templates of targets can use.
var messageValues = map[string]func(*message) string{
	"{count}":   func(m *message) string { return strconv.Itoa(len(m.changes)) },
	"{gateway}": func(m *message) string { return m.Gateway },
	"{level}":   func(m *message) string { return m.translate(m.Severity) },
	"{status}":  (*message).status,
	"{title}":   (*message).title,
	"{message}": (*message).summary,
}

func (m *message) status() string {
	if m.reminder {
		return m.translate("still firing")
	}
	if m.escalated {
		return m.translate("unacknowledged")
	}
	return m.translate(m.State)
}

// title describes the message in one line.
func (m *message) title() string {
	if len(m.changes) == 1 {
		return "[" + m.status() + "] " + m.heading() + m.translate(": ") + oneLine(textOf(&m.Change, m.target.Language))
	}
	counts := map[string]int{}
	for i := range m.changes {
		counts[m.changes[i].State]++
	}
	var parts []string
	for _, state := range []string{stream.Firing, stream.Resolved} {
		if n := counts[state]; n > 0 && (m.reminder || m.escalated) {
			parts = append(parts, m.status()+m.translate(": ")+strconv.Itoa(n))
		} else if n > 0 {
			parts = append(parts, m.translate(state)+m.translate(": ")+strconv.Itoa(n))
		}
	}
	title := "[" + strings.Join(parts, ", ") + "] " + m.heading()
	if m.Zone != "" {
		title += " (" + m.Zone + ")"
	}
	return title
}

// heading gives the severity and the rules.
func (m *message) heading() string { return "[" + m.translate(m.Severity) + "] " + m.Rule }

// summary is the title, followed by the changes if there are several.
func (m *message) summary() string {
	if len(m.changes) == 1 {
		return m.title()
	}
	return m.title() + "\n" + textOf(&m.Change, m.target.Language)
}

// json returns the default body. A target that combines alerts always gets a list, so that its shape does not vary.
func (m *message) json() []byte {
	body := struct {
		stream.Change
		Reminder  bool            `json:"reminder,omitempty"`
		Escalated bool            `json:"escalated,omitempty"`
		Count     int             `json:"count,omitempty"`
		Alerts    []stream.Change `json:"alerts,omitempty"`
	}{Change: m.Change, Reminder: m.reminder, Escalated: m.escalated}
	if m.target.combines() {
		body.Count, body.Alerts = len(m.changes), m.changes[:min(len(m.changes), listedMax)]
	}
	return mustJSON(body)
}

// mustJSON encodes strings, and changes that were decoded from JSON.
func mustJSON(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic("BUG: encode a notification: " + err.Error())
	}
	return text
}

var french = map[string]string{
	stream.Firing: "en cours", stream.Resolved: "résolue", "still firing": "toujours en cours",
	"info": "information", "warning": "avertissement", "critical": "critique",
	"unacknowledged": "non acquittée", "and %d more": "et %d de plus", ": ": " : ",
	mailBody:      "{text}\n\nrègle {rule}, {level}, depuis {since}\nalerte {alert}\n",
	mailBodyGroup: "{text}\n\nrègle {rule}, {level}, depuis {since}\n",
}

func translate(english, language string) string {
	if language == "fr" {
		return cmp.Or(french[english], english)
	}
	return english
}

func (m *message) translate(english string) string { return translate(english, m.target.Language) }

// ownChange returns a change that is not about an alert: a heartbeat or a test.
func ownChange(kind, bridge string, text stream.Text, now time.Time) stream.Change {
	return stream.Change{
		ID: fmt.Sprintf("%s-%d", kind, now.UnixNano()), Alert: kind, State: stream.Firing, Rule: "sluice." + kind,
		Severity: "info", Key: bridge, Function: stream.FunctionBuiltin, Since: now.UTC(), Time: now.UTC(), Text: text,
		OwnText: true,
	}
}

// truncate shortens text to at most limit characters.
func truncate(text string, limit int) string {
	if all := []rune(text); len(all) > limit {
		return string(all[:limit-1]) + "…"
	}
	return text
}
