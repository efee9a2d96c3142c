package stream

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// What a change says of an alert. Firing and Resolved come from readings, the others from people.
const (
	Firing       = "firing"
	Resolved     = "resolved"
	Acknowledged = "acknowledged"
	Silenced     = "silenced"
	Unsilenced   = "unsilenced"
)

// Reasons why an alert is over although no reading says so.
const (
	ReasonForgotten = "nothing was heard for too long"
	ReasonRemoved   = "its rule is gone"
	ReasonRenamed   = "its readings now have other names"

	reasonRetired    = "its device is retired"
	reasonUnselected = "its rule no longer selects the device"
	reasonMoved      = "its device has moved to another zone"
	reasonLost       = "its saved state was lost"
)

// Change is the value of a record in the topic of alerts, in JSON. A change that is written again has the same ID.
type Change struct {
	ID       string    `json:"id"`
	Alert    string    `json:"alert,omitempty"` // the same from firing to resolved
	State    string    `json:"state"`
	Rule     string    `json:"rule,omitempty"` // of a silence: a pattern, as are Zone, Measure, Device and Key
	Topic    string    `json:"topic,omitempty"`
	Severity string    `json:"severity,omitempty"`
	Zone     string    `json:"zone,omitempty"`
	Measure  string    `json:"measure,omitempty"`
	Device   string    `json:"device,omitempty"`
	Key      string    `json:"key,omitempty"`
	Function string    `json:"function,omitempty"`
	Value    float64   `json:"value"`
	Unit     string    `json:"unit,omitempty"`
	Limit    float64   `json:"limit"`
	Since    time.Time `json:"since,omitzero"` // when the value went beyond the limit
	Time     time.Time `json:"time"`           // of the change, by the readings' time
	Reason   string    `json:"reason,omitempty"`
	Text     Text      `json:"text,omitzero"`
	OwnText  bool      `json:"own_text,omitempty"` // the rule says it, and not a sentence about the value
	Falling  bool      `json:"falling,omitempty"`  // the value went below the limit, and not above it
	By       string    `json:"by,omitempty"`       // who acknowledged or silenced
	Note     string    `json:"note,omitempty"`
	Until    time.Time `json:"until,omitzero"` // of a silence

	// Name is the device's display name, from the device list.
	Name string `json:"name,omitempty"`
	// RecordKey is the key of the device's records, if it is neither a city key nor Device. Silences match it as a
	// device name.
	RecordKey string `json:"record_key,omitempty"`
	// Gateway received the device's newest record. It is empty for the alerts of zones and topics.
	Gateway string `json:"gateway,omitempty"`
	// Interval is the heartbeat or window of the device's route, in milliseconds, by which a silence rule waited longer.
	Interval int64 `json:"interval_ms,omitempty"`
	// Reading is the text that a state rule compared.
	Reading string `json:"reading,omitempty"`

	// Delayed marks all changes of an alert that was found in a backlog. Since and Time are the real times.
	Delayed bool `json:"delayed,omitempty"`
	// Corrected marks a change that revises the times or the reason of the alert's previous change.
	Corrected bool `json:"corrected,omitempty"`
	// Revision counts how often the alert was corrected or announced again.
	Revision int `json:"revision,omitempty"`
	// Summarized marks a change that is notified as part of a summary.
	Summarized bool `json:"summarized,omitempty"`
	// Summary is set if the alert stands for many delayed alerts.
	Summary *Summary `json:"summary,omitempty"`

	// Outage is set on the alert of an offline gateway.
	Outage *Outage `json:"outage,omitempty"`

	// DeviceID is the id of Device in the device registry.
	DeviceID string `json:"device_id,omitempty"`
	// Stored marks the alerts of a stored rule, and the built-in alerts about such rules.
	Stored bool `json:"stored,omitempty"`
	// Scope has the selectors to which the author of a rule or a silence was limited. It is a pointer, so that changes
	// stay comparable.
	Scope *[]string `json:"scope,omitempty"`
	// Route is nil unless the alert's rule names recipients.
	Route *Route `json:"route,omitempty"`

	// Select limits a silence to the alerts of some devices; see Selects.
	Select string `json:"select,omitempty"`
	// Weekly limits a silence to windows in TimeZone, such as "mon-fri 22:00-06:00; sat,sun".
	Weekly   string `json:"weekly,omitempty"`
	TimeZone string `json:"timezone,omitempty"`
}

