package ingest

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Rule maps messages to the core. The first rule whose filter matches decides. Templates may name ${topic}, ${client}, ${qos},
// ${user}, ${gateway}, and ${1}, ${2}... for the levels of the MQTT topic, counted from 1.
type Rule struct {
	// MQTT topic filter. The first matching route applies.
	Filter string `yaml:"filter"`
	// Destination topic in the core. It may contain
	// [placeholders](../devices/gateway-routes.md#route-messages-to-topics), such as `${client}`, or `${1}` for the
	// first level of the MQTT topic.
	Topic string `yaml:"topic"`
	// Record key, with the same placeholders as `routing[].topic`. `-` means no key. The default is the MQTT topic;
	// with `decode`, it is the device name.
	Key string `yaml:"key"`
	// Additional record headers by name, with the same placeholders as `routing[].topic`.
	Headers map[string]string `yaml:"headers"`
	// Omit the standard [record headers](../devices/gateway-routes.md#record-headers), except the `ingest.` headers.
	// Decoded readings still have `gateway.time`.
	NoHeaders bool `yaml:"noHeaders"`
	// Source of the record timestamp: `gateway` (the arrival time; the default), `senml`, or `json:FIELD`.
	Timestamp string `yaml:"timestamp"`
	// Time zone that this route assumes for payload timestamps without a UTC offset. If empty, the top-level `timezone`
	// setting applies.
	Timezone string `yaml:"timezone"`
	// Payload format: `auto` (the default), `json`, `cbor`, `senml-json`, `senml-cbor` or `raw`.
	Format string `yaml:"format"`
	// [Priority lane](../devices/gateway-buffer.md#prioritise-urgent-messages) of the route's messages: a name from
	// `uplink.lanes`. If empty, the lane `default`.
	Lane string `yaml:"lane"`
	// `json` converts the payload to JSON. `senml` resolves a SenML pack into one JSON record per measurement. If
	// empty, the payload is stored unchanged.
	Normalise string `yaml:"normalise"`

	// Store one record per reading instead of the message.
	Decode bool `yaml:"decode"`
	// With `decode`, always store the original message as well as its readings. By default, the original is dropped if
	// it was decoded completely.
	KeepOriginal bool `yaml:"keepOriginal"`

	// Omit [readings or whole messages](../devices/narrow-links.md#whole-messages-or-single-readings) whose values are
	// close to the last stored ones. See [Dead band](../devices/narrow-links.md#dead-band).
	DeadBand *DeadBand `yaml:"deadBand"`
	// Length of the aggregation window, in whole seconds up to 24h. For each window, the gateway stores one
	// [aggregate](../devices/narrow-links.md#window-aggregates) per device and numeric measure. A window implies
	// `decode`. 0 disables aggregation.
	Window time.Duration `yaml:"window"`
	// How long an aggregation window (`routing[].window`) stays open after its end, from 1s to 24h. 0 means 5s.
	WindowGrace time.Duration `yaml:"windowGrace"`

	// Also [publish the messages to other MQTT brokers](../devices/mqtt-target.md), as they were received.
	Publish []Publish `yaml:"publish"`
}

// Limits of rules, so that a mistake in a file is found when it is read.
const (
	// Limit: Routes.
	rulesMax = 10_000 // each message walks the list until one matches
	// DefaultLane is the uplink's lane for rules that name none.
	DefaultLane = "default"
	// topicNameMax is Kafka's bound of a topic's name.
	topicNameMax = 249
)

var topicName = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)

// ValidTopic says whether Kafka takes name as a topic's name.
func ValidTopic(name string) error {
	switch {
	case name == "":
		return errors.New("a topic's name must not be empty")
	case name == "." || name == "..":
		return fmt.Errorf("topic %q: . and .. are not valid topic names", name)
	case len(name) > topicNameMax:
		return fmt.Errorf("topic %q: longer than %d characters", name, topicNameMax)
	case !topicName.MatchString(name):
		return fmt.Errorf("topic %q: only letters, digits, '.', '_' and '-' are allowed", name)
	}
	return nil
}

