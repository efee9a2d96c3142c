package ingest

import (
	"time"

	"sluice/core/payload/cbor"
	"sluice/core/payload/senml"
	"sluice/core/record"
)

// Measurement is a resolved SenML record.
type Measurement = senml.Record

// ParseSenML forwards to senml.Parse.
func ParseSenML(isCBOR bool, payload []byte, now time.Time) ([]Measurement, error) {
	return senml.Parse(isCBOR, payload, now)
}

// DecodeCBOR forwards to cbor.JSONValue.
func DecodeCBOR(payload []byte) (any, error) { return cbor.JSONValue(payload) }

// recordTime returns the time of a SenML record in milliseconds. If the device's clock is not set, it returns the
// arrival time and adds a header with the reason.
func recordTime(m *Measurement, arrival time.Time, headers []record.Header) (int64, []record.Header) {
	t, err := senml.Time(m.Time, arrival)
	if err != nil {
		return arrival.UnixMilli(), withError(headers, "the time of the SenML record: "+err.Error())
	}
	return t.UnixMilli(), headers
}
