package ingest

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"sluice/core/payload"
	"sluice/core/record"
	"sluice/core/smallsort"
	"sluice/edge/buffer"
)

// Router is immutable: many goroutines use it at once.
type Router struct {
	rules []route
}

type route struct {
	// heartbeat is the value of the interval header, if the route has a dead band that stores whole messages.
	heartbeat []byte

	rule          Rule
	topic, key    template
	constantTopic []byte
	noKey         bool
	lane          []byte // nil: the default one
	headers       []headerTemplate
	publish       []template // the topics of rule.Publish
	timestamp     timestampSource
	zone          *time.Location // of times in payloads that name none
}

type headerTemplate struct {
	name  string
	value template
}

// NewRouter checks the rules and appends the default one: everything into DefaultTopic, key = the whole MQTT topic.
func NewRouter(rules []Rule) (*Router, error) {
	if len(rules) > rulesMax {
		return nil, fmt.Errorf("routing: %d rules, at most %d are allowed", len(rules), rulesMax)
	}
	r := &Router{}
	for i, rule := range rules {
		if err := rule.Validate(); err != nil {
			return nil, fmt.Errorf("routing[%d].%w", i, err)
		}
		r.rules = append(r.rules, compile(rule))
	}
	r.rules = append(r.rules, compile(Rule{Filter: "#", Topic: DefaultTopic}))
	return r, nil
}

func compile(rule Rule) route {
	must := func(text string) template {
		t, err := parseTemplate(text)
		if err != nil {
			panic("BUG: a validated template does not parse: " + err.Error())
		}
		return t
	}
	zone, err := time.LoadLocation(rule.Timezone)
	if err != nil {
		panic("BUG: a validated zone cannot be loaded: " + err.Error())
	}
	filters := rule.DeadBand != nil && rule.Window == 0 && !rule.Decode
	rule.Decode = rule.Decode || rule.reduces()
	c := route{rule: rule, zone: zone, topic: must(rule.Topic), noKey: rule.Key == "-", timestamp: parseTimestamp(rule.Timestamp)}
	if c.topic.constant() {
		c.constantTopic = []byte(rule.Topic)
	}
	if rule.Lane != "" && rule.Lane != DefaultLane {
		c.lane = []byte(rule.Lane)
	}
	if filters {
		c.heartbeat = strconv.AppendInt(nil, rule.interval(), 10)
	}
	if rule.Key != "" && !c.noKey {
		c.key = must(rule.Key)
	}
	for _, p := range rule.Publish {
		c.publish = append(c.publish, must(p.topic()))
	}
	for name, text := range rule.Headers {
		c.headers = append(c.headers, headerTemplate{name, must(text)})
	}
	// The order of a map would differ from start to start, and with it the bytes of a record.
	smallsort.Func(c.headers, func(a, b headerTemplate) int { return strings.Compare(a.name, b.name) })
	return c
}

// find returns the first rule that matches. The default rule also takes what # hides from wildcards: topics that begin with $.
func (r *Router) find(topic string) *route {
	last := len(r.rules) - 1
	for i := range r.rules[:last] {
		if Match(r.rules[i].rule.Filter, topic) {
			return &r.rules[i]
		}
	}
	return &r.rules[last]
}

// Route makes the records of a message: one, or one per measurement where the rule resolves SenML. They alias in and s.
// Only a Door applies Rule.Decode.
func (r *Router) Route(in *Input, s *Scratch) []buffer.Message {
	r.find(in.Topic).records(in, s)
	return s.Entry.Messages
}

func (c *route) records(in *Input, s *Scratch) {
	m := c.record(in, s)
	if c.rule.Normalise == "" && c.timestamp.gateway() || in.clears() {
		s.Entry.Messages = append(s.Entry.Messages[:0], m)
		return
	}
	s.Entry.Messages = c.normalise(in, m, s.Entry.Messages[:0])
}

