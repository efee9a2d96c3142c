package connect

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"sluice/bridge/internal/columntype"
	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/payload/framed"
	"sluice/core/serde"
	"sluice/core/serde/language"
)

var updateTypes = flag.Bool("update-types", false, "rewrite the table in docs/reference/types.md")

// declaredType is one way to declare the field f.
type declaredType struct {
	name   string
	schema serde.Definition
}

func avroType(name, typ string) declaredType {
	return declaredType{name: "Avro " + name, schema: serde.Definition{
		Text: `{"type":"record","name":"R","fields":[{"name":"f","type":` + typ + `},{"name":"n1","type":"int"}]}`}}
}

func avroPrimitive(name string) declaredType { return avroType("`"+name+"`", `"`+name+`"`) }

func avroLogical(name, typ string) declaredType {
	return avroType("`"+name+"`", fmt.Sprintf(`{"type":%q,"logicalType":%q,"precision":9,"scale":2}`, typ, name))
}

func debeziumType(name, typ string) declaredType {
	d := avroType("", fmt.Sprintf(`{"type":%q,"connect.name":"io.debezium.%s"}`, typ, name))
	d.name = "Debezium `" + name[len("time."):] + "`"
	return d
}

func protobufType(name, typ string) declaredType {
	imported := ""
	if strings.Contains(typ, ".") {
		file := strings.ToLower(strings.ReplaceAll(typ, ".", "/"))
		imported = `import "` + strings.Replace(file, "doublevalue", "wrappers", 1) + `.proto";`
	}
	return declaredType{name: "Protobuf " + cmp.Or(name, "`"+strings.TrimPrefix(typ, "google.protobuf.")+"`"),
		schema: serde.Definition{Type: serde.Protobuf, Text: `syntax = "proto3"; ` + imported +
			` message M { ` + typ + ` f = 1; int32 n1 = 2; } enum E { RUN = 0; }`}}
}

func jsonType(name, keywords string) declaredType {
	return declaredType{name: "JSON `" + name + "`", schema: serde.Definition{Type: serde.JSON,
		Text: `{"properties":{"f":{` + cmp.Or(keywords, `"type":"`+name+`"`) + `}}}`}}
}

func jsonFormat(name string) declaredType {
	return jsonType(name, `"type":"string","format":"`+name+`"`)
}

// typeRows has a value, and the types that must all give the same results for it.
var typeRows = []struct {
	value string
	types []declaredType
}{
	{`true`, []declaredType{avroPrimitive("boolean"), protobufType("", "bool"), jsonType("boolean", "")}},
	{`7`, []declaredType{avroPrimitive("int"), protobufType("", "int32")}},
	{`7`, []declaredType{avroPrimitive("long"), protobufType("", "int64"), protobufType("", "uint32"),
		jsonType("integer", "")}},
	{`7`, []declaredType{protobufType("", "uint64")}},
	{`21.3`, []declaredType{avroPrimitive("float"), protobufType("", "float")}},
	{`21.3`, []declaredType{avroPrimitive("double"), protobufType("", "double"),
		protobufType("", "google.protobuf.DoubleValue"), jsonType("number", "")}},
	{`19.90`, []declaredType{avroLogical("decimal", "bytes")}},
	{`19.90`, []declaredType{avroLogical("big-decimal", "bytes"), protobufType("", "confluent.type.Decimal"),
		protobufType("", "google.type.Decimal")}},
	{`{"currency_code":"EUR","units":19,"nanos":0}`, []declaredType{protobufType("", "google.type.Money")}},
	{`"0042"`, []declaredType{avroPrimitive("string"), protobufType("", "string"), jsonType("string", "")}},
	{`"RUN"`, []declaredType{avroType("`enum`", `{"type":"enum","name":"E","symbols":["RUN"]}`),
		protobufType("`enum`", "E"), jsonType("enum", `"enum":["RUN"]`)}},
	{`"123e4567-e89b-12d3-a456-426614174000"`, []declaredType{avroLogical("uuid", "string"), jsonFormat("uuid"),
		debeziumType("data.Uuid", "string")}},
	{`"AQI="`, []declaredType{avroPrimitive("bytes"), protobufType("", "bytes")}},
	{`"2026-01-31T10:00:00.00025Z"`, []declaredType{avroLogical("timestamp-micros", "long"),
		protobufType("", "google.protobuf.Timestamp"), jsonFormat("date-time"),
		debeziumType("time.ZonedTimestamp", "string")}},
	{`"2026-01-31T10:00:00"`, []declaredType{avroLogical("local-timestamp-micros", "long"),
		debeziumType("time.MicroTimestamp", "long")}},
	{`"2026-01-31"`, []declaredType{avroLogical("date", "int"), protobufType("", "google.type.Date"), jsonFormat("date"),
		debeziumType("time.Date", "int")}},
	{`"10:00:00"`, []declaredType{avroLogical("time-micros", "long"), protobufType("", "google.type.TimeOfDay"),
		debeziumType("time.MicroTime", "long")}},
	{`"1.5s"`, []declaredType{protobufType("", "google.protobuf.Duration"), debeziumType("time.MicroDuration", "long")}},
	{`[1,2]`, []declaredType{avroType("`array`", `{"type":"array","items":"long"}`),
		protobufType("`repeated`", "repeated int64"), jsonType("array", `"type":"array","items":{"type":"integer"}`)}},
	{`{"a":1}`, []declaredType{avroType("`map`", `{"type":"map","values":"long"}`),
		protobufType("`map`", "map<string, int64>")}},
	{`{"a":1}`, []declaredType{avroType("`record`", `{"type":"record","name":"S","fields":[{"name":"a","type":"int"}]}`),
		jsonType("object", `"type":"object","properties":{"a":{"type":"integer"}}`)}},
	{`1.5`, []declaredType{avroType("union", `["string","double"]`)}},
}