// ValidFilter says whether filter is an MQTT topic filter.
func ValidFilter(filter string) error {
	if filter == "" || len(filter) > 65535 || !utf8.ValidString(filter) || strings.ContainsRune(filter, 0) {
		return fmt.Errorf("filter %q: not a topic filter: must be 1 to 65535 bytes of UTF-8 without null characters",
			filter)
	}
	levels := strings.Split(filter, "/")
	for i, level := range levels {
		if strings.Contains(level, "#") && (level != "#" || i != len(levels)-1) {
			return fmt.Errorf("filter %q: # must be the whole last level of the filter, as in plant/#", filter)
		}
		if strings.Contains(level, "+") && level != "+" {
			return fmt.Errorf("filter %q: + must be a whole level of the filter, as in plant/+/temperature", filter)
		}
	}
	return nil
}

// ValidTimezone says whether name is a zone of the IANA's database. "" is UTC.
func ValidTimezone(name string) error {
	if _, err := time.LoadLocation(name); err != nil || name == "Local" { // another box would read the same payload differently
		return fmt.Errorf("%q: must be a time zone such as Europe/Paris or UTC", name)
	}
	return nil
}

// InTimezone returns the rules with zone where they name none.
func InTimezone(rules []Rule, zone string) []Rule {
	rules = slices.Clone(rules)
	for i := range rules {
		if rules[i].Timezone == "" {
			rules[i].Timezone = zone
		}
	}
	return rules
}