// placeholders stand in texts and templates for what a change says.
var placeholders = []string{"{id}", "{alert}", "{state}", "{rule}", "{topic}", "{severity}", "{zone}", "{measure}",
	"{device}", "{key}", "{value}", "{unit}", "{limit}", "{since}", "{time}", "{text}", "{secret}", "{name}"}

var placeholder = regexp.MustCompile(`\{[a-z]+\}`)

// UnknownPlaceholder finds a {word} in a template that stands for nothing.
func UnknownPlaceholder(template string) (name string, found bool) {
	for _, p := range placeholder.FindAllString(template, -1) {
		if !slices.Contains(placeholders, p) {
			return p, true
		}
	}
	return "", false
}

// Fill puts what the change says into a template. Each value goes through escape first, so that text from devices stays text.
func (c *Change) Fill(template, language, secret string, escape func(string) string) string {
	text := c.Text.EN
	if language == "fr" {
		text = c.Text.FR
	}
	value, limit := c.numbers(language)
	values := []string{c.ID, c.Alert, c.State, c.Rule, c.Topic, c.Severity, c.Zone, c.Measure, c.Device, c.Key,
		cmp.Or(c.Reading, value), units(c.Unit), limit,
		c.Since.Format(time.RFC3339), c.Time.Format(time.RFC3339), text, secret, cmp.Or(c.Name, c.Device)}
	return placeholder.ReplaceAllStringFunc(template, func(p string) string {
		if i := slices.Index(placeholders, p); i >= 0 {
			return escape(values[i])
		}
		return p
	})
}

// numbers writes the value and the limit. If rounding would make a firing alert's two look equal, the limit is exact
// and the value has as many decimals as it takes to show on which side it is.
func (c *Change) numbers(language string) (value, limit string) {
	value, limit = number(c.Value, "en"), number(c.Limit, "en")
	if side := cmp.Compare(c.Value, c.Limit); value == limit && side != 0 && c.State == Firing {
		_, decimals, _ := strings.Cut(value, ".")
		limit = strconv.FormatFloat(c.Limit, 'f', -1, 64)
		for n := max(2, len(decimals)) + 1; ; n++ { // ends at the latest when the text is exact
			value = strconv.FormatFloat(c.Value, 'f', n, 64)
			if shown, _ := strconv.ParseFloat(value, 64); cmp.Compare(shown, c.Limit) == side {
				break
			}
		}
	}
	if language == "fr" {
		return strings.Replace(value, ".", ",", 1), strings.Replace(limit, ".", ",", 1)
	}
	return value, limit
}

// number writes a value as people read it: with two decimals at most, and a small one with two digits.
func number(v float64, language string) string {
	scale := 100.0
	if size := math.Abs(v); size < 0.1 && size > 1e-9 {
		scale = math.Pow10(1 - int(math.Floor(math.Log10(size))))
	}
	text := strconv.FormatFloat(math.Round(v*scale)/scale, 'f', -1, 64)
	if language == "fr" {
		return strings.Replace(text, ".", ",", 1)
	}
	return text
}

// units writes a unit as people read it: devices send those of SenML (RFC 8428 section 12.1).
func units(unit string) string {
	switch unit {
	case "Cel":
		return "°C"
	case "ug/m3":
		return "µg/m³"
	case "/":
		return ""
	}
	return unit
}

// words are the sentences about an alert, by its function.
var words = map[string]map[string]string{
	"en": {"average": "average", "minimum": "minimum", "maximum": "maximum", "rate": "change per minute", "count": "readings", "above": "above", "below": "below", "back": "no longer", "in": " in ",
		"silence": "no reading for ", "heard": "readings have resumed", "colon": ": ", "device": "device ",
		"last": "value"},
	"fr": {"average": "moyenne", "minimum": "minimum", "maximum": "maximum", "rate": "variation par minute", "count": "mesures", "above": "au-dessus de", "below": "en dessous de", "back": "n’est plus", "in": ", ",
		"silence": "aucune mesure depuis ", "heard": "les mesures reviennent", "colon": " : ", "device": "capteur ",
		"last": "valeur"},
}

