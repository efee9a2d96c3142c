package language

import (
	"fmt"
	"strings"
	"testing"

	"sluice/core/serde"
)

func TestEnvelopes(t *testing.T) {
	const decimal = `"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"`
	const point = `"struct","fields":[{"field":"x","type":"int16"},{"field":"y","type":"float"}]`
	var e Envelopes
	for _, c := range []struct {
		schema, payload string
		kind            serde.Kind
		want            string
	}{
		{point, `{"y":"NaN","z":1}`, serde.Record, `{"x":null,"y":"NaN","z":1}`},
		{decimal + `,"connect.decimal.precision":"9"}`, `"/gw="`, serde.Decimal, `-5.00`},
		{decimal + `}`, `19.9`, serde.Decimal, `19.9`},
		{`"int64","name":"io.debezium.time.MicroTimestamp"`, `1500000`, serde.LocalTimestamp, `"1970-01-01T00:00:01.5"`},
		{`"int32","name":"io.debezium.time.Date"`, `1`, serde.Date, `"1970-01-02"`},
		{`"string","name":"io.debezium.time.ZonedTimestamp"`, `"infinity"`, serde.Timestamp, `"294247-01-10T04:00:25.2Z"`},
		{`"array","items":{"type":"bytes"}`, `["QQ==",null]`, serde.List, `["QQ==",null]`},
		{`"map","keys":{"type":"string"},"values":{"type":"boolean"}`, `{"a":true}`, serde.Map, `{"a":true}`},
		{`"map","keys":{"type":"int32"},"values":{"type":"boolean"}`, `[[1,true]]`, serde.Any, `[[1,true]]`},
		{point, `{"x":3000000000}`, 0, `field "x": 3000000000 does not fit`},
		{`"struct","fields":[{"field":"x","type":"long"}]`, `{}`, 0, `field "x": unknown type "long"`},
	} {
		v, err := e.Decode(fmt.Appendf(nil, `{"schema":{"type":%s},"payload":%s}`, c.schema, c.payload))
		if err != nil && !strings.Contains(err.Error(), c.want) ||
			err == nil && (v.Type.Kind != c.kind || string(serde.AppendJSON(nil, v.Data)) != c.want) {
			t.Errorf("%s in %s: got %s of %+v, %v; want %s", c.payload, c.schema, serde.AppendJSON(nil, v.Data), v.Type, err,
				c.want)
		}
	}
	for text, want := range map[string]string{
		`{"schema":null,"payload":null}`: `null`,
		`{"schema":"v2","payload":1}`:    `{"schema":"v2","payload":1}`,
		`[1]`:                            `[1]`,
	} {
		if v, err := e.Decode([]byte(text)); err != nil || v.Type != nil || string(serde.AppendJSON(nil, v.Data)) != want {
			t.Errorf("%s: got %+v, %v; want %s without a type", text, v, err, want)
		}
	}
}
