// Package payload defines the reading model and the interface that every payload format implements.
//
// A message is a record as the device sent it, and gives any number of readings. Each format has a folder below this
// one; package decode lists the formats and applies mappings. Decoding is deterministic: the result depends only on
// the message and the mappings. DESIGN.md describes the flow.
package payload

import (
	"math"
	"strconv"
	"strings"
	"time"

	"sluice/core/record"
)

// Record headers that affect decoding. A gateway renames user properties with these prefixes, so a device cannot set
// them.
const (
	HeaderTopic       = "mqtt.topic"
	HeaderClient      = "mqtt.client"
	HeaderUser        = "gateway.user"
	HeaderGateway     = "gateway.name"
	HeaderPool        = "gateway.pool"
	HeaderArrival     = "gateway.time"
	HeaderContentType = "content-type"
	// HeaderDecoded marks an original payload whose readings are also stored as records of their own. On a
	// record in the canonical format it marks a state, which is no reading either unless a consumer asks for its text.
	HeaderDecoded = "ingest.decoded"
	// HeaderMeasure names the measure of a record that a gateway split from a SenML pack with several names.
	HeaderMeasure = "ingest.measure"
)

// The values of HeaderPool that a gateway chooses itself.
const (
	PoolRoaming = "$roaming" // gateways between which devices move, if they are in no other pool
	PoolShared  = "$share/"  // followed by the name of a shared subscription
)

// AnonymousHTTP is the client id of HTTP requests that have none.
const AnonymousHTTP = "http"

// Reading is one value of one measure of one device. Zone, Device and Measure identify its series.
type Reading struct {
	Time    int64 // milliseconds since 1970
	Device  string
	Measure string
	Value   Value

	Unit     string
	Zone     string
	Name     string    // the device's display name, from the device list
	Position *Position // shared between readings
	Quality  string    // as the device reports it; "" if it reports none
	Labels   []Label   // shared between readings

	// DeviceID identifies the device whatever its names. It is "" unless the decoder has a device registry.
	DeviceID string

	// Primary marks the message's main value: a bare value, its "value" field, or its only measure.
	Primary bool
	// Historical marks a value that belongs in the history but must not replace the current value.
	Historical bool
	// State marks text that no mapping keeps. Only alert rules that ask for it use it; see Batch.States.
	State bool
	// UnitInferred marks a unit that is guessed from the field's name or its neighbours. It does not identify a series.
	UnitInferred bool
	// Transient marks a value that is current, but that the history and the sinks must not store.
	Transient bool

	// Interval is how long a gateway may hold back the series' readings, in milliseconds: the heartbeat of a dead band,
	// or a window and its grace period. Silence means nothing until it has passed.
	Interval int64
	// Window is set on an aggregate. Value is then the mean, and Time the start of the window.
	Window *Window

	// Nanos is the part of the time below a millisecond, from 0 to 999,999 nanoseconds.
	Nanos int32
}

// At returns the reading's time with its full precision.
func (r *Reading) At() time.Time { return time.UnixMilli(r.Time).Add(time.Duration(r.Nanos)) }

// SetTime sets Time and Nanos.
func (r *Reading) SetTime(t time.Time) {
	r.Time, r.Nanos = t.UnixMilli(), int32(t.Nanosecond()%int(time.Millisecond))
}

// Window summarises the readings of a series in a time range. Summaries can be merged in any order.
type Window struct {
	Millis        int64 // the length of the range
	Count         int64
	Min, Max, Sum float64

	// First and Last are the values of the earliest and the latest reading, so that a counter's increase can be
	// computed. FirstMs and LastMs are their times, in milliseconds after the start of the range.
	First, Last     float64
	FirstMs, LastMs int64
	// Ends is set if those four are known. An aggregate of an earlier release lacks them.
	Ends bool
}

// QualityBad is the quality of a reading whose value could not be obtained.
const QualityBad = "bad"

// IsBad reports whether the device has marked the value as unusable, in which case it is no measurement. OPC UA names
// the reason after that word, as in BadSensorFailure.
func (r *Reading) IsBad() bool { return strings.HasPrefix(r.Quality, QualityBad) }

// Position is a location in degrees (WGS 84).
type Position struct{ Lat, Lon float64 }

// NewPosition returns nil if the coordinates are out of range.
func NewPosition(lat, lon float64) *Position {
	if math.Abs(lat) <= 90 && math.Abs(lon) <= 180 {
		return &Position{lat, lon}
	}
	return nil
}

// Label describes a reading. It is not part of the series' identity.
type Label struct{ Name, Value string }

// Message is a record to decode.
type Message struct {
	Topic   string // core topic
	Key     []byte
	Value   []byte
	Headers []record.Header
	Time    int64 // the record's timestamp in milliseconds
}

// Header returns the value of the last header with the given name, or nil.
func (m *Message) Header(name string) []byte {
	for i := len(m.Headers) - 1; i >= 0; i-- {
		if m.Headers[i].Key == name {
			return m.Headers[i].Value
		}
	}
	return nil
}

// Arrival returns the time at which the gateway received the message, or the record's timestamp if that is unknown.
func (m *Message) Arrival() time.Time {
	if header := m.Header(HeaderArrival); header != nil {
		if ms, err := strconv.ParseInt(string(header), 10, 64); err == nil {
			return time.UnixMilli(ms)
		}
	}
	return time.UnixMilli(m.Time)
}

// Input is a message together with what the decoder and the matching mapping know about it.
type Input struct {
	Message
	// Source is the MQTT topic. Without one it is the record's key, or else the core topic.
	Source string
	// City is set if Source is city/<zone>/<measure>/<device>, which names a message's main value completely.
	City bool
	// Document is the parsed payload if it is JSON or CBOR.
	Document *Node

	// Timezone applies to times without an offset. If it is nil, such times are ambiguous and are not used.
	Timezone *time.Location
	// TimeFields replace the usual names of time fields.
	TimeFields []string
	// FixedTime is set if all readings have Message.Time, whatever times the payload contains.
	FixedTime bool
	// FixedNanos is then their Reading.Nanos.
	FixedNanos int32
	// Keep reports whether a field that would otherwise be omitted, such as text, is a reading. It may be nil.
	Keep func(path string) bool
	// Unmapped is set if no mapping matches, although Keep is set.
	Unmapped bool
	// EarlierRules turns off the rules that set Batch.Revised.
	EarlierRules bool
	// Identifiers asks for Batch.Identifiers.
	Identifiers bool
	// Numeral reports whether a field that a schema declares as text is read as a number if it is one. It may be nil.
	Numeral func(path string) bool
	// States asks for Batch.States.
	States bool
	// Omit reports whether a field and everything below it is left out. It may be nil.
	Omit func(path string) bool
}

// Format decodes one payload format.
//
// Decode names readings relative to the topic, and the decoder completes the names. Device is "" unless the payload
// identifies a device. Measure is "" for a value that only the topic names, and a measure that begins with a dot is
// appended to that name. A format whose names are complete sets Batch.Named instead.
type Format interface {
	// Name is the value of a mapping's format setting.
	Name() string
	// Detect reports cheaply whether the message appears to be in this format.
	Detect(in *Input) bool
	// Decode adds readings to out. A bad field is reported with Batch.Skip and does not affect the others. An error
	// means that the message as a whole cannot be decoded.
	Decode(in *Input, out *Batch) error
}

// Syntax is a Format whose payloads are documents, which mappings can address by path.
type Syntax interface {
	Format
	// ParseIn returns the document, which is valid until the arena is reset.
	ParseIn(arena *Arena, payload []byte) (*Node, error)
}
