package files

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"sluice/core/serde"
)

// inferredFieldsMax limits the columns that a topic's JSON gets, in case its member names are data. Further members go
// into extraColumn.
// Limit: Columns that a process infers from a topic's JSON records without a schema.
const inferredFieldsMax = 200

// infer gives JSON without a schema the type of a record. That has all members that the topic has had, so that records
// with different members share a file.
func (ls *recordLayouts) infer(topic string, document any) serde.Value {
	object, ok := document.(serde.Object)
	if !ok {
		object = serde.Object{{Name: "value", Value: document}}
	}
	if ls.inferred == nil || len(ls.inferred) > layoutsMax {
		ls.inferred = map[string]*serde.Type{}
	}
	known := ls.inferred[topic]
	if known == nil {
		known = &serde.Type{Kind: serde.Record}
	}
	t, values := known, make(serde.Object, len(known.Fields))
	var extra serde.Object
	for _, m := range object {
		if m.Value == nil {
			continue
		}
		kind, value := inferKind(m.Value)
		i := slices.IndexFunc(t.Fields, func(f serde.Field) bool { return f.Name == m.Name })
		if i < 0 && len(t.Fields) >= inferredFieldsMax {
			extra = append(extra, m)
			continue
		}
		if i < 0 || t.Fields[i].Type.Kind != kind {
			if t == known { // it is the key of a cached layout
				t = &serde.Type{Kind: serde.Record, Fields: slices.Clone(known.Fields)}
			}
			if i < 0 {
				i, t.Fields, values = len(t.Fields), append(t.Fields, serde.Field{}), append(values, serde.Member{})
			}
			t.Fields[i] = serde.Field{Name: m.Name, Type: &serde.Type{Kind: kind}}
		}
		values[i] = serde.Member{Name: m.Name, Value: value}
	}
	ls.inferred[topic] = t
	return serde.Value{Type: t, Data: append(values, extra...)}
}

// inferKind returns the kind of a JSON value, and the value in that kind. All numbers that fit are doubles, because
// JSON writers print the double 21.0 as 21.
func inferKind(v any) (serde.Kind, any) {
	const exactMax = 1 << 53
	switch v := v.(type) {
	case bool:
		return serde.Bool, v
	case string:
		return serde.String, v
	case json.Number:
		if !strings.ContainsAny(string(v), ".eE") {
			if i, err := v.Int64(); err != nil {
				break
			} else if i > exactMax || i < -exactMax {
				return serde.Int64, i
			}
		}
		if f, err := strconv.ParseFloat(string(v), 64); err == nil {
			return serde.Float64, f
		}
	}
	return serde.Any, v
}
