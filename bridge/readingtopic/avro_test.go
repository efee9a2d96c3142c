package readingtopic

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/serde"
	"sluice/core/serde/avro"
)

// A reading that is written as Avro fits the schema, and is read back like one that is written as JSON.
func TestAvroKeepsReadings(t *testing.T) {
	schema, err := avro.Parse(AvroSchema, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range []payload.Reading{
		{Value: payload.Float(2), Unit: "bar", Zone: "north", Name: "Pump", Quality: "good", Historical: true,
			Position: &payload.Position{Lat: 0, Lon: -1.5}, Labels: []payload.Label{{Name: "a", Value: "é"}}},
		{Value: payload.Int(math.MinInt64 + 1)}, {Value: payload.Uint(math.MaxUint64)}, {Value: payload.Bool(false)},
		{Value: payload.String("")}, {Value: payload.String("12")}, {Value: payload.Int(1), Nanos: 250_000},
		{Value: payload.Float(1.5), Interval: 9, Window: &payload.Window{Millis: 5, Count: 2, Min: 1, Max: 2, Sum: 3}},
	} {
		r.Time, r.Device, r.Measure = arrival.UnixMilli()+1, "plant/7", "pressure"
		v, err := schema.Decode(appendAvro(nil, &r))
		if err != nil {
			t.Fatal(err)
		}
		var out payload.Batch
		err = canonical.Format{}.Decode(&payload.Input{Message: payload.Message{Value: serde.AppendJSON(nil, v.Data)}}, &out)
		if diff := cmp.Diff([]payload.Reading{r}, out.Readings); err != nil || diff != "" {
			t.Error(err, diff)
		}
	}
}
