package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"
	"time"

	"sluice/core/serde"
)

var errTruncated = errors.New("the data ends unexpectedly")

func (s *schema) Decode(data []byte) (serde.Value, error) { return s.DecodeAs(serde.Plain, data) }

func (s *schema) DecodeAs(form serde.Form, data []byte) (serde.Value, error) {
	d := decoder{rest: data, budget: serde.NewBudget(len(data)), form: form, trial: encoder{stepsMax: encodeStepsMax}}
	root, v, err := d.root(s.root)
	if err == nil && len(d.rest) > 0 {
		err = fmt.Errorf("%d unexpected bytes follow the value", len(d.rest))
	}
	if err != nil {
		return serde.Value{}, err
	}
	return serde.Value{Type: s.typeOf(root, form), Data: v}, nil
}

type decoder struct {
	rest   []byte
	budget serde.Budget
	form   serde.Form
	trial  encoder // see reversible
}

// root returns the whole value and its type. A union at the top lists the kinds of events in a topic, so the name of
// the branch is part of the data.
func (d *decoder) root(n *node) (_ *node, v any, err error) {
	if i, size := binary.Varint(d.rest); d.form != serde.Plain && n.nonNull() == nil && size > 0 && i >= 0 &&
		i < int64(len(n.branches)) {
		switch b := n.branches[i]; {
		case d.form == serde.Reversible && b.full != "":
			d.rest = d.rest[size:]
			v, err = d.value(b, 1)
			return n, serde.Object{{Name: b.full, Value: v}}, err
		case d.form == serde.Typed, d.form == serde.Lenient && n.alike[b.fieldNames] < 2:
			d.rest, n = d.rest[size:], b
		}
	}
	v, err = d.value(n, 0)
	return n, v, err
}

func (d *decoder) long() (int64, error) {
	v, size := binary.Varint(d.rest)
	switch {
	case size == 0:
		return 0, errTruncated
	case size < 0:
		return 0, errors.New("a variable-length integer has more than 64 bits")
	}
	d.rest = d.rest[size:]
	return v, nil
}

func (d *decoder) take(size int64) ([]byte, error) {
	if size < 0 || size > int64(len(d.rest)) {
		return nil, errTruncated
	}
	taken := d.rest[:size]
	d.rest = d.rest[size:]
	return taken, nil
}

func (d *decoder) bytes() ([]byte, error) {
	size, err := d.long()
	if err != nil {
		return nil, err
	}
	return d.take(size)
}

func (d *decoder) text() (string, error) {
	data, err := d.bytes()
	return strings.ToValidUTF8(string(data), "\uFFFD"), err
}

// choice reads the index of one of count symbols or branches.
func (d *decoder) choice(n *node, count int) (int64, error) {
	i, err := d.long()
	if err == nil && (i < 0 || i >= int64(count)) {
		err = fmt.Errorf("union branch or enum index %d is out of range for %s", i, n)
	}
	return i, err
}

func (d *decoder) value(n *node, depth int) (any, error) {
	v, err := d.underlying(n, depth)
	if err != nil {
		return nil, err
	}
	return n.declared.Decode(v, d.form, &d.budget)
}

func (d *decoder) underlying(n *node, depth int) (any, error) {
	if depth > serde.DepthMax {
		return nil, serde.ErrTooDeep
	}
	switch n.kind {
	case "null":
		return nil, nil
	case "boolean", "float", "double":
		return d.fixedWidth(n.kind)
	case "int", "long":
		return d.integer(n)
	case "string":
		return d.text()
	case "bytes", "fixed":
		return d.binary(n)
	case "enum":
		i, err := d.choice(n, len(n.symbols))
		if err != nil {
			return nil, err
		}
		return n.symbols[i], d.budget.Spend(0, len(n.symbols[i]))
	case "union":
		return d.union(n, depth)
	case "record":
		return d.record(n, depth+1)
	case "array":
		return d.array(n, depth+1)
	}
	return d.entries(n, depth+1)
}

