package inventory

import (
	"encoding/binary"
	"iter"
	"math"
	"reflect"
	"strings"
	"time"
)

// unpackedDefault is how many records an index leaves unpacked. A registry of that size never unpacks one.
const unpackedDefault = 4096

// A Device takes 700 bytes, most of them for empty fields, and its encoding a quarter of that. So an entry has its
// record only while it is in use. Entries must be reached through entry, named or scan, which unpack them, and are
// valid until the next call of repack.

// entry returns the entry with an id, or nil.
func (x *index) entry(id string) *entry { return x.unpack(x.byID[id]) }

// named returns the entries whose address has a name.
func (x *index) named(name string) []*entry {
	for _, e := range x.byName[name] {
		x.unpack(e)
	}
	return x.byName[name]
}

// scan yields the entries. If may is not nil, it can exclude one by the name of its address and by text that contains
// all its strings, and its display name and logins also in lower case.
func (x *index) scan(may func(name, text string) bool) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for name, entries := range x.byName {
			for _, e := range entries {
				if (may == nil || e.Device != nil || may(name, e.packed)) && !yield(x.unpack(e)) {
					return
				}
			}
		}
	}
}

func (x *index) unpack(e *entry) *entry {
	if e != nil && e.Device == nil {
		if n := len(x.spares); n > 0 {
			e.Device, x.spares = x.spares[n-1], x.spares[:n-1]
		} else {
			e.Device = &Device{}
		}
		x.unpacked = append(x.unpacked, e)
		decodeValue(e.packed, reflect.ValueOf(e.Device).Elem())
	}
	return e
}

// repack drops the records that were used, once there are many. The caller must not be using an entry.
func (x *index) repack() {
	if len(x.unpacked) <= x.unpackedMax {
		return
	}
	for _, e := range x.unpacked {
		if e.Device == nil || e.key == "" || e.continued { // it is listed again when it is written
			continue
		}
		if e.packed == "" {
			e.packed = encode(e.Device)
		} else if len(x.spares) <= x.unpackedMax { // unpack has made it, so it is not shared
			*e.Device, x.spares = Device{}, append(x.spares, e.Device)
		}
		e.Device = nil
	}
	x.unpacked = nil
}

func encode(d *Device) string {
	data := appendValue(make([]byte, 0, 512), reflect.ValueOf(d).Elem())
	names := []string{d.Label()}
	for _, s := range d.Seen.Senders {
		names = append(names, s.User, s.Client)
	}
	for _, name := range names {
		if lower := strings.ToLower(name); lower != name {
			data = append(data, lower...)
		}
	}
	return string(data)
}

// appendValue encodes a value for decodeValue. Each begins with a number, which is 0 for the zero value. The encoding
// never leaves the memory.
func appendValue(out []byte, v reflect.Value) []byte {
	if v.IsZero() {
		return append(out, 0)
	}
	switch v.Kind() {
	case reflect.Bool:
		return append(out, 1)
	case reflect.Int, reflect.Int64:
		return binary.AppendUvarint(out, uint64(v.Int()))
	case reflect.Float64:
		return binary.AppendUvarint(out, math.Float64bits(v.Float()))
	case reflect.String:
		return append(binary.AppendUvarint(out, uint64(v.Len())), v.String()...)
	case reflect.Pointer:
		return appendValue(append(out, 1), v.Elem())
	case reflect.Slice:
		out = binary.AppendUvarint(out, uint64(v.Len())+1)
		for i := range v.Len() {
			out = appendValue(out, v.Index(i))
		}
	case reflect.Map:
		out = binary.AppendUvarint(out, uint64(v.Len())+1)
		for key, value := range v.Seq2() {
			out = appendValue(appendValue(out, key), value)
		}
	case reflect.Struct:
		if t, ok := v.Addr().Interface().(*time.Time); ok {
			return binary.AppendUvarint(binary.AppendUvarint(out, uint64(t.Nanosecond())+1), uint64(t.Unix()))
		}
		out = append(out, 1)
		for i := range v.NumField() {
			out = appendValue(out, v.Field(i))
		}
	default:
		panic("BUG: pack a field of the type " + v.Type().String())
	}
	return out
}

// decodeValue sets v, which is zero, and returns the rest of the data. Times are in UTC.
func decodeValue(data string, v reflect.Value) string {
	n, data := cutNumber(data)
	if n == 0 {
		return data
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(int64(n))
	case reflect.Float64:
		v.SetFloat(math.Float64frombits(n))
	case reflect.String:
		v.SetString(data[:n])
		return data[n:]
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return decodeValue(data, v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), int(n-1), int(n-1)))
		for i := range v.Len() {
			data = decodeValue(data, v.Index(i))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range n - 1 {
			key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			data = decodeValue(decodeValue(data, key), value)
			v.SetMapIndex(key, value)
		}
	case reflect.Struct:
		if t, ok := v.Addr().Interface().(*time.Time); ok {
			seconds, rest := cutNumber(data)
			*t = time.Unix(int64(seconds), int64(n-1)).UTC()
			return rest
		}
		for i := range v.NumField() {
			data = decodeValue(data, v.Field(i))
		}
	}
	return data
}

func cutNumber(data string) (uint64, string) {
	if data[0] < 0x80 {
		return uint64(data[0]), data[1:]
	}
	n, size := binary.Uvarint([]byte(data[:min(len(data), binary.MaxVarintLen64)]))
	return n, data[size:]
}
