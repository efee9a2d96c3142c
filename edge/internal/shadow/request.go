package shadow

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"

	"sluice/core/devicemsg"
)

const (
	topicPrefix = "$aws/things/"
	// tokenBytesMax is the limit of AWS.
	tokenBytesMax = 64
	// requestBytesMax leaves room for white space and for a desired section.
	requestBytesMax = 64 << 10
)

// The requests of a device, which are the last level of their topics.
const (
	opGet    = "get"
	OpUpdate = "update"
	opDelete = "delete"
)

// Parse splits a topic of a classic shadow. op is "" for the topics of responses, to which only the gateway publishes.
func Parse(topic string) (thing, op string, ok bool) {
	rest, ok := strings.CutPrefix(topic, topicPrefix)
	if !ok {
		return "", "", false
	}
	thing, rest, _ = strings.Cut(rest, "/")
	rest, ok = strings.CutPrefix(rest, "shadow/")
	op, _, response := strings.Cut(rest, "/")
	if ok = ok && (op == opGet || op == OpUpdate || op == opDelete); response {
		op = ""
	}
	return thing, op, ok
}

func topicOf(name, suffix string) string { return topicPrefix + name + "/shadow/" + suffix }

// DeltaTopic returns the topic on which the device receives the desired values that it has not reported.
func (l *Link) DeltaTopic() string { return topicOf(l.name, "update/delta") }

// section is the state or the metadata of a document.
type section struct {
	Desired  devicemsg.Values `json:"desired,omitempty"`
	Reported devicemsg.Values `json:"reported,omitempty"`
	Delta    devicemsg.Values `json:"delta,omitempty"`
}

// document has the fields of all responses.
type document struct {
	Code      int       `json:"code,omitempty"`
	Message   string    `json:"message,omitempty"`
	Previous  *document `json:"previous,omitempty"`
	Current   *document `json:"current,omitempty"`
	State     any       `json:"state,omitempty"`
	Metadata  any       `json:"metadata,omitempty"`
	Version   int64     `json:"version,omitempty"`
	Timestamp int64     `json:"timestamp,omitempty"`
	Token     string    `json:"clientToken,omitempty"`
}

// message waits for the next sync.
type message struct {
	to           []*Link
	name, suffix string
	document     document
}

// send does not confirm a change that could not be stored. What the gateway holds is still served.
func (m message) send(stored error) {
	if op, ok := strings.CutSuffix(m.suffix, "/accepted"); ok && op != opGet && stored != nil {
		m.suffix, m.document = op+"/rejected", document{
			Code: http.StatusInternalServerError, Message: "the gateway cannot write to its disk",
			Timestamp: m.document.Timestamp, Token: m.document.Token,
		}
	}
	payload := marshal(m.document)
	for _, l := range m.to {
		l.send(topicOf(m.name, m.suffix), payload)
	}
}

// marshal leaves <, > and & unescaped, because small JSON parsers do not decode \u.
func marshal(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic("BUG: a shadow does not encode: " + err.Error())
	}
	return bytes.TrimSpace(b.Bytes())
}

func (s *Store) queue(to []*Link, name, suffix, token string, d document) {
	if d.Timestamp, d.Token = s.o.Now().Unix(), token; len(to) > 0 {
		s.outbox = append(s.outbox, message{to, name, suffix, d})
	}
}

// stamps returns the metadata of values: the same tree, with a timestamp in place of each value.
func stamps(values devicemsg.Values, at int64) devicemsg.Values {
	out := make(devicemsg.Values, len(values))
	for name, value := range values {
		if object, ok := value.(map[string]any); ok {
			out[name] = stamps(object, at)
		} else {
			out[name] = map[string]int64{"timestamp": at}
		}
	}
	return out
}

func (e entry) document(state section) document {
	metadata := section{Desired: stamps(state.Desired, e.DesiredAt), Reported: stamps(state.Reported, e.ReportedAt)}
	return document{State: state, Metadata: metadata, Version: e.Version}
}

func (e entry) whole() section          { return section{Desired: e.Desired, Reported: e.Reported} }
func (e entry) delta() devicemsg.Values { return e.Desired.Delta(e.Reported) }
func (e entry) exists() bool            { return len(e.Desired)+len(e.Reported) > 0 }

// patch returns all new values, and null for the old ones that were removed.
func patch(old, now devicemsg.Values) devicemsg.Values {
	out := now.Merge(nil)
	for name := range old {
		out[name] = now[name]
	}
	return out
}

// announce queues the messages about an update, except its delta.
func (s *Store) announce(name string, old, e entry, update section, token string) {
	to := s.links[name]
	s.queue(to, name, "update/accepted", token, e.document(update))
	both := document{Current: new(e.document(e.whole()))}
	if old.exists() {
		both.Previous = new(old.document(old.whole()))
	}
	s.queue(to, name, "update/documents", token, both)
}

func (s *Store) queueDelta(to []*Link, name string, e entry, token string) {
	if delta := e.delta(); delta != nil {
		s.queue(to, name, "update/delta", token,
			document{State: delta, Metadata: stamps(delta, e.DesiredAt), Version: e.Version})
	}
}

// Subscribed sends the current delta to a connection that has subscribed to it.
func (l *Link) Subscribed() {
	s := l.store
	_ = s.change(func() { // a failure is logged, and is an alarm
		if e, err := s.use(l.name); err == nil {
			s.queueDelta([]*Link{l}, l.name, e, "")
		}
	})
}

