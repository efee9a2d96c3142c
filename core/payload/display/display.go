// Package display renders record values as JSON for people, in `sluice consume` and in the console.
package display

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/cbor"
	"sluice/core/payload/contenttype"
	"sluice/core/payload/decode"
	"sluice/core/payload/senml"
)

// Decoder returns the value of a message as one line of JSON. It is not safe for concurrent use.
type Decoder func(*payload.Message) ([]byte, error)

// ErrPlain is returned by the decoder "auto" for a value that is neither JSON nor CBOR. It is shown as it is.
var ErrPlain = errors.New("the payload is neither JSON nor CBOR")

// NewDecoder returns the decoder with the given name, or nil for "". Nil mappings select the built-in profiles.
func NewDecoder(name string, mappings *decode.Source) (Decoder, error) {
	switch name {
	case "":
		return nil, nil
	case "json":
		return compactJSON, nil
	case "cbor":
		return decodeCBOR, nil
	case "senml":
		return decodeSenML, nil
	case "readings":
		var result decode.Result
		return func(m *payload.Message) ([]byte, error) {
			mappings.Decoder().Decode(m, &result)
			return Marshal(ResultOf(&result))
		}, nil
	case "schema":
		return schemaDecoder(SchemasOf(mappings))
	case "auto":
		schemas := SchemasOf(mappings)
		return func(m *payload.Message) ([]byte, error) {
			out, _, err := DetectWith(schemas, m)
			return out, err
		}, nil
	}
	return nil, fmt.Errorf("invalid --decode %q: use readings, cbor, senml, json, schema or auto", name)
}

func compactJSON(m *payload.Message) ([]byte, error) {
	var out bytes.Buffer
	if err := json.Compact(&out, m.Value); err != nil {
		return nil, fmt.Errorf("the payload is not JSON: %w", err)
	}
	return out.Bytes(), nil
}

func decodeCBOR(m *payload.Message) ([]byte, error) {
	v, err := cbor.JSONValue(m.Value)
	if err != nil {
		return nil, err
	}
	return Marshal(v)
}

// decodeSenML resolves a pack in JSON or CBOR (RFC 8428) to full names and absolute times. Relative times count from
// the record's timestamp.
func decodeSenML(m *payload.Message) ([]byte, error) {
	if len(m.Value) == 0 {
		return nil, errors.New("the payload is not SenML: it is empty")
	}
	const array = 4 // the CBOR major type of a pack; no JSON text begins with such a byte
	pack, err := senml.Parse(m.Value[0]>>5 == array, m.Value, time.UnixMilli(m.Time))
	if err != nil {
		return nil, err
	}
	return Marshal(pack)
}

// Detect decodes a value by its content type or its first bytes. The format is json, cbor, senml or sparkplug.
func Detect(m *payload.Message) (out []byte, format string, err error) {
	// Sparkplug B is binary and has no JSON form of its own, so it is shown as readings.
	if strings.HasPrefix(decode.SourceOf(m), "spBv1.0/") {
		var builtIn *decode.Source
		var result decode.Result
		if builtIn.Decoder().Decode(m, &result); len(result.Readings) > 0 && result.Format == "sparkplug" {
			out, err = Marshal(ResultOf(&result))
			return out, result.Format, err
		}
	}
	declared := ""
	for _, h := range m.Headers {
		if h.Key == contenttype.Header {
			declared = string(h.Value)
		}
	}
	switch contenttype.Detect(declared, m.Value) {
	case contenttype.SenMLJSON, contenttype.SenMLCBOR:
		if out, err := decodeSenML(m); err == nil || declared != "" {
			return out, "senml", err
		}
		fallthrough // a CBOR array that is not a pack
	case contenttype.CBOR:
		out, err = decodeCBOR(m)
		return out, "cbor", err
	case contenttype.JSON:
		out, err = compactJSON(m)
		return out, "json", err
	}
	return nil, "", ErrPlain
}
