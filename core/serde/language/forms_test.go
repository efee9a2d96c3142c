package language

import (
	"bytes"
	"fmt"
	"testing"

	"sluice/core/serde"
)

// shown encodes a document, and returns its JSON after verifying that this encodes to the same bytes.
func shown(t *testing.T, s serde.Schema, document string) (data []byte, text string) {
	t.Helper()
	data, err := s.Encode("", []byte(document))
	if err != nil {
		t.Fatalf("%s: %v", document, err)
	}
	v, err := serde.DecodeAs(s, serde.Reversible, data)
	text = string(serde.AppendJSON(nil, v.Data))
	if again, failed := s.Encode("", []byte(text)); err != nil || failed != nil || !bytes.Equal(again, data) {
		t.Errorf("%s is shown as %s, which encodes to %x instead of %x (%v, %v)", document, text, again, data, err, failed)
	}
	return data, text
}

func TestAvroUnionsKeepTheirBranch(t *testing.T) {
	const events = `["null",{"type":"record","name":"a.On","fields":[{"name":"x","type":"int"}]},
		{"type":"record","name":"a.Off","fields":[{"name":"y","type":"int"}]}]`
	field := func(union string) string { return `{"type":"array","items":` + union + `}` }
	for _, c := range [][3]string{
		{field(`["string","bytes"]`), `["YQ==",{"bytes":"YQ=="}]`, `["YQ==",{"bytes":"YQ=="}]`},
		{field(`["bytes","string"]`), `["YQ==",{"string":"YQ=="},"a b"]`, `["YQ==",{"string":"YQ=="},"a b"]`},
		{field(`["int","long","double"]`), `[1,{"long":1},{"double":1},1.5]`, `[1,{"long":1},1.0,1.5]`},
		{field(`["null","string",{"type":"enum","name":"E","symbols":["A"]}]`), `[null,"A",{"E":"A"}]`,
			`[null,"A",{"E":"A"}]`},
		{field(events), `[{"y":1}]`, `[{"y":1}]`},
		{events, `{"y":1}`, `{"a.Off":{"y":1}}`},
		{events, `null`, `null`},
	} {
		if _, got := shown(t, mustParse(t, serde.Avro, c[0]), c[1]); got != c[2] {
			t.Errorf("%s: got %s, want %s", c[1], got, c[2])
		}
	}
	v, err := serde.DecodeAs(mustParse(t, serde.Avro, events), serde.Typed, []byte{4, 2})
	if err != nil || v.Type.Name != "a.Off" || v.Type.Fields[0].Name != "y" {
		t.Errorf("the type of a branch: %+v, %v", v.Type, err)
	}
}

