package senml

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/cbor"
	"sluice/core/payload/json"
	"sluice/core/payload/timestamp"
)

const (
	// versionMax is the version of RFC 8428. A pack with a higher one must be rejected (section 4.4).
	versionMax = 10
	// relativeMax is the limit below which a time is relative to the present (section 4.5.3).
	relativeMax = 1 << 28
)

// Record is a resolved SenML record (RFC 8428, section 4.6): it has a full name, an absolute time in seconds, and no
// base fields.
type Record struct {
	Name        string   `json:"n"`
	Unit        string   `json:"u,omitempty"`
	Time        float64  `json:"t"`
	Value       *float64 `json:"v,omitempty"`
	StringValue *string  `json:"vs,omitempty"`
	BoolValue   *bool    `json:"vb,omitempty"`
	DataValue   *string  `json:"vd,omitempty"` // base64url, as in SenML JSON
	Sum         *float64 `json:"s,omitempty"`
	UpdateTime  *float64 `json:"ut,omitempty"`
}

// Parse resolves a pack strictly: any invalid record is an error. Relative times count from now.
func Parse(isCBOR bool, data []byte, now time.Time) ([]Record, error) {
	entries, err := parse(isCBOR, data)
	if err != nil {
		return nil, err
	}
	out := make([]Record, len(entries))
	for i := range entries {
		if err := entries[i].check(); err != nil {
			return nil, fmt.Errorf("senml record %d: %w", entries[i].index, err)
		}
		out[i] = entries[i].record(now)
	}
	return out, nil
}

// Measures returns the measure of each record that Parse returns, or nil if the pack has only one name. A gateway that
// splits a pack stores it in payload.HeaderMeasure, because a record alone does not show that it had neighbours.
func Measures(isCBOR bool, data []byte) []string {
	entries, err := parse(isCBOR, data)
	if err != nil {
		return nil
	}
	n := survey(entries)
	if n.oneName {
		return nil
	}
	out := make([]string, len(entries))
	for i := range entries {
		out[i] = n.cityMeasure(&entries[i])
	}
	return out
}

func parse(isCBOR bool, data []byte) ([]entry, error) {
	var syntax payload.Syntax = json.Format{}
	if isCBOR {
		syntax = cbor.Format{}
	}
	pack, err := syntax.ParseIn(new(payload.Arena), data)
	if err != nil {
		return nil, fmt.Errorf("the payload is not SenML: %w", err)
	}
	return resolve(pack, nil)
}

// entry is a record with the base fields applied.
type entry struct {
	index            int
	base, name, unit string
	time             float64       // seconds, possibly relative
	value, sum       payload.Value // value is a number, a boolean or text
	data             *payload.Node
	updateTime       *payload.Node
	err              error         // the record has no usable value
	flaw             error         // the record violates RFC 8428, but its value is usable
	date             *payload.Node // a time that is written as text
}

// versionSecondaryUnits is version 10 with the feature bit for the units of RFC 8798, such as kWh (RFC 9100). Units are
// stored as they are sent, so it needs nothing else.
const versionSecondaryUnits = 26

// labels are the fields of one record (RFC 8428, table 4).
type labels struct {
	bn, bt, bu, bv, bs, bver, n, u, v, vs, vb, s, t, ut, vd *payload.Node

	unknown string
}

// slot returns where the field with a JSON or CBOR label is stored, or nil.
func (l *labels) slot(key string) **payload.Node {
	switch key {
	case "bn", "-2":
		return &l.bn
	case "bt", "-3":
		return &l.bt
	case "bu", "-4":
		return &l.bu
	case "bv", "-5":
		return &l.bv
	case "bs", "-6":
		return &l.bs
	case "bver", "-1":
		return &l.bver
	case "n", "0":
		return &l.n
	case "u", "1":
		return &l.u
	case "v", "2":
		return &l.v
	case "vs", "3":
		return &l.vs
	case "vb", "4":
		return &l.vb
	case "s", "5":
		return &l.s
	case "t", "6":
		return &l.t
	case "ut", "7":
		return &l.ut
	case "vd", "8":
		return &l.vd
	}
	if lower := strings.ToLower(key); lower != key {
		return l.slot(lower)
	}
	return nil
}

// read stores the fields of a record.
func (l *labels) read(n *payload.Node) {
	for i := range n.Children {
		child := &n.Children[i]
		if slot := l.slot(child.Key); slot == nil {
			if l.unknown == "" || strings.HasSuffix(child.Key, "_") {
				l.unknown = child.Key
			}
		} else if child.Shape != payload.Null {
			*slot = child
		}
	}
}

var (
	errNotPack       = errors.New("the payload is not SenML: it must be an array of records")
	errNameType      = errors.New("not SenML: the name is not a string")
	errTimeType      = errors.New("not SenML: the time is not a number")
	errNoMeasurement = errors.New("the SenML payload has no measurement")
)