// union returns the value of the branch. It names a record that only its name distinguishes from another branch.
func (d *decoder) union(n *node, depth int) (any, error) {
	i, err := d.choice(n, len(n.branches))
	if err != nil {
		return nil, err
	}
	b := n.branches[i]
	if n.alike[b.fieldNames] < 2 {
		v, err := d.value(b, depth)
		if err == nil && d.form == serde.Reversible {
			v = d.reversible(n, i, v)
		}
		return v, err
	}
	if err := d.budget.Spend(1, len(b.full)); err != nil {
		return nil, err
	}
	v, err := d.value(b, depth+1)
	return serde.Object{{Name: b.full, Value: v}}, err
}

func (d *decoder) fixedWidth(kind string) (any, error) {
	size := int64(1)
	switch kind {
	case "float":
		size = 4
	case "double":
		size = 8
	}
	switch data, err := d.take(size); {
	case err != nil:
		return nil, err
	case kind == "float":
		return math.Float32frombits(binary.LittleEndian.Uint32(data)), nil
	case kind == "double":
		return math.Float64frombits(binary.LittleEndian.Uint64(data)), nil
	case data[0] > 1:
		return nil, fmt.Errorf("a boolean has the value %d instead of 0 or 1", data[0])
	default:
		return data[0] == 1, nil
	}
}

func (d *decoder) integer(n *node) (any, error) {
	switch v, err := d.long(); {
	case err != nil:
		return nil, err
	case n.kind == "int" && v != int64(int32(v)):
		return nil, fmt.Errorf("%d is out of range for an int", v)
	case n.logical == "date":
		return serde.Days(v), nil
	case n.kind == "int":
		return int32(v), nil
	case n.logical == "timestamp-millis":
		return time.UnixMilli(v).UTC(), nil
	case n.logical == "timestamp-micros":
		return time.UnixMicro(v).UTC(), nil
	case n.logical == "timestamp-nanos":
		return time.Unix(0, v).UTC(), nil
	default:
		return v, nil
	}
}

func (d *decoder) binary(n *node) (_ any, err error) {
	var data []byte
	if n.kind == "fixed" {
		data, err = d.take(int64(n.size))
	} else {
		data, err = d.bytes()
	}
	switch {
	case err != nil:
		return nil, err
	case n.logical == "uuid":
		return serde.ID{GUID: [16]byte(data)}.String(), nil
	case n.logical != "decimal":
		return slices.Clone(data), nil
	case len(data) > precisionMax:
		return nil, fmt.Errorf("a decimal value of %d bytes is too large to decode", len(data))
	}
	unscaled := new(big.Int).SetBytes(data)
	if len(data) > 0 && data[0] >= 0x80 {
		unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))))
	}
	return serde.Scaled{Unscaled: unscaled, Scale: n.scale}, d.budget.Spend(1, n.scale)
}

func (d *decoder) record(n *node, depth int) (any, error) {
	if err := d.budget.Spend(len(n.fields), 0); err != nil {
		return nil, err
	}
	record := make(serde.Object, len(n.fields))
	for i, f := range n.fields {
		v, err := d.value(f.typ, depth)
		if err == nil {
			err = d.budget.Spend(0, len(f.name))
		}
		if err != nil {
			return nil, serde.InField(f.name, err)
		}
		record[i] = serde.Member{Name: f.name, Value: v}
	}
	return record, nil
}

// blocks calls item for each item of an array or map. Nothing is allocated by the counts, which the data only claims.
func (d *decoder) blocks(item func() error) error {
	for {
		count, err := d.long()
		if count < 0 { // the block's size follows
			count = -max(count, -math.MaxInt64)
			_, err = d.long()
		}
		if err != nil || count == 0 {
			return err
		}
		for range count {
			if err := d.budget.Spend(1, 0); err != nil {
				return err
			}
			if err := item(); err != nil {
				return err
			}
		}
	}
}

func (d *decoder) array(n *node, depth int) (any, error) {
	list := []any{}
	err := d.blocks(func() error {
		v, err := d.value(n.elem, depth)
		list = append(list, v)
		return err
	})
	return list, err
}

func (d *decoder) entries(n *node, depth int) (any, error) {
	entries, positions := serde.Object{}, map[string]int{}
	err := d.blocks(func() error {
		key, err := d.text()
		if err != nil {
			return err
		}
		i, repeated := positions[key]
		if !repeated {
			i, positions[key], entries = len(entries), len(entries), append(entries, serde.Member{Name: key})
		}
		entries[i].Value, err = d.value(n.elem, depth)
		return err
	})
	return entries, err
}
