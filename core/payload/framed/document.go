package framed

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"math"
	"math/big"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/core/payload"
	"sluice/core/serde"
)

// builder converts a value of the form serde.Lenient to a document whose nodes have their declared types.
type builder struct {
	// open is set for JSON Schema, where a string outside the declared properties has no declared type.
	open   bool
	fields int
	err    error
}

var anyType = &serde.Type{}

func (b *builder) node(v any, t *serde.Type, depth int) payload.Node {
	if b.fields++; b.fields > payload.FieldsMax {
		b.err = payload.ErrTooManyFields
	}
	if b.err != nil {
		return payload.Node{}
	}
	if misfits(v, t) {
		return payload.Node{Shape: payload.Invalid, Value: payload.String(string(serde.AppendJSON(nil, v)))}
	}
	switch v := v.(type) {
	case json.Number:
		n := scalar(v)
		if f, _ := n.Value.Float(); t.Kind == serde.Float64 && math.Abs(f) < 1<<53 { // a larger integer stays exact
			n.Value = payload.Float(f)
		}
		return n
	case serde.Object:
		if n, ok := wellKnown(v, t); ok {
			return n
		}
		return b.object(v, t, depth+1)
	case []any:
		n := b.container(payload.Array, len(v), depth+1)
		for i := range n.Children {
			n.Children[i] = b.node(v[i], cmp.Or(t.Elem, anyType), depth+1)
		}
		return n
	case nil:
		if isTimestamp(t) {
			return payload.Node{Declared: payload.DeclaredTime}
		}
		return payload.Node{}
	case string:
		switch {
		case t.Kind == serde.Enum:
			return text(v, payload.DeclaredEnum)
		case b.open && !slices.Contains([]serde.Kind{serde.String, serde.UUID, serde.JSONText, serde.Timestamp}, t.Kind):
			return text(v, payload.Undeclared)
		case t.Kind == serde.Timestamp: // it does not fit, which the reader of times reports
			return text(v, payload.DeclaredTime)
		}
		return text(v, payload.DeclaredText)
	}
	return scalar(v)
}

// misfits reports whether a value still has its underlying type, whose numbers would become wrong readings.
func misfits(v any, t *serde.Type) bool {
	switch v.(type) {
	case int32, int64, json.Number, serde.Object:
		return isTimestamp(t) || slices.Contains([]serde.Kind{serde.Date, serde.TimeOfDay, serde.Duration, serde.Decimal},
			t.Kind)
	}
	return false
}

func isTimestamp(t *serde.Type) bool {
	return t.Kind == serde.Timestamp || t.Kind == serde.LocalTimestamp
}

func (b *builder) container(shape payload.Shape, size, depth int) payload.Node {
	if depth > payload.DepthMax {
		b.err = payload.ErrTooDeep
	}
	return payload.Node{Shape: shape, Children: make([]payload.Node, size)}
}

func (b *builder) object(o serde.Object, t *serde.Type, depth int) payload.Node {
	n := b.container(payload.Object, len(o), depth)
	var absent map[string]*serde.Type // a JSON document has any of the fields, in any order
	if b.open && len(t.Fields) > 0 {
		absent = make(map[string]*serde.Type, len(t.Fields))
		for _, f := range t.Fields {
			absent[f.Name] = f.Type
		}
		b.fields += len(t.Fields) / 16 // many small objects of a wide schema would take long
	}
	for i, m := range o {
		declared := cmp.Or(absent[m.Name], t.Elem, anyType)
		if delete(absent, m.Name); !b.open && i < len(t.Fields) {
			declared = t.Fields[i].Type
		}
		n.Children[i] = b.node(m.Value, declared, depth)
		n.Children[i].Key = m.Name
	}
	// Which timestamp is the only one depends on the schema, and not on those that a document happens to have.
	for _, f := range t.Fields {
		if absent[f.Name] != nil && isTimestamp(f.Type) {
			n.Children = append(n.Children, payload.Node{Key: f.Name, Declared: payload.DeclaredTime})
		}
	}
	return n
}