// record returns the record of a message with its payload unchanged and the arrival time as its timestamp.
func (c *route) record(in *Input, s *Scratch) buffer.Message {
	s.headers, s.key, s.topic = s.headers[:0], s.key[:0], s.topic[:0]
	m := buffer.Message{
		Topic: c.coreTopic(in, s), Key: c.recordKey(in, s), Value: in.value(), TimestampMs: in.Time.UnixMilli(),
	}
	if c.lane != nil {
		s.headers = append(s.headers, record.Header{Key: buffer.HeaderLane, Value: c.lane})
	}
	if !c.rule.NoHeaders {
		s.headers = s.appendStandardHeaders(s.headers, in)
	}
	for _, h := range c.headers {
		s.headers = append(s.headers, record.Header{Key: h.name, Value: h.value.append(nil, in)})
	}
	s.headers = append(s.headers, in.Headers...)
	m.Headers = s.headers
	return m
}

// coreTopic fills the template in. What Kafka does not allow in a name becomes '_': a device's topic must not stop the uplink.
func (c *route) coreTopic(in *Input, s *Scratch) []byte {
	if c.constantTopic != nil {
		return c.constantTopic
	}
	s.topic = c.topic.append(s.topic, in)
	for i, b := range s.topic {
		if !(b >= 'a' && b <= 'z' || b >= 'A' && b <= 'Z' || b >= '0' && b <= '9' || b == '.' || b == '_' || b == '-') {
			s.topic[i] = '_'
		}
	}
	s.topic = s.topic[:min(len(s.topic), topicNameMax)]
	if name := string(s.topic); name == "" || name == "." || name == ".." {
		s.topic = append(s.topic[:0], DefaultTopic...)
	}
	return s.topic
}

func (c *route) recordKey(in *Input, s *Scratch) []byte {
	switch {
	case c.noKey:
		return nil
	case c.key == nil:
		s.key = append(s.key, in.Topic...)
	default:
		s.key = c.key.append(s.key, in)
	}
	return s.key
}

var yes = []byte("true")

var qosDigits = [3][]byte{[]byte("0"), []byte("1"), []byte("2")}

// appendStandardHeaders appends the headers that NoHeaders leaves out. Their values alias s until the buffer has
// copied them.
func (s *Scratch) appendStandardHeaders(dst []record.Header, in *Input) []record.Header {
	if now := in.Time.UnixMilli(); now != s.ms || s.arrival == nil { // a busy connection has many in a millisecond
		s.ms, s.arrival = now, strconv.AppendInt(s.arrival[:0], now, 10)
	}
	s.texts = append(append(s.texts[:0], in.Client...), in.Topic...)
	dst = append(dst,
		record.Header{Key: HeaderClient, Value: s.texts[:len(in.Client)]},
		record.Header{Key: HeaderTopic, Value: s.texts[len(in.Client):]},
		record.Header{Key: HeaderQoS, Value: qosDigits[in.QoS]},
		record.Header{Key: HeaderTime, Value: s.arrival},
	)
	if in.gateway != "" {
		dst = append(dst, record.Header{Key: payload.HeaderGateway, Value: s.text(in.gateway)})
	}
	if in.Pool != "" {
		dst = append(dst, record.Header{Key: payload.HeaderPool, Value: s.text(in.Pool)})
	}
	if in.User != "" {
		dst = append(dst, record.Header{Key: payload.HeaderUser, Value: s.text(in.User)})
	}
	if in.ContentType != "" {
		dst = append(dst, record.Header{Key: HeaderType, Value: s.text(in.ContentType)})
	}
	if in.Retain {
		dst = append(dst, record.Header{Key: HeaderRetain, Value: yes})
	}
	return appendUserProperties(dst, in.Properties)
}

func (s *Scratch) text(value string) []byte {
	start := len(s.texts)
	s.texts = append(s.texts, value...)
	return s.texts[start:]
}
