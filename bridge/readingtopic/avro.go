package readingtopic

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/binary"
	"math"
	"strconv"

	"sluice/core/payload"
	"sluice/core/serde"
)

// AvroSchema is the schema of the readings topic in the format avro. A later release may only add fields with defaults.
//
//go:embed reading.avsc
var AvroSchema string

// Registry registers a schema, or finds it if it is registered, and returns its id.
type Registry interface {
	Register(ctx context.Context, subject string, d serde.Definition) (int32, error)
}

// registerSchema runs for each session, because the cluster, and with it the id, may have been replaced.
func (s *session) registerSchema(ctx context.Context) (err error) {
	if s.o.Avro != nil {
		s.schemaID, err = s.o.Avro.Register(ctx, s.o.Topic+"-value", serde.Definition{Type: serde.Avro, Text: AvroSchema})
	}
	return err
}

// avroWriter appends the fields of AvroSchema.
type avroWriter []byte

func (w *avroWriter) long(v int64) { *w = binary.AppendVarint(*w, v) }

func (w *avroWriter) text(s string) {
	w.long(int64(len(s)))
	*w = append(*w, s...)
}

// branch selects null or the value in a union, and returns present.
func (w *avroWriter) branch(present bool) bool {
	if present {
		w.long(1)
	} else {
		w.long(0)
	}
	return present
}

func (w *avroWriter) optionalLong(v int64, present bool) {
	if w.branch(present) {
		w.long(v)
	}
}

func (w *avroWriter) optionalDouble(v float64, present bool) {
	if w.branch(present) {
		*w = binary.LittleEndian.AppendUint64(*w, math.Float64bits(v))
	}
}

func (w *avroWriter) optionalText(s string, present bool) {
	if w.branch(present) {
		w.text(s)
	}
}

func (w *avroWriter) value(v payload.Value) {
	w.text(v.Kind().String())
	w.optionalDouble(v.Float())
	if v.Kind() != payload.Integer {
		w.branch(false)
		w.optionalText(v.String(), v.Kind() == payload.Text)
		return
	}
	exact, err := strconv.ParseInt(v.Numeral(), 10, 64)
	w.optionalLong(exact, err == nil)
	w.optionalText(v.Numeral(), err != nil)
}

// appendAvro appends a reading in Avro's binary encoding.
func appendAvro(dst []byte, r *payload.Reading) []byte {
	w := avroWriter(dst)
	w.long(r.Time)
	w.text(r.Device)
	w.text(r.Measure)
	w.value(r.Value)
	for _, text := range [...]string{r.Unit, r.Zone, r.Name, r.Quality} {
		w.optionalText(text, text != "")
	}
	position := cmp.Or(r.Position, &payload.Position{})
	w.optionalDouble(position.Lat, r.Position != nil)
	w.optionalDouble(position.Lon, r.Position != nil)
	if w = append(w, 0); r.Historical {
		w[len(w)-1] = 1
	}
	if len(r.Labels) > 0 {
		w.long(int64(len(r.Labels)))
	}
	for _, l := range r.Labels {
		w.text(l.Name)
		w.text(l.Value)
	}
	w.long(0)
	w.optionalLong(r.Interval, r.Interval > 0)
	window := cmp.Or(r.Window, &payload.Window{})
	w.optionalLong(window.Millis, r.Window != nil)
	w.optionalLong(window.Count, r.Window != nil)
	for _, v := range [...]float64{window.Min, window.Max, window.Sum} {
		w.optionalDouble(v, r.Window != nil)
	}
	w.optionalDouble(window.First, window.Ends)
	w.optionalDouble(window.Last, window.Ends)
	w.optionalLong(window.FirstMs, window.Ends)
	w.optionalLong(window.LastMs, window.Ends)
	w.optionalLong(int64(r.Nanos), r.Nanos != 0)
	return w
}
