package framed

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/serde"
	"sluice/core/serde/language"
)

// readingsOf encodes a document, and describes its readings. A time is omitted if it is the record's.
func readingsOf(t *testing.T, d serde.Definition, document, mapping string) string {
	t.Helper()
	schema, err := language.Parse(d, nil)
	if err != nil {
		t.Fatal(err)
	}
	data, err := schema.Encode("", []byte(document))
	if err != nil {
		t.Fatal(err)
	}
	if mapping != "" {
		mapping = `{name: m, match: {filter: "#"}, ` + mapping + `}`
	}
	config, err := decode.ParseConfig([]byte("mappings: [" + mapping + "]"))
	if err != nil {
		t.Fatal(err)
	}
	mappings, err := decode.New(config, nil)
	if err != nil {
		t.Fatal(err)
	}
	registry := &fakeRegistry{schemas: map[serde.ID]serde.Definition{{Number: 1}: d}}
	decoder := decode.Fixed(mappings).WithSchemas(New(registry)).Decoder()
	m := payload.Message{Key: []byte("tank"), Value: serde.Frame(1, data), Time: arrival}
	var result decode.Result
	err = decoder.LoadSchemas(t.Context(), &m)
	if decoder.Decode(&m, &result); cmp.Or(err, result.Err) != nil {
		return cmp.Or(err, result.Err).Error()
	}
	var lines []string
	for _, r := range result.Readings {
		line := fmt.Sprintf("%s %s=%s(%v)%s", r.Device, r.Measure, r.Value.Kind(), r.Value, r.Unit)
		if r.Time != arrival {
			line += " at " + r.At().UTC().Format("15:04:05.999999999")
		}
		for _, l := range r.Labels {
			line += " " + l.Name + ":" + l.Value
		}
		if r.Primary {
			line += " main"
		}
		lines = append(lines, line)
	}
	return strings.Join(append(lines, result.Warnings...), "; ")
}

// avroRecord takes pairs of a name and a type.
func avroRecord(name string, pairs ...string) string {
	var fields []string
	for i := 0; i < len(pairs); i += 2 {
		fields = append(fields, fmt.Sprintf(`{"name":%q,"type":%s}`, pairs[i], pairs[i+1]))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))
}