// resolve applies the base fields and appends the records that have a value to out.
func resolve(pack *payload.Node, out []entry) ([]entry, error) {
	if pack == nil || pack.Shape != payload.Array {
		return nil, errNotPack
	}
	var base labels
	for i := range pack.Children {
		if pack.Children[i].Shape != payload.Object {
			out = append(out, entry{index: i, err: errors.New("not an object")})
			continue
		}
		var l labels
		l.read(&pack.Children[i])
		if version, _ := l.bver.Float(); version > versionMax && version != versionSecondaryUnits {
			return nil, fmt.Errorf("senml record %d: version %v is not supported; the highest supported version is %d",
				i, version, versionMax)
		}
		base.bn, base.bt, base.bu = cmp.Or(l.bn, base.bn), cmp.Or(l.bt, base.bt), cmp.Or(l.bu, base.bu)
		base.bv, base.bs = cmp.Or(l.bv, base.bv), cmp.Or(l.bs, base.bs)
		e := base.apply(&l)
		if e.index = i; e.err != nil || e.value.Kind() != payload.None || e.sum.Kind() != payload.None || e.data != nil {
			out = append(out, e)
		}
	}
	if len(out) == 0 {
		return nil, errNoMeasurement
	}
	return out, nil
}

func (base *labels) apply(l *labels) entry {
	e := entry{base: base.bn.Text(), name: l.n.Text(), unit: cmp.Or(l.u.Text(), base.bu.Text())}
	e.data, e.updateTime = l.vd, l.ut
	if len(e.base)+len(e.name) > payload.NameBytesMax {
		return entry{err: fmt.Errorf("name is longer than %d bytes", payload.NameBytesMax)}
	}
	if l.n != nil && l.n.Value.Kind() != payload.Text {
		e.flaw = errNameType
	}
	e.setTime(base.bt, l.t)
	switch {
	case l.v != nil, l.bv != nil && l.n != nil && l.vs == nil && l.vb == nil && l.vd == nil:
		e.value = e.add(base.bv, l.v)
	case l.vb != nil:
		f, _ := e.add(nil, l.vb).Float()
		e.value = payload.Bool(f != 0)
	case l.vs != nil:
		e.value = payload.String(l.vs.Text())
	}
	if l.s != nil {
		e.sum = e.add(base.bs, l.s)
	}
	if strings.HasSuffix(l.unknown, "_") {
		e.err = fmt.Errorf("unknown mandatory field %q", payload.Abbreviate(l.unknown))
	}
	return e
}

// setTime adds the base time and the time. Some devices write a date instead of a number.
func (e *entry) setTime(base, own *payload.Node) {
	for _, n := range [...]*payload.Node{base, own} {
		if seconds, ok := n.Float(); ok {
			e.time += seconds
		} else if n != nil {
			e.date, e.flaw = n, errTimeType
		}
	}
}

// add returns the sum of a base field and a field, either of which may be missing. A lone integer stays exact.
func (e *entry) add(base, own *payload.Node) payload.Value {
	sum := payload.Int(0)
	for _, n := range [...]*payload.Node{base, own} {
		if n == nil {
			continue
		}
		v, _, ok := n.Numeric()
		if !ok {
			e.err = fmt.Errorf("field %q is not a number", n.Key)
		} else if sum == payload.Int(0) {
			sum = v
		} else {
			a, _ := sum.Float()
			b, _ := v.Float()
			sum = payload.Float(a + b)
		}
	}
	return sum
}

func (e *entry) check() error {
	if err := cmp.Or(e.err, e.flaw); err != nil {
		return err
	}
	if e.base == "" && e.name == "" {
		return errors.New("no name")
	}
	value, _ := e.value.Float()
	sum, _ := e.sum.Float()
	update, _ := e.updateTime.Float()
	for _, f := range [...]float64{value, sum, update, e.time} {
		if math.IsNaN(f) || math.IsInf(f, 0) {
			return errors.New("a number is not finite")
		}
	}
	return nil
}

func (e *entry) seconds(now time.Time) float64 {
	if e.time < relativeMax {
		return e.time + float64(now.UnixMilli())/1000
	}
	return e.time
}

func (e *entry) record(now time.Time) Record {
	r := Record{Name: payload.CleanText(e.base + e.name), Unit: payload.CleanText(e.unit), Time: e.seconds(now)}
	switch f, _ := e.value.Float(); e.value.Kind() {
	case payload.Number, payload.Integer:
		r.Value = &f
	case payload.Boolean:
		r.BoolValue = new(f != 0)
	case payload.Text:
		r.StringValue = new(e.value.String())
	}
	if f, ok := e.sum.Float(); ok {
		r.Sum = &f
	}
	if f, ok := e.updateTime.Float(); ok {
		r.UpdateTime = &f
	}
	if e.data != nil {
		r.DataValue = new(e.data.Value.String())
	}
	return r
}

// Time converts a resolved time. It accepts devices that write another unit than seconds, and rejects the time of a
// clock that is not set.
func Time(seconds float64, arrival time.Time) (time.Time, error) {
	if math.Abs(seconds) < 1e12 {
		if t, err := timestamp.Check(time.UnixMilli(int64(math.Round(seconds*1000))), arrival); err == nil {
			return t, nil
		}
	}
	return timestamp.FromNumber(seconds, arrival)
}
