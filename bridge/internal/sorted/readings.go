package sorted

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"

	"sluice/core/payload"
)

// The indexes of the columns of Readings.
const (
	ColValue = iota
	ColInteger
	ColBoolean
	ColText
	ColUnit
	ColQuality
	ColLabels
	ColNanos
	ColUnitInferred
	ColHistorical
	ColInterval
	ColWindow
	ColWindowCount
	ColWindowSum
	ColWindowMin
	ColWindowMax
	ColWindowFirst
	ColWindowLast
	ColWindowFirstMs
	ColWindowLastMs
	ColOrigin
)

// The values of ColOrigin. It is null for a reading that has the time of its arrival, and for a gateway's window.
const (
	OriginDevice = 1 // the device supplied the time
	OriginImport = 2
)

// ColReplaced is in no schema, and is never stored. A reader sets it on the rows that another with their time replaces.
const ColReplaced = columnsMax - 1

// Readings is the schema of the table of readings. Its ids, names and types never change.
var Readings = &Schema{Columns: []Column{
	ColValue:         {4, "value", Float, "The value, if it is a number."},
	ColInteger:       {5, "integer", Int, "The exact value of an integer that is too large for the column value."},
	ColBoolean:       {6, "boolean", Bool, "The value, if it is a boolean."},
	ColText:          {7, "text", Text, "The value, if it is text. Also the digits of an integer of 2^63 or more."},
	ColUnit:          {8, "unit", Text, "The unit of the value."},
	ColQuality:       {9, "quality", Text, "The quality, as the device reported it."},
	ColLabels:        {10, "labels", Text, "The labels of the reading, as a JSON object."},
	ColNanos:         {11, "nanos", Int, "Nanoseconds to add to the time, from 1 to 999."},
	ColUnitInferred:  {12, "unit_inferred", Bool, "True if the unit is guessed from a name."},
	ColHistorical:    {13, "historical", Bool, "True if the device marked the value as not current."},
	ColInterval:      {14, "interval_ms", Int, "How long the gateway may hold back the next reading."},
	ColWindow:        {15, "window_ms", Int, "The length of a gateway's window. The value is its mean."},
	ColWindowCount:   {16, "window_count", Int, "The number of readings in the window."},
	ColWindowSum:     {17, "window_sum", Float, "The sum of the readings in the window."},
	ColWindowMin:     {18, "window_min", Float, "The lowest reading in the window."},
	ColWindowMax:     {19, "window_max", Float, "The highest reading in the window."},
	ColWindowFirst:   {20, "window_first", Float, "The first reading in the window."},
	ColWindowLast:    {21, "window_last", Float, "The last reading in the window."},
	ColWindowFirstMs: {22, "window_first_ms", Int, "The time of the first reading, after the start of the window."},
	ColWindowLastMs:  {23, "window_last_ms", Int, "The time of the last reading, after the start of the window."},
	ColOrigin:        {24, "origin", Int, "1 if the device supplied the time, 2 if the reading was imported."},
}}

// exactMax is the magnitude from which a float64 cannot distinguish neighbouring integers.
const exactMax = 1 << 53

// SetReading makes r a row of Readings.
func (r *Row) SetReading(in *payload.Reading) {
	r.Reset(in.Time*1000 + int64(in.Nanos/1000))
	r.setValue(in.Value)
	if in.Unit != "" {
		r.SetText(ColUnit, in.Unit)
	}
	if in.Quality != "" {
		r.SetText(ColQuality, in.Quality)
	}
	if len(in.Labels) > 0 {
		r.SetText(ColLabels, labelsText(in.Labels))
	}
	if nanos := in.Nanos % 1000; nanos != 0 {
		r.SetInt(ColNanos, int64(nanos))
	}
	if in.UnitInferred {
		r.SetBool(ColUnitInferred, true)
	}
	if in.Historical {
		r.SetBool(ColHistorical, true)
	}
	if in.Interval != 0 {
		r.SetInt(ColInterval, in.Interval)
	}
	if in.Window != nil {
		r.setWindow(in.Window)
	}
}

