package decode

import (
	"errors"
	"slices"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/payload/plain"
)

// nameStates gives states the names that they would have beside the readings, which are not named yet.
func (mp *mapping) nameStates(out *Result, readings, states []payload.Reading, names *expanded) {
	if len(states) > 0 {
		all := slices.Concat(readings, states)
		mp.name(out, all, names)
		copy(states, all[len(readings):])
	}
}

// bareState makes a state of a payload that is only text.
func (mp *mapping) bareState(out *Result) {
	if !out.WantStates || !errors.Is(out.Err, errText) || len(out.in.Value) > payload.TextBytesMax {
		return
	}
	if mp.read(plain.Text{}, out) == nil {
		out.States, out.Readings = slices.Clone(out.Readings), out.Readings[:0]
	}
}

func (d *Decoder) finishStates(out *Result) {
	for i := range out.States {
		out.States[i].State = true
		d.devices.Apply(&out.States[i])
	}
	out.States = slices.DeleteFunc(out.States, func(r payload.Reading) bool { return r.Check() != "" })
}

// decodeState makes a reading of a gateway's record of a state, if the decoder keeps the text of that measure.
func (d *Decoder) decodeState(out *Result) {
	if len(d.text) == 0 && !d.topicText || !canonical.IsReading(&out.in.Message) {
		return
	}
	if (canonical.Format{}).Decode(&out.in, &out.Batch) != nil || len(out.Readings) != 1 {
		return
	}
	r := &out.Readings[0]
	_, named := out.defaults(true)
	r.Primary = d.topicText && r.Measure == named
	if !r.Primary && !covers(d.text, r.Measure) || r.Value == payload.String("") {
		out.Readings = out.Readings[:0]
		return
	}
	d.devices.Apply(r)
	out.Ignored, out.Format = false, canonical.Format{}.Name()
}
