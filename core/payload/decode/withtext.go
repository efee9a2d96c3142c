package decode

import (
	"cmp"
	"slices"

	"sluice/core/payload"
	"sluice/core/payload/plain"
)

// WithText returns a decoder that also makes readings of text: of a payload that is only text, and of the fields that
// match the patterns. The readings have the names that they would have if every mapping listed the patterns under
// "text".
func (d *Decoder) WithText(patterns []string) *Decoder {
	extend := func(mappings []*mapping) (out []*mapping) {
		for _, mp := range append(slices.Clip(mappings), noMapping) {
			c := *mp
			c.Text, c.hasValues = slices.Concat(mp.Text, patterns), true
			c.unmapped = mp.unmapped || mp == noMapping
			out = append(out, &c)
		}
		return out
	}
	out := *d
	out.mappings, out.all = extend(d.mappings), extend(d.all)
	out.text = slices.Concat(d.text, patterns)
	return &out
}

// WithTopicText is like WithText for the field that has the name of the topic's last level, such as "state" on
// pumps/9/state. That field is the message's main value, unless there is a "value" field.
func (d *Decoder) WithTopicText() *Decoder {
	out := d.WithText(nil)
	out.topicText = true
	for _, mp := range slices.Concat(out.mappings, out.all) {
		mp.topicText = true
	}
	return out
}

// topicField returns the field that WithTopicText keeps, or "".
func (mp *mapping) topicField(out *Result) string {
	if !mp.topicText || out.in.Document.Lookup("value") != nil {
		return ""
	}
	_, measure := out.defaults(true)
	return measure
}

// Spelling returns the value of one of the readings for display. A boolean is written as the device sent it, such as
// OFF, unless a mapping has changed its name or value.
func (r *Result) Spelling(reading *payload.Reading) string {
	if reading.Value.Kind() != payload.Boolean {
		return reading.Value.String()
	}
	sent := cmp.Or(r.in.Document.Lookup(reading.Measure), r.in.Document.Lookup("value")).Text()
	if r.Format == (plain.Format{}).Name() {
		sent = string(payload.Trim(r.in.Value))
	}
	if v, _, ok := payload.ParseScalar(sent); ok && v == reading.Value {
		return sent
	}
	return reading.Value.String()
}