func TestDeclaredTypes(t *testing.T) {
	avro := func(typ string) serde.Schema {
		return mustParse(t, serde.Avro, `{"type":"record","name":"R","fields":[{"name":"f","type":["null",{`+typ+`}]}]}`)
	}
	connect := func(typ, name string) serde.Schema {
		return avro(`"type":"` + typ + `","connect.name":"io.debezium.` + name + `"`)
	}
	proto := func(file, field string) serde.Schema {
		return mustParse(t, serde.Protobuf, `syntax = "proto3"; import "confluent/meta.proto"; import "`+file+`.proto";
			message M { `+field+`; }`)
	}
	json := func(property string) serde.Schema {
		return mustParse(t, serde.JSON, `{"properties":{"f":{`+property+`}}}`)
	}
	decimal := proto("confluent/type/decimal", "confluent.type.Decimal f = 1")
	cents := proto("confluent/type/decimal", `confluent.type.Decimal f = 1 [(confluent.field_meta) = {
		params: [{key: "precision", value: "9"}, {key: "scale", value: "2"}]}]`)
	date := proto("google/type/date", "google.type.Date f = 1")
	for _, c := range []struct {
		schema              serde.Schema
		input, shown, typed string
	}{
		{avro(`"type":"long","logicalType":"local-timestamp-micros"`), `"2026-01-31T10:00:00.5Z"`,
			`"2026-01-31T10:00:00.5"`, "serde.LocalTime 2026-01-31T10:00:00.5"},
		{avro(`"type":"int","logicalType":"time-millis"`), `36000250`, `"10:00:00.25"`, "serde.Clock 10:00:00.25"},
		{avro(`"type":"int","logicalType":"time-millis"`), `-1`, `-1`, `field "f": expected a time of day, got -1`},
		{avro(`"type":"bytes","logicalType":"big-decimal"`), `-1.280`, `-1.280`, "serde.Scaled -1.280"},
		{avro(`"type":"string","logicalType":"uuid"`), `"7"`, `"7"`, `field "f": expected a UUID, got "7"`},
		{connect("int", "time.Date"), `-1`, `"1969-12-31"`, "serde.Days -1"},
		{connect("long", "time.MicroTimestamp"), `-1`, `"1969-12-31T23:59:59.999999"`,
			"serde.LocalTime 1969-12-31T23:59:59.999999"},
		{connect("long", "time.MicroTimestamp"), `9223372036825200000`, `9223372036825200000`,
			"serde.LocalTime 294247-01-10T04:00:25.2"},
		{connect("long", "time.MicroTime"), `"24:00:00"`, `"24:00:00"`, "serde.Clock 24:00:00"},
		{connect("long", "time.MicroDuration"), `-1500000`, `"-1.5s"`, "time.Duration -1.5s"},
		{connect("string", "time.ZonedTimestamp"), `"2026-01-31T10:00:00Z"`, `"2026-01-31T10:00:00Z"`,
			"time.Time 2026-01-31 10:00:00 +0000 UTC"},
		{avro(`"type":"record","name":"io.debezium.data.VariableScaleDecimal",
			"fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]`), `{"scale":2,"value":"B8Y="}`,
			`19.90`, "serde.Scaled 19.90"},
		{decimal, `{"value":"B8Y=","scale":2,"precision":4}`, `19.90`, "serde.Scaled 19.90"},
		{decimal, `{"value":"AQ==","scale":2000000000}`, `{"value":"AQ==","precision":0,"scale":2000000000}`,
			`field "f": expected a decimal number with the declared scale and at most 1,000 digits, ` +
				`got {"value":"AQ==","precision":0,"scale":2000000000}`},
		{cents, `19.9`, `19.9`, "serde.Scaled 19.90"},
		{proto("google/type/decimal", "repeated google.type.Decimal f = 1"), `[2.5e3]`, `[2500]`, "[]interface {} [2500]"},
		{date, `{"year":2026,"month":1,"day":31}`, `"2026-01-31"`, "serde.Days 20484"},
		{date, `{"month":1,"day":31}`, `{"year":0,"month":1,"day":31}`,
			`field "f": expected a date, got {"year":0,"month":1,"day":31}`},
		{proto("google/type/timeofday", "map<string, google.type.TimeOfDay> f = 1"), `{"k":{"hours":7}}`,
			`{"k":"07:00:00"}`, "serde.Object [{k 07:00:00}]"},
		{proto("google/protobuf/duration", "google.protobuf.Duration f = 1"), `"90s"`, `"90s"`, "time.Duration 1m30s"},
		{json(`"type":["string","null"],"format":"date-time"`), `"2026-01-31T11:00:00+01:00"`,
			`"2026-01-31T11:00:00+01:00"`, "time.Time 2026-01-31 10:00:00 +0000 UTC"},
		{json(`"type":"string","title":"date"`), `"x"`, `"x"`, "string x"},
		{json(`"type":"integer","title":"io.debezium.time.Date"`), `1`, `1`, "serde.Days 1"},
	} {
		data, text := shown(t, c.schema, `{"f":`+c.input+`}`)
		v, err := serde.DecodeAs(c.schema, serde.Typed, data)
		typed := fmt.Sprint(err)
		if err == nil {
			typed = fmt.Sprintf("%T %[1]v", v.Data.(serde.Object)[0].Value)
		}
		if text != `{"f":`+c.shown+`}` || typed != c.typed {
			t.Errorf("%s: shown as %s, typed as %s", c.input, text, typed)
		}
		// Existing Parquet files depend on this form.
		if v, err = c.schema.Decode(data); err != nil || v.Type.Fields[0].Type.Kind > serde.Map {
			t.Fatalf("%s: the plain form is %+v, %v", c.input, v, err)
		}
		checkType(t, v.Type, v.Data)
	}
}

func TestMetaschemas(t *testing.T) {
	s := mustParse(t, serde.JSON, `{"properties":{"s":{"$ref":"http://json-schema.org/draft-07/schema#"}}}`)
	for document, valid := range map[string]bool{
		`{"s":{"type":"string","$ref":"other.json"}}`: true, `{"s":{"minLength":-1}}`: false,
		`{"s":{"definitions":{"a":{"type":1}}}}`: false, `{"s":5}`: false,
	} {
		if _, err := s.Encode("", []byte(document)); (err == nil) != valid {
			t.Errorf("%s: %v", document, err)
		}
	}
	const meta = "https://a.example/meta"
	s, err := Parse(serde.Definition{Type: serde.JSON, References: []serde.Reference{{Name: meta}},
		Text: `{"$schema":"` + meta + `","properties":{"a":{"minimum":10},"b":false}}`},
		func(serde.Reference) (serde.Definition, error) {
			return serde.Definition{Type: serde.JSON,
				Text: `{"$vocabulary":{"https://json-schema.org/draft/2020-12/vocab/applicator":true}}`}, nil
		})
	if err != nil {
		t.Fatal(err)
	}
	for document, valid := range map[string]bool{`{"a":1}`: true, `{"b":1}`: false} {
		if _, err := s.Encode("", []byte(document)); (err == nil) != valid {
			t.Errorf("without the validation vocabulary, %s: %v", document, err)
		}
	}
}