// cellsOf returns what a value of a type becomes: a reading, JSON, and a column of Parquet and of PostgreSQL.
func cellsOf(t *testing.T, d declaredType, value string) string {
	t.Helper()
	schema, err := language.Parse(d.schema, nil)
	if err != nil {
		t.Fatalf("%s: %v", d.name, err)
	}
	data, err := schema.Encode("", []byte(`{"f":`+value+`,"n1":1}`))
	if err != nil {
		t.Fatalf("%s: %v", d.name, err)
	}
	mappings := definitions{1: d.schema}.mappings()
	m := payload.Message{Key: []byte("d"), Value: serde.Frame(1, data), Time: 1782900000000}
	typed, err := framed.Of(mappings).TypedValue(t.Context(), &m)
	text, _, failed := framed.Of(mappings).ValueJSON(&m)
	var result decode.Result
	if mappings.Decoder().Decode(&m, &result); cmp.Or(err, failed, result.Err) != nil {
		t.Fatalf("%s: %v", d.name, cmp.Or(err, failed, result.Err))
	}
	shown, column := text[len(`{"f":`):len(text)-len(`,"n1":1}`)], typed.Type.Fields[0].Type
	return fmt.Sprintf("%s | `%s` | `%s` | `%s`", describeReading(result.Readings, m.Time), shown,
		columntype.Iceberg(column), columntype.Postgres(column))
}

func describeReading(readings []payload.Reading, recordTime int64) string {
	switch r := readings[0]; {
	case r.Time != recordTime:
		return "the time"
	case r.Measure == "f" && r.Unit != "":
		return fmt.Sprintf("%s in `%s`", r.Value.Kind(), r.Unit)
	case r.Measure == "f" && r.Labels != nil:
		return r.Value.Kind().String() + ", and a label"
	case r.Measure == "f":
		return r.Value.Kind().String()
	case r.Measure != "n1":
		return "`" + r.Measure + "` and so on"
	case r.Labels != nil:
		return "a label"
	}
	return "none"
}

func TestTableOfTypesIsCurrent(t *testing.T) {
	const page, head = "../../docs/reference/types.md", "| Declared type | Reading | JSON | Parquet | PostgreSQL |\n"
	table := head + "|---|---|---|---|---|\n"
	for _, row := range typeRows {
		var names []string
		cells := cellsOf(t, row.types[0], row.value)
		for _, d := range row.types {
			if names = append(names, d.name); cellsOf(t, d, row.value) != cells {
				t.Errorf("%s gives %s, but %s gives %s", d.name, cellsOf(t, d, row.value), names[0], cells)
			}
		}
		table += "| " + strings.Join(names, ", ") + " | " + cells + " |\n"
	}
	have, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(have), head)
	_, after, _ := strings.Cut(rest, "\n\n")
	want := before + table + "\n" + after
	if *updateTypes {
		err = os.WriteFile(page, []byte(want), 0o644)
	} else if diff := gocmp.Diff(want, string(have)); diff != "" {
		t.Errorf("%s is stale; run this test with -update-types:\n%s", page, diff)
	}
	if err != nil {
		t.Fatal(err)
	}
}
