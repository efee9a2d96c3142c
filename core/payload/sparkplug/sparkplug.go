// Package sparkplug decodes Sparkplug B 3.0 payloads.
//
// Data messages may omit the names and types that a birth declared. A gateway keeps those in a Session and adds them to
// each record as a header, so that Format needs no state and decodes any record on its own. FORMAT.md specifies the
// readings, the header and the stored session.
package sparkplug

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/timestamp"
)

// onlineMeasure is the boolean reading that births and deaths give.
const onlineMeasure = "online"

// Format implements payload.Format. Its readings are never primary: a node reports the metrics that have changed, so
// the only measure of one message is unrelated to that of the next.
type Format struct{}

// Name implements payload.Format.
func (Format) Name() string { return "sparkplug" }

// Detect reports whether the topic is a Sparkplug B topic. It leaves JSON from an edge node to the JSON format; no
// Protobuf payload begins with a brace.
func (Format) Detect(in *payload.Input) bool {
	t, ok := ParseTopic(strings.TrimPrefix(in.Source, certificates))
	return ok && !(t.FromNode() && len(in.Value) > 0 && in.Value[0] == '{')
}

// Decode implements payload.Format. If a mapping selects the format for another topic, the payload is read as data of
// the device that the topic names.
func (Format) Decode(in *payload.Input, out *payload.Batch) error {
	t, named := ParseTopic(in.Source)
	if named && !t.FromNode() || strings.HasPrefix(in.Source, certificates) {
		out.Ignored = true
		return nil
	}
	e, err := parseEnvelope(in.Value)
	if err != nil {
		return err
	}
	h := readHeader(in, out)
	d := decoder{in: in, out: out, known: newIndex(h.Metrics)}
	if out.Named = named; named {
		d.device = t.deviceName()
	}
	if t.isBirth() || t.isDeath() && !h.Stale {
		// The timestamp of a last will is that of the connection's start. Only the record's time orders births and
		// deaths correctly.
		online := payload.Reading{Time: in.Time, Device: d.device, Measure: onlineMeasure, Value: payload.Bool(t.isBirth())}
		out.Add(online)
		for _, device := range h.Devices {
			online.Device = d.device + "/" + device
			out.Add(online)
		}
	}
	if !t.isDeath() {
		walker{visit: d.addMetric, invalid: func(reason string) { out.Warn("%s", reason) }}.walk(&e)
	}
	out.Ignored = len(out.Readings) == 0 && out.Skipped == 0 && !out.Partial
	return nil
}

// readHeader returns the gateway's header, and turns the problems that it reports into warnings.
func readHeader(in *payload.Input, out *payload.Batch) (h header) {
	if data := in.Header(Header); data != nil && json.Unmarshal(data, &h) != nil {
		out.Warn("invalid header %s", Header)
		return header{}
	}
	if h.Gap != nil {
		out.Warn("sequence gap: expected seq %d, received %d; messages were lost", h.Gap.Expected, h.Gap.Received)
	}
	if h.Truncated {
		out.Warn("the edge node has more Sparkplug metrics or devices than the gateway can track; " +
			"some metric definitions or devices are missing")
	}
	return h
}

// decoder turns the metrics of one message into readings.
type decoder struct {
	in     *payload.Input
	out    *payload.Batch
	device string
	known  index

	clockWarning bool // a wrong clock is reported once
}

func (d *decoder) addMetric(m *metric) {
	if def := d.known.find(m); def != nil {
		def.complete(m)
	}
	switch {
	case m.name == "" && m.hasAlias:
		d.out.Warn("unknown alias %d: the gateway has no birth message that declares it; request a rebirth", m.alias)
		return
	case m.name == "":
		d.out.Warn("a metric has neither a name nor an alias")
		return
	case m.isControl() || m.value.slot == templateSlot:
		return
	}
	r := payload.Reading{
		Time: d.timeOf(m.timestamp, d.in.Time), Device: d.device, Measure: m.name, Unit: m.unit, Quality: m.quality,
		Historical: m.historical, Transient: m.transient,
	}
	var err error
	switch {
	case d.out.Full():
		d.out.Skip(m.name, "the message has too many readings")
	case m.value.slot == bytesSlot:
		err = d.addArray(r, m)
	case m.value.slot == dataSetSlot:
		err = d.addDataSet(r, m.value.bytes)
	default:
		d.addScalar(r, m.value, m.dataType)
	}
	if err != nil {
		d.out.Skip(m.name, err.Error())
	}
}

func (d *decoder) addScalar(r payload.Reading, v raw, t dataType) {
	if v.slot == noSlot {
		d.out.Absent(r.Measure)
		return
	}
	var err error
	if r.Value, err = v.scalar(t); err != nil {
		d.out.Skip(r.Measure, err.Error())
		return
	}
	d.out.Add(r)
}

func (d *decoder) addArray(r payload.Reading, m *metric) error {
	elements, t, err := unpack(m.value.bytes, m.dataType)
	for i, v := range elements {
		r.Measure = m.name + "." + strconv.Itoa(i)
		d.addScalar(r, v, t)
	}
	return err
}

// timeOf returns the time of a timestamp, or fallback if there is none or the node's clock is not set.
func (d *decoder) timeOf(ms uint64, fallback int64) int64 {
	if ms == 0 || d.in.FixedTime {
		return fallback
	}
	// The specification requires milliseconds, but some nodes send seconds.
	t, err := timestamp.FromNumber(float64(ms), time.UnixMilli(d.in.Time))
	if err == nil {
		return t.UnixMilli()
	}
	if !d.clockWarning {
		d.clockWarning = true
		d.out.Warn("invalid timestamp %d: the edge node's clock is not set; %s",
			ms, timestamp.FallbackText(d.in, fallback))
	}
	return fallback
}