func (r *Row) setValue(v payload.Value) {
	f, _ := v.Float()
	switch v.Kind() {
	case payload.Boolean:
		r.SetBool(ColBoolean, f != 0)
	case payload.Text:
		r.SetText(ColText, v.String())
	case payload.Number, payload.Integer:
		r.SetFloat(ColValue, f)
	}
	if v.Kind() == payload.Integer && math.Abs(f) >= exactMax {
		if i, err := strconv.ParseInt(v.Numeral(), 10, 64); err == nil {
			r.SetInt(ColInteger, i)
		} else {
			r.SetText(ColText, v.Numeral())
		}
	}
}

func (r *Row) setWindow(w *payload.Window) {
	r.SetInt(ColWindow, w.Millis)
	r.SetInt(ColWindowCount, w.Count)
	r.SetFloat(ColWindowSum, w.Sum)
	r.SetFloat(ColWindowMin, w.Min)
	r.SetFloat(ColWindowMax, w.Max)
	if w.Ends {
		r.SetFloat(ColWindowFirst, w.First)
		r.SetFloat(ColWindowLast, w.Last)
		r.SetInt(ColWindowFirstMs, w.FirstMs)
		r.SetInt(ColWindowLastMs, w.LastMs)
	}
}

func labelsText(labels []payload.Label) string {
	object := make(map[string]string, len(labels))
	for _, l := range labels {
		object[l.Name] = l.Value
	}
	text, _ := json.Marshal(object) // strings cannot fail
	return string(text)
}

// Number returns the value of a reading as a number, with booleans as 0 or 1. It needs ColValue and ColBoolean.
func (r *Run) Number(i int) (float64, bool) {
	if r.Has(ColValue, i) {
		return math.Float64frombits(r.columns[ColValue][i]), true
	}
	return float64(r.value(ColBoolean, i)), r.Has(ColBoolean, i)
}

// Value returns the value of a reading. A whole number is an integer, whether it was sent as 21 or as 21.0.
func (r *Run) Value(i int) payload.Value {
	f := r.Float(ColValue, i)
	switch {
	case r.Has(ColInteger, i):
		return payload.Int(r.Int(ColInteger, i))
	case r.Has(ColValue, i) && r.Has(ColText, i):
		v, _ := payload.ParseNumber(r.Text(ColText, i))
		return v
	case r.Has(ColValue, i) && f == math.Trunc(f) && math.Abs(f) < exactMax:
		return payload.Int(int64(f))
	case r.Has(ColValue, i):
		return payload.Float(f)
	case r.Has(ColBoolean, i):
		return payload.Bool(r.Bool(ColBoolean, i))
	case r.Has(ColText, i):
		return payload.String(r.Text(ColText, i))
	}
	return payload.Value{}
}

// Reading returns a row of Readings. Of the device it has only the id, and its labels are sorted by name.
func (r *Run) Reading(i int) payload.Reading {
	millis := floorDiv(r.Times[i], 1000)
	out := payload.Reading{
		Time: millis, Nanos: int32((r.Times[i]-millis*1000)*1000 + r.Int(ColNanos, i)),
		DeviceID: r.Device, Measure: r.Measure, Value: r.Value(i),
		Unit: r.Text(ColUnit, i), Quality: r.Text(ColQuality, i), Interval: r.Int(ColInterval, i),
		UnitInferred: r.Bool(ColUnitInferred, i), Historical: r.Bool(ColHistorical, i),
	}
	if r.Has(ColLabels, i) {
		var object map[string]string
		_ = json.Unmarshal([]byte(r.Text(ColLabels, i)), &object) // written by labelsText
		for _, name := range slices.Sorted(maps.Keys(object)) {
			out.Labels = append(out.Labels, payload.Label{Name: name, Value: object[name]})
		}
	}
	if r.Has(ColWindow, i) {
		out.Window = &payload.Window{
			Millis: r.Int(ColWindow, i), Count: r.Int(ColWindowCount, i),
			Sum: r.Float(ColWindowSum, i), Min: r.Float(ColWindowMin, i), Max: r.Float(ColWindowMax, i),
			Ends: r.Has(ColWindowFirst, i), First: r.Float(ColWindowFirst, i), Last: r.Float(ColWindowLast, i),
			FirstMs: r.Int(ColWindowFirstMs, i), LastMs: r.Int(ColWindowLastMs, i),
		}
	}
	return out
}

func floorDiv(a, b int64) int64 {
	if a%b < 0 {
		return a/b - 1
	}
	return a / b
}
