package language

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"sluice/core/serde"
	"sluice/core/serde/internal/logical"
)

// envelopeSchemasMax limits the cached schemas. A topic has a few for its keys and values.
const envelopeSchemasMax = 64

// Envelopes decodes the records of Kafka Connect's JsonConverter, which carry their own schema:
// {"schema": …, "payload": …}. It caches the schemas, and is not safe for concurrent use.
type Envelopes struct{ schemas map[string]*connectNode }

// Decode returns the value of a JSON text in the form serde.Typed. If the text is no envelope, the Type is nil and the
// Data is that of serde.ParseJSON.
func (e *Envelopes) Decode(text []byte) (serde.Value, error) {
	document, err := serde.ParseJSON(text)
	object, _ := document.(serde.Object)
	schema, hasSchema := object.Get("schema")
	payload, hasPayload := object.Get("payload")
	if len(object) != 2 || !hasSchema || !hasPayload || schema != nil && connectKind(schema) == serde.Any {
		return serde.Value{Data: document}, err
	}
	if schema == nil {
		return serde.Value{Data: payload}, nil
	}
	key := string(serde.AppendJSON(nil, schema))
	n := e.schemas[key]
	if n == nil {
		if n, err = parseConnect(schema); err != nil {
			return serde.Value{}, fmt.Errorf("invalid Kafka Connect schema: %w", err)
		}
		if e.schemas == nil || len(e.schemas) >= envelopeSchemasMax {
			e.schemas = map[string]*connectNode{}
		}
		e.schemas[key] = n
	}
	data, err := n.decode(payload, new(serde.NewBudget(len(text))))
	if err != nil {
		return serde.Value{}, fmt.Errorf("the payload does not match its Kafka Connect schema: %w", err)
	}
	return serde.Value{Type: n.declared, Data: data}, nil
}

// connectNode is a part of a schema of Kafka Connect.
type connectNode struct {
	kind     serde.Kind // of the underlying type
	declared *serde.Type
	logical  *logical.Type
	children []*connectNode // the fields, or the element
	names    []string       // of the fields

	// A Decimal has its unscaled value in base64, or is a number, for which numeric applies.
	scale   int32
	numeric *logical.Type
}

var connectKinds = map[string]serde.Kind{
	"boolean": serde.Bool, "int8": serde.Int32, "int16": serde.Int32, "int32": serde.Int32, "int64": serde.Int64,
	"float": serde.Float32, "double": serde.Float64, "string": serde.String, "bytes": serde.Bytes,
	"struct": serde.Record, "array": serde.List, "map": serde.Map,
}

// memberAs returns a member of an object, or the zero value if there is none of this type.
func memberAs[T any](document any, name string) T {
	object, _ := document.(serde.Object)
	v, _ := object.Get(name)
	typed, _ := v.(T)
	return typed
}

func connectKind(schema any) serde.Kind { return connectKinds[memberAs[string](schema, "type")] }

func parseConnect(schema any) (*connectNode, error) {
	n := &connectNode{kind: connectKind(schema)}
	n.declared = &serde.Type{Kind: n.kind}
	name := memberAs[string](schema, "name")
	switch {
	case n.kind == serde.Any:
		return nil, fmt.Errorf("unknown type %s", serde.Describe(memberAs[any](schema, "type")))
	case n.kind == serde.Record:
		if err := n.parseFields(memberAs[[]any](schema, "fields")); err != nil {
			return nil, err
		}
	case n.kind == serde.Map && connectKind(memberAs[any](schema, "keys")) != serde.String: // a list of pairs
		n.kind, n.declared.Kind = serde.Any, serde.Any
	case n.kind == serde.List || n.kind == serde.Map:
		member := map[serde.Kind]string{serde.List: "items", serde.Map: "values"}[n.kind]
		element, err := parseConnect(memberAs[any](schema, member))
		if err != nil {
			return nil, err
		}
		n.children, n.declared.Elem = []*connectNode{element}, element.declared
	case n.kind == serde.Bytes && name == "org.apache.kafka.connect.data.Decimal":
		return n, n.parseDecimal(memberAs[any](schema, "parameters"))
	}
	if n.logical = logical.Find(n.kind, name); n.logical != nil {
		n.declared = n.logical.Describe()
	}
	return n, nil
}

