package ingest

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice/core/payload"
	"sluice/core/payload/cbor"
	"sluice/core/payload/json"
	"sluice/core/payload/timestamp"
)

var errNoDocument = errors.New("the payload is not a JSON object or array")

// fieldTime returns the time at a path of a JSON or CBOR payload. A date without an offset is in zone.
func fieldTime(format string, data []byte, path string, zone *time.Location, arrival time.Time) (time.Time, error) {
	var syntax payload.Syntax = json.Format{}
	if format == formatRaw {
		return time.Time{}, errNoDocument
	} else if isCBOR(format) {
		syntax = cbor.Format{}
	}
	doc, err := syntax.ParseIn(new(payload.Arena), data)
	if err != nil {
		return time.Time{}, err
	}
	field := doc.Lookup(path)
	if field != nil && (field.Shape == payload.Object || field.Shape == payload.Array) {
		return time.Time{}, fmt.Errorf("field %q is not a time", path)
	}
	var text string
	if field != nil {
		text = strings.TrimSpace(field.Value.String()) // also of an invalid token, such as a date without quotes
	}
	if text == "" {
		return time.Time{}, fmt.Errorf("the payload has no field %q", path)
	}
	t, err := timestamp.Parse(text, zone, arrival)
	if err != nil {
		return time.Time{}, fmt.Errorf("field %q: %w", path, err)
	}
	return t, nil
}
