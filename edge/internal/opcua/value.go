package opcua

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/gopcua/opcua/ua"

	"sluice/core/payload"
)

// elementsMax limits the series of one array. A longer one is a waveform, not a set of measures.
// Limit: Elements of an OPC UA array.
const elementsMax = 256

// appendReadings appends a reading for a scalar, or one for each element or member. They lack a time and a device.
func (p *point) appendReadings(dst []payload.Reading, v *ua.DataValue) []payload.Reading {
	r := payload.Reading{Measure: p.name, Unit: p.unit}
	if v.Status>>16 != 0 {
		name := status(v.Status).name()
		r.Quality = strings.ToLower(name[:1]) + name[1:] // as payload.Reading.IsBad expects it
	}
	switch variant := v.Value; {
	case isBad(v.Status):
		return append(dst, r)
	case variant == nil || variant.Value() == nil:
		return append(dst, fault(r, "the server sent no value"))
	case !variant.Has(ua.VariantArrayValues):
		return p.appendValue(dst, r, variant.Value())
	case variant.ArrayLength() > elementsMax:
		return append(dst, fault(r, fmt.Sprintf("the array has more than %d elements", elementsMax)))
	}
	return p.appendElements(dst, r, reflect.ValueOf(v.Value.Value()), max(1, len(v.Value.ArrayDimensions())))
}

func (p *point) appendElements(dst []payload.Reading, r payload.Reading, v reflect.Value, rank int) []payload.Reading {
	if rank == 0 || v.Kind() != reflect.Slice {
		return p.appendValue(dst, r, v.Interface())
	}
	for i, name := 0, r.Measure; i < v.Len(); i++ {
		r.Measure = name + "." + strconv.Itoa(i)
		dst = p.appendElements(dst, r, v.Index(i), rank-1)
	}
	return dst
}

// appendValue appends a reading for a scalar, or one for each member of a structure that has been unpacked.
func (p *point) appendValue(dst []payload.Reading, r payload.Reading, v any) []payload.Reading {
	object, ok := v.(*ua.ExtensionObject)
	if !ok || object.TypeID.NodeID.Namespace() == 0 {
		return append(dst, p.reading(r, v))
	}
	members, ok := object.Value.([]member)
	if err, failed := object.Value.(error); failed {
		return append(dst, fault(r, err.Error()))
	} else if !ok {
		return append(dst, fault(r, "the type is not supported: the server has no DataTypeDefinition of the structure"))
	}
	for _, m := range members {
		one := r
		one.Measure += m.path
		if len(one.Measure) > payload.NameBytesMax {
			return append(dst, fault(r, fmt.Sprintf("a member's name has more than %d bytes", payload.NameBytesMax)))
		}
		dst = append(dst, p.reading(one, m.value))
	}
	return dst
}

func (p *point) reading(r payload.Reading, v any) payload.Reading {
	if r.Value = scalar(v); r.Value.Kind() == payload.None {
		return fault(r, "the type is not supported: it must be a number, boolean, text or time")
	}
	if reason := r.Check(); reason != "" {
		return fault(r, reason)
	}
	r.Value = p.states.Name(r.Value)
	return r
}

func fault(r payload.Reading, reason string) payload.Reading {
	r.Value, r.Quality, r.Labels = payload.Value{}, payload.QualityBad, payload.WithLabel(nil, "error", reason)
	return r
}

// problem returns why a reading has no value, or "".
func problem(r *payload.Reading) string {
	switch {
	case len(r.Labels) > 0:
		return r.Labels[0].Value
	case r.IsBad():
		return "B" + r.Quality[1:]
	}
	return ""
}