func TestTheSchemaDecides(t *testing.T) {
	const (
		stamp   = `["null",{"type":"long","logicalType":"timestamp-nanos"}]`
		local   = `{"type":"long","logicalType":"local-timestamp-millis"}`
		phase   = `{"type":"enum","name":"P","symbols":["L1"]}`
		one     = `"2026-03-05T01:00:00.000000001Z"`
		two     = `"2026-03-05T02:00:00Z"`
		level   = "tank level=number(1)"
		atOne   = " at 01:00:00.000000001"
		several = `; the schema has several timestamps, such as "b"; the Kafka record's timestamp is used: ` +
			`select one with "time" in a mapping`
	)
	avro := func(pairs ...string) serde.Definition {
		return serde.Definition{Text: avroRecord("R", append(pairs, "level", `"double"`)...)}
	}
	proto := func(file, field string) serde.Definition {
		return serde.Definition{Type: serde.Protobuf,
			Text: `syntax = "proto3"; import "` + file + `.proto"; message M { ` + field + ` = 1; double level = 2; }`}
	}
	json := serde.Definition{Type: serde.JSON, Text: `{"properties":{"code":{"type":"string"},"level":{"type":"number"},
		"seen":{"type":"string","format":"date-time"}}}`}
	for _, c := range []struct {
		schema                serde.Definition
		fields, mapping, want string
	}{
		{avro("collected_at", stamp), `"collected_at":` + one, "", level + atOne + " main"},
		{avro("x", stamp), `"x":` + one, "", level + atOne + " main"},
		{avro("x", stamp), `"x":` + one, "time: record", level + " main"},
		{avro("x", stamp, "ts", `"long"`), `"x":` + one + `,"ts":1772676000`, "", level + " at 02:00:00 main"},
		{avro("captured", stamp, "created_at", stamp), `"captured":` + one + `,"created_at":` + two, "",
			level + atOne + " main"},
		{avro("a", stamp, "b", stamp), `"a":null,"b":` + two, "", level + " main" + several},
		{avro("a", stamp, "b", stamp), `"a":` + one + `,"b":` + two, "time: a", level + atOne + " main"},
		{avro("x", stamp, "cell", avroRecord("C", "replaced", stamp, "volts", `"int"`)),
			`"x":` + one + `,"cell":{"replaced":` + two + `,"volts":3}`, "",
			"tank cell.volts=integer(3)" + atOne + "; " + level + atOne},
		{avro("data", `{"type":"array","items":`+avroRecord("S", "x", stamp, "g", `"int"`)+`}`),
			`"data":[{"x":` + one + `,"g":1},{"x":` + two + `,"g":2}]`, "",
			"tank g=integer(1)" + atOne + "; tank g=integer(2) at 02:00:00; " + level},
		{avro("x", local), `"x":"2026-03-05T02:00:00"`, "timezone: Europe/Paris", level + " at 01:00:00 main"},
		{avro("x", local), `"x":"2026-03-05T02:00:00"`, "", level + ` at 02:00:00 main; field "x": the schema declares ` +
			`a local time, which is read as UTC; set "timezone" in the mappings file`},
		{avro("code", `"string"`), `"code":"0042"`, "", level + " code:0042 main"},
		{avro("code", `"string"`), `"code":"0042"`, "text: [code]", "tank code=text(0042); " + level + " main"},
		{avro("code", `"string"`), `"code":"0042"`, "fields: {code: {unit: m}}", "tank code=integer(42)m; " + level},
		{avro("code", `"string"`), `"code":"0042"`, "format: json", "tank code=integer(42); tank level=integer(1)"},
		{avro("code", `"string"`), `"code":"7"`, `jq: "{n2: .code}"`, "tank n2=integer(7) main"},
		{avro("phase", phase), `"phase":"L1"`, "", "tank phase=text(L1) phase:L1; " + level + " phase:L1 main"},
		{avro("device_id", `"double"`), `"device_id":7`, "", "tank/7 level=number(1) main"},
		{proto("confluent/type/decimal", "confluent.type.Decimal price"), `"price":19.90`, "",
			"tank price=number(19.9); " + level},
		{proto("google/type/money", "google.type.Money price"),
			`"price":{"currency_code":"EUR","units":-1,"nanos":-50000000}`, "", "tank price=number(-1.05)EUR; " + level},
		{proto("google/protobuf/duration", "google.protobuf.Duration time"), `"time":"1.5s"`, "",
			"tank time=number(1.5)s; " + level},
		{proto("google/type/datetime", "google.type.DateTime x"),
			`"x":{"year":2026,"month":3,"day":5,"hours":2,"time_zone":{"id":"Europe/Paris"}}`, "", level + " at 01:00:00 main"},
		{proto("google/type/date", "google.type.Date due"), `"due":{"day":31}`, "",
			level + `; field "due": invalid value "{\"year\":0,\"month\":0,\"day\":31}"`},
		{json, `"code":"1","other":"2","seen":` + one, "",
			"tank other=integer(2)" + atOne + " code:1; " + level + atOne + " code:1"},
		{json, `"seen":"soon"`, "",
			level + ` main; field "seen": "soon" is not a time; the Kafka record's timestamp is used`},
	} {
		if got := readingsOf(t, c.schema, `{`+c.fields+`,"level":1}`, c.mapping); got != c.want {
			t.Errorf("%s %s:\ngot  %s\nwant %s", c.fields, c.mapping, got, c.want)
		}
	}
}

func TestDocumentLimits(t *testing.T) {
	list := serde.Definition{Text: `{"type":"array","items":"boolean"}`}
	if got := readingsOf(t, list, "["+strings.Repeat("true,", payload.FieldsMax)+"true]", ""); got !=
		payload.ErrTooManyFields.Error() {
		t.Error(got)
	}
	deep := strings.Repeat("[", payload.DepthMax+1) + strings.Repeat("]", payload.DepthMax+1)
	if got := readingsOf(t, serde.Definition{Type: serde.JSON, Text: "{}"}, deep, ""); got != payload.ErrTooDeep.Error() {
		t.Error(got)
	}
}
