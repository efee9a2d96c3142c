package display

import (
	"errors"

	"sluice/core/payload"
	"sluice/core/payload/decode"
)

// Schemas renders records that name a schema of a registry. Package framed implements it.
type Schemas interface {
	payload.Schemas
	// ValueJSON returns the value as JSON, and the name of its format. It needs an earlier Load.
	ValueJSON(m *payload.Message) (out []byte, format string, err error)
	// KeyText returns the key, decoded if it names a schema like the value.
	KeyText(m *payload.Message) []byte
}

// SchemasOf returns the Schemas of mappings, or nil.
func SchemasOf(mappings *decode.Source) Schemas {
	schemas, _ := mappings.Decoder().Schemas().(Schemas)
	return schemas
}

// DetectWith is Detect for a value that may also name a schema. Schemas may be nil.
func DetectWith(schemas Schemas, m *payload.Message) (out []byte, format string, err error) {
	if schemas == nil || !schemas.Framed(m) {
		return Detect(m)
	}
	return schemas.ValueJSON(m)
}

func schemaDecoder(schemas Schemas) (Decoder, error) {
	if schemas == nil {
		return nil, errors.New("decoding by schema requires a schema registry")
	}
	return func(m *payload.Message) ([]byte, error) {
		out, _, err := schemas.ValueJSON(m)
		return out, err
	}, nil
}
