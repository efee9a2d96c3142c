package sparkplug

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice/core/payload"
	jsonformat "sluice/core/payload/json"
)

// Write is a command that sets metrics of an edge node or of one of its devices.
type Write struct {
	Topic   string
	Payload []byte

	device  string
	pending map[string]payload.Value // what the node has not reported yet
}

var errValues = errors.New(`the payload must be a JSON object of metric names and values, such as {"Setpoint":21.5}`)

// Write encodes a JSON object of metric names and values with the types of the latest birth. Only t's group, node and
// device are used.
//
// A metric has its name, and also its alias unless a birth may have been missed: that alias could now mean another one.
func (s *Session) Write(t Topic, values []byte, now time.Time) (*Write, error) {
	b := s.Devices[t.Device]
	if !s.Online() || !b.online() {
		return nil, fmt.Errorf("%s is offline", t.deviceName())
	}
	doc, err := jsonformat.Format{}.Parse(values)
	if err != nil || !json.Valid(values) || doc.Shape != payload.Object || len(doc.Children) == 0 {
		return nil, errValues
	}
	w := &Write{Topic: t.CommandTopic(), Payload: commandStart(now), device: t.Device}
	if w.pending = map[string]payload.Value{}; t.Device != "" {
		w.Topic = namespace + t.Group + "/" + deviceCommand + "/" + t.Node + "/" + t.Device
	}
	for _, n := range doc.Children {
		d, err := b.index.writable(n.Key)
		if _, twice := w.pending[n.Key]; twice {
			err = errors.New("it is in the payload twice")
		}
		var v raw
		if err == nil {
			v, err = d.Type.encode(n.Value)
		}
		if err != nil {
			return nil, fmt.Errorf("metric %q: %w", payload.Abbreviate(n.Key), err)
		}
		if !s.unbroken {
			d.Alias = nil
		}
		w.Payload = d.appendMetric(w.Payload, v, now)
		w.pending[n.Key], _ = v.scalar(d.Type) // encode has checked the type
	}
	return w, nil
}

// writable returns a copy of a metric's definition, without an alias that is ambiguous.
func (x index) writable(name string) (d definition, _ error) {
	if x.byName[name] == nil || name == bdSeqName {
		return d, errors.New("the latest birth message does not declare it")
	}
	for i, c := range name {
		if parent := x.byName[name[:i]]; c == '/' && parent != nil && parent.Type == typeTemplate {
			return d, errors.New("members of templates cannot be written")
		}
	}
	if d = *x.byName[name]; d.Alias != nil && x.byAlias[*d.Alias] == nil {
		d.Alias = nil
	}
	return d, nil
}

func (t dataType) encode(v payload.Value) (r raw, _ error) {
	f, _ := v.Float()
	isNumber, ok := v.Kind() == payload.Number || v.Kind() == payload.Integer, false
	switch {
	case t >= typeInt8 && t <= typeUInt64:
		r, ok = t.encodeInteger(v)
		ok = ok && isNumber
	case t == typeFloat:
		r.bits, r.slot = uint64(math.Float32bits(float32(f))), floatSlot
		ok = isNumber && math.Abs(f) <= math.MaxFloat32
	case t == typeDouble:
		r.bits, r.slot, ok = math.Float64bits(f), doubleSlot, isNumber && !math.IsInf(f, 0)
	case t == typeBoolean:
		r.bits, r.slot, ok = uint64(f), booleanSlot, v.Kind() == payload.Boolean
	case t == typeString || t == typeText || t == typeUUID:
		r.bytes, r.slot, ok = []byte(v.String()), stringSlot, v.Kind() == payload.Text
	case t == typeDateTime:
		at, err := time.Parse(time.RFC3339, v.String())
		r.bits, r.slot, ok = uint64(at.UnixMilli()), longSlot, err == nil && at.Unix() >= 0
	default:
		return r, fmt.Errorf("values of type %v cannot be written", t)
	}
	if !ok {
		return r, fmt.Errorf("%q is not a valid %v", payload.Abbreviate(v.String()), t)
	}
	return r, nil
}

// encodeInteger uses the fields that Eclipse Tahu's Java library reads: long_value for UInt32 too.
func (t dataType) encodeInteger(v payload.Value) (r raw, ok bool) {
	numeral, width := v.Numeral(), 8*t.size()
	if f, _ := v.Float(); v.Kind() == payload.Number {
		numeral = strconv.FormatFloat(f, 'f', -1, 64)
	}
	bits, err := strconv.ParseUint(numeral, 10, width)
	if t <= typeInt64 {
		var n int64
		n, err = strconv.ParseInt(numeral, 10, width)
		bits = uint64(n)
	}
	if width == 64 || width == 32 && t > typeInt64 {
		return raw{field{bits: bits}, longSlot}, err == nil
	}
	return raw{field{bits: uint64(uint32(bits))}, intSlot}, err == nil
}

// Confirmed reports whether the node has now reported every written value. Call it for each of the node's messages,
// after Observe. A control metric, such as Node Control/Rebirth, is confirmed by a birth.
func (w *Write) Confirmed(s *Session, t Topic, data []byte) bool {
	e, err := parseEnvelope(data)
	b := s.Devices[w.device]
	if err != nil || b == nil || t.isDeath() || payload.CleanText(t.Device) != w.device {
		return len(w.pending) == 0
	}
	walker{visit: func(m *metric) {
		if d := b.index.find(m); d != nil {
			d.complete(m)
		}
		v, err := m.value.scalar(m.dataType)
		if err == nil && m.value.slot != noSlot && !m.historical && v == w.pending[m.name] ||
			m.isControl() && t.isBirth() {
			delete(w.pending, m.name)
		}
	}}.walk(&e)
	return len(w.pending) == 0
}

func commandStart(now time.Time) []byte {
	return appendVarint(nil, payloadTimestamp, uint64(now.UnixMilli()))
}

func appendVarint(dst []byte, n protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(dst, n, protowire.VarintType), v)
}

func appendBytes(dst []byte, n protowire.Number, data []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(dst, n, protowire.BytesType), data)
}

// appendMetric appends a metric with a scalar value to a payload.
func (d *definition) appendMetric(dst []byte, v raw, now time.Time) []byte {
	m := appendBytes(nil, metricName, []byte(d.Name))
	if d.Alias != nil {
		m = appendVarint(m, metricAlias, *d.Alias)
	}
	m = appendVarint(appendVarint(m, metricTimestamp, uint64(now.UnixMilli())), metricType, uint64(d.Type))
	switch n := metricScalar + protowire.Number(v.slot-intSlot); v.slot {
	case floatSlot:
		m = protowire.AppendFixed32(protowire.AppendTag(m, n, protowire.Fixed32Type), uint32(v.bits))
	case doubleSlot:
		m = protowire.AppendFixed64(protowire.AppendTag(m, n, protowire.Fixed64Type), v.bits)
	case stringSlot:
		m = appendBytes(m, n, v.bytes)
	default:
		m = appendVarint(m, n, v.bits)
	}
	return appendBytes(dst, payloadMetrics, m)
}