func text(s string, declared payload.Declared) payload.Node {
	return payload.Node{Shape: payload.Scalar, Declared: declared, Value: payload.String(s)}
}

func scalar(v any) payload.Node {
	n := payload.Node{Shape: payload.Scalar, Declared: payload.DeclaredNumber}
	switch v := v.(type) {
	case bool:
		n.Value, n.Declared = payload.Bool(v), payload.Undeclared
	case int32:
		n.Value = payload.Int(int64(v))
	case int64:
		n.Value = payload.Int(v)
	case uint64:
		n.Value = payload.Uint(v)
	case float32:
		n.Value = payload.Float32(v)
	case float64:
		n.Value = payload.Float(v)
	case json.Number:
		n.Value, _ = payload.ParseNumber(string(v)) // it is valid
	case serde.Scaled:
		n.Value, _ = payload.ParseNumber(v.String()) // it is valid
	case time.Duration:
		n.Value, n.Declared = payload.Float(float64(v)/float64(time.Second)), payload.DeclaredDuration
	case time.Time:
		return text(v.Format(time.RFC3339Nano), payload.DeclaredTime)
	case serde.LocalTime:
		return text(v.String(), payload.DeclaredLocalTime)
	case serde.Clock:
		return text(v.String(), payload.DeclaredClock)
	case serde.Days:
		return text(v.Time().Format(time.DateOnly), payload.DeclaredText)
	case []byte:
		return text(base64.StdEncoding.EncodeToString(v), payload.DeclaredText)
	}
	return n
}

// wellKnown converts the messages that are one value as a reading, but have several parts as a column.
func wellKnown(o serde.Object, t *serde.Type) (payload.Node, bool) {
	switch t.Name {
	case "google.type.Money":
		currency, _ := member(o, "currency_code").(string)
		nanos := new(big.Int).Mul(big.NewInt(integer(o, "units")), big.NewInt(1e9))
		amount := scalar(serde.Scaled{Unscaled: nanos.Add(nanos, big.NewInt(integer(o, "nanos"))), Scale: 9})
		unit := text(currency, payload.DeclaredText)
		amount.Key, unit.Key = "value", "unit"
		return payload.Node{Shape: payload.Object, Children: []payload.Node{amount, unit}}, true
	case "google.type.DateTime":
		return dateTime(o), true
	}
	return payload.Node{}, false
}

func dateTime(o serde.Object) payload.Node {
	field := func(name string) int { return int(integer(o, name)) }
	in := func(zone *time.Location) time.Time {
		return time.Date(field("year"), time.Month(field("month")), field("day"), field("hours"), field("minutes"),
			field("seconds"), field("nanos"), zone)
	}
	if offset, ok := member(o, "utc_offset").(time.Duration); ok {
		return scalar(in(time.UTC).Add(-offset))
	}
	named, _ := member(o, "time_zone").(serde.Object)
	id, _ := member(named, "id").(string)
	if zone := zoneOf(id); zone != nil {
		return scalar(in(zone).UTC())
	}
	return scalar(serde.LocalTime{Time: in(time.UTC)})
}

// zones has the time zones that were found, by name.
var zones sync.Map

// zoneOf returns a zone of the IANA database, or nil.
func zoneOf(id string) *time.Location {
	if zone, ok := zones.Load(id); ok {
		return zone.(*time.Location)
	}
	if id == "" || id == "Local" || path.Clean(id) != id { // other spellings of a path would fill the cache
		return nil
	}
	zone, err := time.LoadLocation(id)
	if err == nil {
		zones.Store(strings.Clone(id), zone)
	}
	return zone
}

func member(o serde.Object, name string) any {
	v, _ := o.Get(name)
	return v
}

func integer(o serde.Object, name string) int64 {
	if short, ok := member(o, name).(int32); ok {
		return int64(short)
	}
	long, _ := member(o, name).(int64)
	return long
}
