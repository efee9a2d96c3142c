package postgres

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/core/serde"
)

const (
	// nameBytesMax is PostgreSQL's limit. It would truncate a longer name, which two fields can then share.
	nameBytesMax = 63
	// columnsMax is PostgreSQL's limit for a table.
	columnsMax = 1600
	// fieldBytes is roughly the memory of a decoded field without its text.
	fieldBytes = 64
	// unavailable is what Debezium sends for a large (TOASTed) value that an update has not changed.
	unavailable = "__debezium_unavailable_value"
)

type operation int

const (
	insertRow operation = iota // an upsert if the sink has a key
	updateRow                  // of a row that must exist, because the record lacks some of its values
	deleteRow
)

// change is what a record does to the table.
type change struct {
	operation
	fields     []field
	schemaless bool
}

type field struct {
	name  string
	typ   *serde.Type // nil without a schema
	value any
	key   bool
}

// UsesFields implements connect.FieldSink.
func (s *Sink) UsesFields() (values, keys bool) { return s.o.Rows == fieldRows, len(s.o.Key) > 0 }

// ConvertFields implements connect.FieldSink.
func (s *Sink) ConvertFields(r *kgo.Record, f connect.Fields) (value any, size int, err error) {
	c := &change{schemaless: f.Value.Type == nil}
	switch {
	case f.Value.Data != nil:
		c.fields = fieldsOf(f.Value, "value")
	case len(s.o.Key) == 0: // a tombstone identifies no row
		return nil, 0, nil
	default:
		c.operation = deleteRow
	}
	c.fields = slices.DeleteFunc(c.fields, func(f field) bool {
		switch {
		case slices.Contains(s.o.Key, f.name):
			return false
		case len(s.o.Columns) > 0 && !slices.Contains(s.o.Columns, f.name):
			return true
		case len(s.o.Key) > 0 && isUnavailable(f.value):
			c.operation = updateRow
			return true
		}
		return false
	})
	if err := cmp.Or(s.checkKey(r.Topic, c, f.Key), s.addKey(c, f.Key)); err != nil {
		return nil, 0, err
	}
	if len(c.fields) > columnsMax {
		return nil, 0, fmt.Errorf("the record has %d fields, and a table at most %d columns", len(c.fields), columnsMax)
	}
	for _, f := range c.fields {
		if f.name == "" || len(f.name) > nameBytesMax || strings.Contains(f.name, "\x00") {
			return nil, 0, fmt.Errorf("field %.100q cannot be a column: a name has 1 to %d bytes, and no NUL",
				f.name, nameBytesMax)
		}
	}
	return c, len(r.Value) + fieldBytes*len(c.fields), nil
}

// fieldsOf returns the members of a record, map or JSON object. Any other value is one field with the given name.
func fieldsOf(v serde.Value, name string) []field {
	object, ok := v.Data.(serde.Object)
	if !ok {
		return []field{{name: name, typ: v.Type, value: v.Data}}
	}
	fields := make([]field, len(object))
	for i, m := range object {
		fields[i] = field{name: m.Name, value: m.Value}
		if v.Type != nil && i < len(v.Type.Fields) {
			fields[i].typ = v.Type.Fields[i].Type
		} else if v.Type != nil && v.Type.Kind == serde.Map {
			fields[i].typ = v.Type.Elem
		}
	}
	return fields
}

func isUnavailable(v any) bool {
	switch v := v.(type) {
	case string:
		return v == unavailable
	case []byte:
		return bytes.Equal(v, []byte(unavailable))
	case []any:
		return len(v) == 1 && isUnavailable(v[0])
	}
	return false
}

// checkKey rejects a tombstone that would delete the wrong row. A key without fields does not say what it identifies,
// so the evidence is the topic's previous record.
func (s *Sink) checkKey(topic string, c *change, key serde.Value) error {
	if _, isObject := key.Data.(serde.Object); isObject || key.Data == nil || len(s.o.Key) != 1 {
		return nil
	}
	if c.operation == deleteRow && s.otherKeys[topic] {
		return fmt.Errorf("the tombstone identifies no row, because the key of the previous record differs from its "+
			"field %q: produce records with this field as their key", s.o.Key[0])
	}
	if i := slices.IndexFunc(c.fields, func(f field) bool { return f.name == s.o.Key[0] }); i >= 0 {
		if s.otherKeys == nil {
			s.otherKeys = map[string]bool{}
		}
		s.otherKeys[topic] = differs(string(scalarText(key.Data)), c.fields[i].value)
	}
	return nil
}

// differs reports whether a key is certainly not a spelling of a value. Only texts and integers are compared.
func differs(key string, value any) bool {
	switch value := value.(type) {
	case string:
		return !strings.EqualFold(key, value) // a UUID has either case
	case json.Number, int32, int64, uint64:
		want, isInteger := serde.Integer(json.Number(scalarText(value)))
		got, ok := serde.Integer(json.Number(key))
		return isInteger && (!ok || got != want)
	}
	return false
}

// addKey marks the key's fields. It takes those that the value lacks from the record's key.
func (s *Sink) addKey(c *change, key serde.Value) error {
	var spare []field
	if _, isObject := key.Data.(serde.Object); isObject || len(s.o.Key) == 1 {
		spare = fieldsOf(key, strings.Join(s.o.Key, ""))
	}
	for _, name := range s.o.Key {
		isNamed := func(f field) bool { return f.name == name }
		i := slices.IndexFunc(c.fields, isNamed)
		if j := slices.IndexFunc(spare, isNamed); i < 0 && j >= 0 {
			i, c.fields = len(c.fields), append(c.fields, spare[j])
		}
		if i < 0 || c.fields[i].value == nil {
			return fmt.Errorf("the key field %q is null, or in neither the record's value nor its key", name)
		}
		if _, isBinary := c.fields[i].value.([]byte); isBinary && c.fields[i].typ == nil {
			return errBinaryKey
		}
		c.fields[i].key = true
	}
	return nil
}

var errBinaryKey = errors.New("the record's key is binary, and names no known schema: " +
	"write keys as text or JSON, or set schemaRegistry.urls")