// scalar returns a value of kind None for a type that is not supported.
func scalar(v any) payload.Value {
	switch v := v.(type) {
	case float64:
		return payload.Float(v)
	case float32:
		return payload.Float32(v)
	case bool:
		return payload.Bool(v)
	case int8, int16, int32, int64:
		return payload.Int(reflect.ValueOf(v).Int())
	case uint8, uint16, uint32, uint64, ua.StatusCode:
		return payload.Uint(reflect.ValueOf(v).Uint())
	case string:
		return payload.String(payload.CleanText(v))
	case *ua.LocalizedText:
		return scalar(v.Text)
	case time.Time:
		return payload.String(v.UTC().Format(time.RFC3339Nano))
	case *ua.Variant:
		return scalar(v.Value())
	}
	return payload.Value{}
}

// sourceTime returns the source timestamp, or else the server's, or else the zero time.
func sourceTime(v *ua.DataValue) time.Time {
	for _, t := range [...]time.Time{v.SourceTimestamp, v.ServerTimestamp} {
		if isKnown(t) {
			return t
		}
	}
	return time.Time{}
}

// isKnown is false for the ends of the range of timestamps.
func isKnown(t time.Time) bool { return t.Unix() > 0 && t.Year() < 9999 }

// compare orders two numbers exactly, also 64-bit integers.
func compare(a, b payload.Value) int { return exact(a).Cmp(exact(b)) }

func exact(v payload.Value) *big.Float {
	if n, ok := new(big.Int).SetString(v.Numeral(), 10); ok && v.Kind() == payload.Integer {
		return new(big.Float).SetInt(n)
	}
	f, _ := v.Float()
	return big.NewFloat(f)
}

// The hash is FNV-1a. It is part of the journal's format.
const (
	hashSeed  = 14695981039346656037
	hashPrime = 1099511628211
)

func hashText(h uint64, s string) uint64 {
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * hashPrime
	}
	return h * hashPrime // a NUL ends the text
}

func hashNumber(h, n uint64) uint64 {
	for range 8 {
		h, n = (h^n&0xFF)*hashPrime, n>>8
	}
	return h
}

// mark identifies a sample: its upper half is a hash of the time, and its lower half of the values and the quality.
type mark uint64

func markOf(at time.Time, readings []payload.Reading) mark {
	h := uint64(hashSeed)
	for i := range readings {
		r := &readings[i]
		if f, _ := r.Value.Float(); r.Value.Kind() == payload.Number {
			h = hashNumber(h, math.Float64bits(f))
		} else {
			h = hashText(h, r.Value.String())
		}
		h = hashText(h, r.Quality)
	}
	return mark(hashNumber(hashSeed, uint64(at.UnixMicro()))<<32 | (h^h>>32)&math.MaxUint32)
}

func (m mark) sameValue(other mark) bool { return uint32(m) == uint32(other) }
func (m mark) sameTime(other mark) bool  { return m>>32 == other>>32 }

// Sample is a value as the gateway would store it.
type Sample struct {
	payload.Reading
	Node    string
	Problem string // why there is no value
}

// listError marks an error in a point list.
type listError struct{ error }

func (e listError) Unwrap() error { return e.error }

// InvalidList distinguishes the error from those of the server.
func (listError) InvalidList() {}

// Read reads all points of a valid server once. The client certificate is that of the gateway in dataDir.
func (s *Server) Read(ctx context.Context, dataDir string) (samples []Sample, err error) {
	list, err := loadPoints(s.Points)
	if err != nil {
		return nil, listError{err}
	}
	err = s.visit(ctx, dataDir, func(c *session) error {
		if err := c.learnPoints(ctx, list.points); err != nil {
			return err
		}
		return c.read(ctx, len(list.points), func(i int) *ua.ReadValueID { return valueOf(c.node(&list.points[i])) },
			func(i int, v *ua.DataValue, now time.Time) error {
				for _, r := range list.points[i].appendReadings(nil, c.unpack(v)) {
					r.SetTime(cmp.Or(sourceTime(v), now))
					samples = append(samples, Sample{r, list.points[i].node, problem(&r)})
				}
				return nil
			})
	})
	return samples, err
}
