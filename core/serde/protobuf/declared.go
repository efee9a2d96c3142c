package protobuf

import (
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"sluice/core/serde"
	"sluice/core/serde/internal/logical"
)

// declaredType returns the logical type of a message field, or nil.
func declaredType(f field) *logical.Type {
	if wellKnown(f.Message()) == "Duration" {
		return logical.Find(serde.String, string(f.Message().FullName()))
	}
	return logical.Find(serde.Record, string(f.Message().FullName()))
}

// declared is declaredType with the precision and scale that Confluent's converter puts into the field's options.
func (s *schema) declared(f field) *logical.Type {
	t := declaredType(f)
	if t == nil {
		return nil
	}
	known, ok := s.fields.Load(f)
	if !ok {
		params := metaParams(f)
		if scale, err := strconv.Atoi(params["scale"]); err == nil {
			precision, _ := strconv.Atoi(params["precision"]) // 0 if there is none
			t = t.WithScale(precision, scale)
		}
		known, _ = s.fields.LoadOrStore(f, t)
	}
	return known.(*logical.Type)
}

// metaParams returns the params of a field's option (confluent.field_meta).
func metaParams(f field) map[string]string {
	const fieldMeta, metaParams, entryKey, entryValue = 1088, 2, 1, 2
	params := map[string]string{}
	options, _ := proto.MarshalOptions{AllowPartial: true}.Marshal(f.Options()) // Parse has marshalled them
	for _, meta := range lengthDelimited(options, fieldMeta) {
		for _, entry := range lengthDelimited(meta, metaParams) {
			if k, v := lengthDelimited(entry, entryKey), lengthDelimited(entry, entryValue); k != nil && v != nil {
				params[string(k[0])] = string(v[0])
			}
		}
	}
	return params
}

// lengthDelimited returns each occurrence of a string or message field.
func lengthDelimited(data []byte, want protowire.Number) (values [][]byte) {
	for {
		number, wire, size := protowire.ConsumeField(data)
		if size < 0 {
			return values
		}
		if _, _, tagSize := protowire.ConsumeTag(data); number == want && wire == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(data[tagSize:])
			values = append(values, value)
		}
		data = data[size:]
	}
}