// request is the payload of a device's request.
type request struct {
	State   sections `json:"state"`
	Version *int64   `json:"version"`
	Token   string   `json:"clientToken"`
}

// sections are the state of a request. null removes both.
type sections map[string]json.RawMessage

func (s *sections) UnmarshalJSON(text []byte) error {
	if string(text) == "null" {
		text = []byte(`{"reported":null,"desired":null}`)
	}
	return json.Unmarshal(text, (*map[string]json.RawMessage)(s))
}

// rejection has one of AWS's codes.
type rejection struct {
	code    int
	message string
}

// Request executes a request and sends its responses. It reports whether the request was accepted.
func (l *Link) Request(op string, payload []byte) (accepted bool) {
	s := l.store
	r, why := parseRequest(payload)
	_ = s.change(func() { // a failure is sent as a rejection
		if why == nil {
			why = s.execute(l.name, op, r)
		}
		if why != nil {
			s.rejected++
			s.queue(s.links[l.name], l.name, op+"/rejected", r.Token, document{Code: why.code, Message: why.message})
		}
	})
	return why == nil
}

func parseRequest(payload []byte) (r request, _ *rejection) {
	payload = bytes.TrimSpace(bytes.TrimRight(payload, "\x00")) // C firmware may send a string's terminator
	switch {
	case len(payload) > requestBytesMax:
		return r, &rejection{http.StatusRequestEntityTooLarge, "The payload exceeds the maximum size allowed"}
	case len(payload) > 0 && !json.Valid(payload):
		return r, &rejection{http.StatusBadRequest, "Invalid JSON"}
	case len(payload) > 0 && json.Unmarshal(payload, &r) != nil:
		return r, &rejection{http.StatusBadRequest, "state must be an object, version an integer, clientToken a string"}
	case len(r.Token) > tokenBytesMax:
		return request{}, &rejection{http.StatusBadRequest, "Invalid clientToken"}
	}
	return r, nil
}

func (s *Store) execute(name, op string, r request) *rejection {
	e, err := s.use(name)
	switch {
	case err != nil:
		return &rejection{http.StatusInternalServerError, err.Error()}
	case op != OpUpdate && !e.exists():
		return &rejection{http.StatusNotFound, "No shadow exists with name: '" + name + "'"}
	case op == opGet:
		s.queue(s.links[name], name, "get/accepted", r.Token, e.document(section{e.Desired, e.Reported, e.delta()}))
		return nil
	case r.Version != nil && *r.Version != e.Version && e.exists():
		return &rejection{http.StatusConflict, "Version conflict"}
	case op == OpUpdate:
		return s.update(name, e, r)
	}
	e.Reported = nil
	e.Version++
	if err := s.put(name, e); err != nil {
		return &rejection{http.StatusInternalServerError, err.Error()}
	}
	s.queue(s.links[name], name, "delete/accepted", r.Token, document{Version: e.Version})
	return nil
}

// nulls returns the part of a patch that removes values.
func nulls(patch devicemsg.Values) devicemsg.Values {
	out := devicemsg.Values{}
	for name, value := range patch {
		if object, ok := value.(map[string]any); ok && len(nulls(object)) > 0 {
			out[name] = map[string]any(nulls(object))
		} else if value == nil {
			out[name] = nil
		}
	}
	return out
}

// removals returns the patch with which a device removes desired values, and whether it also tries to set some.
func removals(text json.RawMessage, desired devicemsg.Values) (removed devicemsg.Values, sets bool) {
	var wanted devicemsg.Values
	if string(text) == "null" {
		return patch(desired, nil), false
	}
	if text == nil || json.Unmarshal(text, &wanted) != nil {
		return nil, text != nil
	}
	return nulls(wanted), len(devicemsg.Values{}.Merge(wanted)) > 0
}

// update ignores new desired values beside reported ones, because much firmware sends both.
func (s *Store) update(name string, old entry, r request) *rejection {
	text, reports := r.State["reported"]
	desired, desires := r.State["desired"]
	removed, sets := removals(desired, old.Desired)
	var reported devicemsg.Values
	switch {
	case r.State == nil:
		return &rejection{http.StatusBadRequest, "Missing required node: state"}
	case reports && json.Unmarshal(text, &reported) != nil:
		return &rejection{http.StatusBadRequest, "Reported node must be an object"}
	case !reports && sets:
		return &rejection{http.StatusForbidden, "Only operators can set desired values"}
	case !reports && !desires:
		return &rejection{http.StatusBadRequest, "State node must contain reported"}
	}
	e := old
	if e.Reported = e.Reported.Merge(reported); reports && reported == nil {
		e.Reported = nil
	}
	if err := e.Reported.Check(); err != nil {
		return &rejection{http.StatusRequestEntityTooLarge, err.Error()}
	}
	e.Version, e.ReportedAt = e.Version+1, s.o.Now().Unix()
	left := e.Desired.Merge(removed)
	if cleared := e.Desired.Delta(left); cleared != nil { // the new revision outdates the changes that are under way
		e.Desired, e.Cleared, e.Revision, e.DesiredAt = left, e.Cleared.Merge(cleared), e.Version, e.ReportedAt
	}
	if err := s.put(name, e); err != nil {
		return &rejection{http.StatusInternalServerError, err.Error()}
	}
	s.announce(name, old, e, section{Desired: removed, Reported: reported}, r.Token)
	// A device that cannot apply a value reports the old one. Repeating the delta would make that a loop.
	if e.delta().Delta(old.delta()) != nil {
		s.queueDelta(s.links[name], name, e, r.Token)
	}
	return nil
}
