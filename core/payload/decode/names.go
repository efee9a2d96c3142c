package decode

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"sluice/core/payload"
)

// City is a key of the form city/<zone>/<measure>/<device>.
type City struct{ Zone, Measure, Device string }

// cityNameBytesMax limits each level of a city key. A key with a longer level is an ordinary topic.
const cityNameBytesMax = 64

// ParseCity parses a city key. Levels after the device are ignored.
func ParseCity(key string) (City, bool) {
	c, ok := splitCity(key)
	if ok && utf8.ValidString(c.Zone) && utf8.ValidString(c.Measure) && utf8.ValidString(c.Device) {
		return c, true
	}
	return City{}, false
}

func splitCity(key string) (City, bool) {
	rest, ok := strings.CutPrefix(key, "city/")
	if !ok {
		return City{}, false
	}
	var levels [3]string
	for i := range levels {
		end := 0
		for end < len(rest) && rest[end] != '/' {
			end++
		}
		if end == 0 || end > cityNameBytesMax {
			return City{}, false
		}
		levels[i], rest = rest[:end], rest[min(end+1, len(rest)):]
	}
	return City{levels[0], levels[1], levels[2]}, true
}

// SourceOf returns what Result.Source would be, without decoding the message.
func SourceOf(m *payload.Message) string {
	r := Result{in: payload.Input{Message: *m}}
	r.locate()
	return r.Source
}

// locate finds the topic that names the message's readings. A city key takes precedence over the MQTT topic, because a
// route may have built it from another topic.
func (r *Result) locate() {
	in := &r.in
	if bytes.HasPrefix(in.Key, []byte("city/")) {
		in.Source = cleanString(in.Key)
		r.city, in.City = splitCity(in.Source)
	}
	if !in.City {
		topic := in.Header(payload.HeaderTopic)
		if len(topic) == 0 {
			topic = in.Key
		}
		in.Source = cmp.Or(cleanString(topic), in.Topic)
		r.city, in.City = splitCity(in.Source)
	}
	r.Source = in.Source
}

func cleanString(b []byte) string {
	if utf8.Valid(b) && bytes.IndexByte(b, 0) < 0 {
		return string(b)
	}
	// A binary key is written in hexadecimal, which keeps different keys apart.
	const digits = "0123456789abcdef"
	out := make([]byte, 0, 2*len(b))
	for _, c := range b {
		out = append(out, digits[c>>4], digits[c&15])
	}
	return string(out)
}

// defaults returns the device that the topic names, and the measure of a bare value.
func (r *Result) defaults(bare bool) (device, measure string) {
	if r.in.City {
		return r.city.Device, r.city.Measure
	}
	topic := cmp.Or(strings.Trim(r.Source, "/"), r.Source)
	if at := strings.LastIndexByte(topic, '/'); bare && at > 0 && at < len(topic)-1 {
		return topic[:at], topic[at+1:]
	}
	return topic, "value"
}

// keyedSender returns the record's key if a route made it the client id or the user. The operator has then declared
// that it identifies the device, as on a topic that many devices share.
func (r *Result) keyedSender() string {
	key := r.in.Key
	if !r.in.City && len(key) > 0 &&
		(bytes.Equal(key, r.in.Header(payload.HeaderClient)) || bytes.Equal(key, r.in.Header(payload.HeaderUser))) {
		return cleanString(key)
	}
	return ""
}

// name completes the names of readings, and applies the mapping's other settings to them.
func (mp *mapping) name(out *Result, readings []payload.Reading, names *expanded) {
	if len(readings) == 0 {
		return
	}
	id := readings[0].Device
	several := slices.ContainsFunc(readings, func(r payload.Reading) bool { return r.Device != id })
	// The last level names the measure unless the mapping does, or the payload shows that it is the device.
	bare := out.Bare && (mp.measure == nil || mp.measure.usesTopic()) && !(id != "" && endsWithLevel(out.Source, id))
	device, main := out.defaults(bare)
	device, main = clip(cmp.Or(names.device, device)), clip(cmp.Or(names.measure, main))
	// The fields beside a bare value stay with the whole topic, whose last level may be a device after all.
	whole, _ := out.defaults(false)
	whole, sender := clip(cmp.Or(names.device, whole)), clip(out.keyedSender())
	for i := range readings {
		r := &readings[i]
		field, device := r.Measure, device
		isMain := field == "" || field[0] == '.' && !out.Named
		if !isMain && names.measure == "" && r.Device == "" {
			device = whole
		}
		switch {
		case out.Named:
			r.Device = cmp.Or(names.device, r.Device)
		case names.device == "" || several:
			r.Device = below(device, cmp.Or(r.Device, sender))
		default:
			r.Device = device
		}
		switch {
		case isMain:
			r.Measure, r.Primary = main+field, field == ""
		case names.measure != "" && len(mp.Select) == 1 && mp.Select[0] == field:
			r.Measure = main
		case names.measure != "" || out.in.City && out.Bare && field == main:
			r.Measure = main + "." + field
		}
		r.Zone = cmp.Or(names.zone, r.Zone, out.city.Zone)
		if mp != noMapping {
			mp.adjust(out, r, field, names)
		}
	}
}

// clip shortens a name that is too long anyway, so that it is cheap to repeat in readings that are then rejected.
func clip(name string) string { return name[:min(len(name), payload.NameBytesMax+1)] }

// below appends an identifier from the payload to the device that the topic names, unless it is a level of that
// name. A payload alone never names a device, so a client cannot report for a topic that it may not publish to.
func below(device, id string) string {
	if id == "" {
		return device
	}
	short := id
	if strings.HasPrefix(id, "urn:") {
		short = id[strings.LastIndexByte(id, ':')+1:]
	}
	for level := range strings.SplitSeq(device, "/") {
		if strings.EqualFold(level, id) || level == short {
			return device
		}
	}
	return device + "/" + id
}

func endsWithLevel(topic, level string) bool {
	return strings.EqualFold(topic[strings.LastIndexByte(topic, '/')+1:], level)
}