func (n *connectNode) parseFields(fields []any) error {
	seen := map[string]bool{}
	for _, f := range fields {
		name := memberAs[string](f, "field")
		child, err := parseConnect(f)
		if seen[name] {
			err = errors.New("the name is used twice")
		}
		if seen[name] = true; err != nil {
			return serde.InField(name, err)
		}
		n.children, n.names = append(n.children, child), append(n.names, name)
		n.declared.Fields = append(n.declared.Fields, serde.Field{Name: name, Type: child.declared})
	}
	return nil
}

func (n *connectNode) parseDecimal(parameters any) error {
	scale, err := strconv.ParseInt(memberAs[string](parameters, "scale"), 10, 32)
	if err != nil {
		return errors.New("a Decimal needs the parameter scale")
	}
	precision, _ := strconv.Atoi(memberAs[string](parameters, "connect.decimal.precision")) // it is optional
	n.scale = int32(scale)
	n.logical = logical.Find(serde.Record, "io.debezium.data.VariableScaleDecimal").WithScale(precision, int(scale))
	n.numeric = logical.Find(serde.Record, "google.type.Decimal").WithScale(precision, int(scale))
	n.declared = n.logical.Describe()
	return nil
}

// infiniteTimes are the values that Debezium gives PostgreSQL's infinite timestamps if they have no zone.
var infiniteTimes = map[string]int64{"infinity": 9223372036825200000, "-infinity": -9223372036832400000}

func (n *connectNode) decode(v any, budget *serde.Budget) (any, error) {
	if v == nil || n.kind == serde.Any {
		return v, nil
	}
	text, _ := v.(string)
	if micros, ok := infiniteTimes[text]; ok && n.declared.Kind == serde.Timestamp {
		return time.UnixMicro(micros).UTC(), nil
	}
	if number, ok := v.(json.Number); ok && n.numeric != nil {
		return n.numeric.Decode(serde.Object{{Name: "value", Value: string(number)}}, serde.Typed, budget)
	}
	v, err := n.underlying(v, budget)
	if err != nil {
		return nil, err
	}
	if n.numeric != nil {
		v = serde.Object{{Name: "value", Value: v}, {Name: "scale", Value: n.scale}}
	}
	return n.logical.Decode(v, serde.Typed, budget)
}

func (n *connectNode) underlying(v any, budget *serde.Budget) (_ any, err error) {
	object, isObject := v.(serde.Object)
	list, isList := v.([]any)
	switch {
	case n.kind == serde.Record && isObject:
		return n.record(object, budget)
	case n.kind == serde.Map && isObject:
		for i, m := range object {
			if object[i].Value, err = n.children[0].decode(m.Value, budget); err != nil {
				return nil, serde.InField(m.Name, err)
			}
		}
		return object, nil
	case n.kind == serde.List && isList:
		for i := range list {
			if list[i], err = n.children[0].decode(list[i], budget); err != nil {
				return nil, serde.InField(strconv.Itoa(i), err)
			}
		}
		return list, nil
	}
	if scalar, ok := connectScalar(n.kind, v); ok {
		return scalar, nil
	}
	return nil, fmt.Errorf("%s does not fit the declared type", serde.Describe(v))
}

func (n *connectNode) record(object serde.Object, budget *serde.Budget) (_ any, err error) {
	if err := budget.Spend(len(n.names), 0); err != nil {
		return nil, err
	}
	given := make(map[string]any, len(object))
	for _, m := range object {
		given[m.Name] = m.Value
	}
	record := make(serde.Object, len(n.names))
	for i, name := range n.names {
		record[i].Name = name
		if record[i].Value, err = n.children[i].decode(given[name], budget); err != nil {
			return nil, serde.InField(name, err)
		}
		delete(given, name)
	}
	for _, m := range object {
		if _, undeclared := given[m.Name]; undeclared {
			record = append(record, m)
		}
	}
	return record, nil
}

func connectScalar(kind serde.Kind, v any) (any, bool) {
	text, isText := v.(string)
	switch kind {
	case serde.Bool:
		_, ok := v.(bool)
		return v, ok
	case serde.String:
		return v, isText
	case serde.Bytes:
		data, err := base64.StdEncoding.DecodeString(text)
		return data, isText && err == nil
	case serde.Int64:
		return serde.Integer(v)
	case serde.Int32:
		i, ok := serde.Integer(v)
		return int32(i), ok && i == int64(int32(i))
	}
	if number, ok := v.(json.Number); ok { // NaN and the infinities are strings
		text = string(number)
	}
	if kind == serde.Float32 {
		f, err := strconv.ParseFloat(text, 32)
		return float32(f), err == nil
	}
	f, err := strconv.ParseFloat(text, 64)
	return f, kind == serde.Float64 && err == nil
}
