package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	bridgereading "sluice/bridge/reading"
	"sluice/core/payload/cbor"
	"sluice/core/payload/decode"
	"sluice/core/payload/senml"
	"sluice/edge/ingest"
)

// decoder returns the value of a record as JSON, in one line.
type decoder func(*kgo.Record) ([]byte, error)

// decoderOf finds what --decode names; nil for nothing.
func decoderOf(name string, mappings *decode.Source) (decoder, error) {
	switch name {
	case "":
		return nil, nil
	case "json":
		return func(r *kgo.Record) ([]byte, error) { return compactJSON(r.Value) }, nil
	case "cbor":
		return func(r *kgo.Record) ([]byte, error) { return decodeCBOR(r.Value) }, nil
	case "senml":
		return decodeSenML, nil
	case "readings":
		d := bridgereading.Decoder{Mappings: mappings}
		return func(r *kgo.Record) ([]byte, error) {
			_, result := d.Decode(r)
			return marshal(decodedOf(result))
		}, nil
	case "auto":
		return decodeAuto, nil
	}
	return nil, fmt.Errorf("--decode %q: must be readings, cbor, senml, json or auto", name)
}

func compactJSON(value []byte) ([]byte, error) {
	var out bytes.Buffer
	if err := json.Compact(&out, value); err != nil {
		return nil, fmt.Errorf("the payload is not JSON: %w", err)
	}
	return out.Bytes(), nil
}

func decodeCBOR(value []byte) ([]byte, error) {
	v, err := cbor.JSONValue(value)
	if err != nil {
		return nil, err
	}
	return marshal(v)
}

// decodeSenML resolves a pack of either form (RFC 8428): full names, absolute times. Relative ones count from the record's time.
func decodeSenML(r *kgo.Record) ([]byte, error) {
	if len(r.Value) == 0 {
		return nil, errors.New("the payload is not SenML: it is empty")
	}
	const array = 4 // the major type of CBOR that a pack has; no JSON begins so
	pack, err := senml.Parse(r.Value[0]>>5 == array, r.Value, r.Timestamp)
	if err != nil {
		return nil, err
	}
	return marshal(pack)
}

// decodeAuto goes by the header content-type, which gateways write, or else by how the value begins. What is neither JSON nor CBOR stays as it is.
func decodeAuto(r *kgo.Record) ([]byte, error) {
	out, _, err := decodeDetected(r)
	return out, err
}

// decodeDetected is decodeAuto that also says what the value was: json, cbor, senml or sparkplug.
func decodeDetected(r *kgo.Record) (out []byte, format string, err error) {
	// Sparkplug B is binary and has no JSON form of its own, so it is shown as readings.
	if m := bridgereading.MessageOf(r); strings.HasPrefix(decode.SourceOf(&m), "spBv1.0/") {
		if _, result := new(bridgereading.Decoder).Decode(r); len(result.Readings) > 0 && result.Format == "sparkplug" {
			out, err = marshal(decodedOf(result))
			return out, result.Format, err
		}
	}
	kind := ""
	for _, h := range r.Headers {
		if h.Key == ingest.HeaderType {
			kind = string(h.Value)
		}
	}
	switch ingest.Detect(kind, r.Value) {
	case "senml-json", "senml-cbor":
		if out, err := decodeSenML(r); err == nil || kind != "" {
			return out, "senml", err
		}
		out, err = decodeCBOR(r.Value) // another array
		return out, "cbor", err
	case "cbor":
		out, err = decodeCBOR(r.Value)
		return out, "cbor", err
	case "json":
		out, err = compactJSON(r.Value)
		return out, "json", err
	}
	return nil, "", errNotDecoded
}

// errNotDecoded is for values that are not meant to be decoded.
var errNotDecoded = errors.New("the payload is plain")