// say makes the text of a change: the rule's own, or a sentence about the value.
func (r *rule) say(c *Change) Text {
	same := func(s string) string { return s }
	out := Text{EN: c.Fill(r.Text.EN, "en", "", same), FR: c.Fill(r.Text.FR, "fr", "", same)}
	if out.EN == "" {
		out.EN = r.sentence(c, "en")
	}
	if out.FR == "" {
		out.FR = r.sentence(c, "fr")
	}
	return out
}

func (r *rule) sentence(c *Change, language string) string {
	w := words[language]
	text := c.where(w) + w["colon"]
	switch {
	case r.Function == "silence" && c.State == Firing:
		return text + w["silence"] + span(c.Timeout(r.Window))
	case r.Function == "silence":
		return text + w["heard"]
	case r.isState():
		return text + r.stateSentence(c.Reading, c.State == Resolved, language)
	}
	if r.hasCondition() {
		text += r.countedPhrase(language)
	} else {
		text += w[r.Function] + " "
	}
	value, limit := c.numbers(language)
	text += strings.TrimSpace(value+" "+units(c.Unit)) + ", "
	if c.State == Resolved {
		text += w["back"] + " "
	}
	side := "above"
	if r.falling {
		side = "below"
	}
	return text + w[side] + " " + limit
}

// where names what the alert is about.
func (c *Change) where(w map[string]string) string {
	measure := c.Measure
	if measure == "value" && c.Zone == "" || hasLevel(c.Key, measure) {
		measure = "" // it adds nothing
	}
	place := joinNames(w["in"], measure, c.Zone)
	subject := cmp.Or(c.Key, c.Device)
	switch {
	case subject == "" && c.Zone == "":
		return joinNames(w["in"], measure, c.Topic)
	case subject == "":
		return place
	case c.Key == "" && strings.Trim(subject, "0123456789") == "":
		subject = w["device"] + subject // a number alone says nothing
	}
	if c.Name != "" {
		subject, place = c.Name, joinNames(", ", subject, place)
	}
	if place == "" {
		return subject
	}
	return subject + " (" + place + ")"
}

// joinNames joins two names, either of which may be empty.
func joinNames(separator, a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + separator + b
}

// span writes a duration without the units that are nothing: 30m.
func span(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = text[:len(text)-2]
	}
	if strings.HasSuffix(text, "h0m") {
		text = text[:len(text)-2]
	}
	return text
}

// Acknowledge says that somebody knows of an alert.
func Acknowledge(alert, by, note string, now time.Time) Change {
	return Change{ID: alert + "-" + Acknowledged, Alert: alert, State: Acknowledged, By: by, Note: note, Time: now.UTC()}
}

// Silence returns the record that suppresses the notifications of the alerts that c describes. It starts at c.Since if
// that is in the future. A weekly silence has no end if until is zero.
func Silence(c Change, now, until time.Time) Change {
	c.State, c.Time, c.Until, c.Alert = Silenced, now.UTC(), until.UTC(), newID()
	if c.Since = c.Since.UTC(); !c.Since.After(now) {
		c.Since = time.Time{}
	}
	if !c.Since.IsZero() || c.Select != "" || c.Scope != nil || c.Weekly != "" {
		c.State = scheduled
	}
	if c.Weekly != "" && until.IsZero() {
		c.Until = noEnd
	}
	c.ID = c.Alert + "-" + c.State
	return c
}

// Unsilence ends a silence.
func Unsilence(c Change, by string, now time.Time) Change {
	state := Unsilenced
	if c.State == scheduled {
		state = unscheduled
	}
	c.ID, c.State, c.By, c.Since, c.Time, c.Until = c.Alert+"-"+state, state, by, c.begun(), now.UTC(), now.UTC()
	return c
}

func newID() string {
	id := make([]byte, 5)
	_, _ = rand.Read(id) // it never fails
	return hex.EncodeToString(id)
}