// Validate names the field and value that are wrong.
func (r Rule) Validate() error {
	if err := ValidFilter(r.Filter); err != nil {
		return fmt.Errorf("filter: %w", err)
	}
	for name, text := range map[string]string{"topic": r.Topic, "key": r.Key} {
		if _, err := parseTemplate(text); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if !strings.Contains(r.Topic, "${") {
		if err := ValidTopic(r.Topic); err != nil {
			return fmt.Errorf("topic: %w", err)
		}
	}
	for name, text := range r.Headers {
		if name == "" || strings.HasPrefix(name, "sluice.") {
			return fmt.Errorf("headers: %q: a header name must not be empty or begin with \"sluice.\"", name)
		}
		if _, err := parseTemplate(text); err != nil {
			return fmt.Errorf("headers: %s: %w", name, err)
		}
	}
	for i, p := range r.Publish {
		if err := p.validate(); err != nil {
			return fmt.Errorf("publish[%d].%w", i, err)
		}
	}
	return r.validateWords()
}

func (r Rule) validateWords() error {
	if t := r.Timestamp; t != "" && t != "gateway" && t != "senml" && (!strings.HasPrefix(t, "json:") || len(t) == len("json:")) {
		return fmt.Errorf("timestamp: %q: must be gateway, senml or json:<field>", t)
	}
	if err := ValidTimezone(r.Timezone); err != nil {
		return fmt.Errorf("timezone: %w", err)
	}
	switch r.Format {
	case "", formatAuto, formatJSON, formatCBOR, formatSenMLJSON, formatSenMLCBOR, formatRaw:
	default:
		return fmt.Errorf("format: %q: must be auto, json, cbor, senml-json, senml-cbor or raw", r.Format)
	}
	switch r.Normalise {
	case "", normaliseJSON, normaliseSenML:
	default:
		return fmt.Errorf("normalise: %q: must be json or senml", r.Normalise)
	}
	return r.validateDecode()
}

func (r Rule) validateDecode() error {
	if err := r.validateReduction(); err != nil {
		return err
	}
	r.Decode = r.Decode || r.reduces()
	switch {
	case r.KeepOriginal && !r.Decode:
		return errors.New("keepOriginal: requires decode: true")
	case r.Decode && r.Normalise != "":
		return fmt.Errorf("normalise: %q: cannot be combined with decode, deadBand or window; "+
			"remove either normalise or those settings",
			r.Normalise)
	case r.Decode && r.Format != "" && r.Format != formatAuto:
		return fmt.Errorf("format: %q: cannot be combined with decode, deadBand or window; "+
			"set the payload format in the mappings file instead",
			r.Format)
	}
	return nil
}

// A template is text with places to fill in.
type template []piece

type piece struct {
	text  string
	what  byte // 0 text, 't' topic, 'c' client, 'q' qos, 'u' user, 'g' gateway, 'l' level, 'r' the rest from a level on
	level int
}

// levelMax is the highest level that a template may name.
const levelMax = 128

func parseTemplate(text string) (template, error) {
	var t template
	for text != "" {
		at := strings.Index(text, "${")
		if at < 0 {
			return append(t, piece{text: text}), nil
		}
		if at > 0 {
			t = append(t, piece{text: text[:at]})
		}
		end := strings.IndexByte(text[at:], '}')
		if end < 0 {
			return nil, fmt.Errorf("%q: ${ has no closing brace", text)
		}
		p, err := parsePlace(text[at+2 : at+end])
		if err != nil {
			return nil, err
		}
		t = append(t, p)
		text = text[at+end+1:]
	}
	return t, nil
}

func parsePlace(name string) (piece, error) {
	switch name {
	case "topic":
		return piece{what: 't'}, nil
	case "client":
		return piece{what: 'c'}, nil
	case "qos":
		return piece{what: 'q'}, nil
	case "user":
		return piece{what: 'u'}, nil
	case "gateway":
		return piece{what: 'g'}, nil
	}
	level, rest := strings.CutSuffix(name, "..")
	n, err := strconv.Atoi(level)
	if err != nil || n < 1 || n > levelMax {
		return piece{}, fmt.Errorf("${%s}: unknown placeholder: use topic, client, user, gateway, "+
			"qos or the position of an MQTT topic level, starting at 1", name)
	}
	if rest {
		return piece{what: 'r', level: n}, nil
	}
	return piece{what: 'l', level: n}, nil
}

// append fills the template in. A level that the topic does not have is empty.
func (t template) append(dst []byte, in *Input) []byte {
	for _, p := range t {
		switch p.what {
		case 0:
			dst = append(dst, p.text...)
		case 't':
			dst = append(dst, in.Topic...)
		case 'c':
			dst = append(dst, in.Client...)
		case 'q':
			dst = append(dst, '0'+in.QoS)
		case 'u':
			dst = append(dst, in.User...)
		case 'g':
			dst = append(dst, in.gateway...)
		case 'l':
			dst = append(dst, topicLevel(in.Topic, p.level)...)
		case 'r':
			dst = append(dst, topicFrom(in.Topic, p.level)...)
		}
	}
	return dst
}

func topicLevel(topic string, n int) string {
	level, _, _ := strings.Cut(topicFrom(topic, n), "/")
	return level
}

func topicFrom(topic string, n int) string {
	for ; n > 1; n-- {
		at := strings.IndexByte(topic, '/')
		if at < 0 {
			return ""
		}
		topic = topic[at+1:]
	}
	return topic
}

func (t template) constant() bool { return len(t) == 0 || len(t) == 1 && t[0].what == 0 }

// Match says whether an MQTT topic matches a valid filter. Topics that begin with $ are hidden from wildcards at the first level.
func Match(filter, topic string) bool {
	if topic != "" && topic[0] == '$' && filter != "" && (filter[0] == '+' || filter[0] == '#') {
		return false
	}
	for {
		if filter == "#" {
			return true
		}
		f, filterRest, filterMore := strings.Cut(filter, "/")
		t, topicRest, topicMore := strings.Cut(topic, "/")
		if f != "+" && f != t {
			return false
		}
		if !filterMore || !topicMore {
			return !filterMore && !topicMore || !topicMore && filterRest == "#"
		}
		filter, topic = filterRest, topicRest
	}
}
