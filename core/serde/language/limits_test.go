package language

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice/core/serde"
)

func mustParse(t *testing.T, kind, text string) serde.Schema {
	t.Helper()
	s, err := Parse(serde.Definition{Type: kind, Text: text}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// numbered joins count copies of a format, whose arguments are the copy's number and the previous one.
func numbered(count int, separator, format string) string {
	parts := make([]string, count)
	for i := range parts {
		parts[i] = strings.NewReplacer("$n", fmt.Sprint(i+1), "$p", fmt.Sprint(i)).Replace(format)
	}
	return strings.Join(parts, separator)
}

// doubling is an Avro union whose last record expands to 2^60 empty records.
var doubling = `[{"type":"record","name":"r0","fields":[]},` + numbered(60, ",", `{"type":"record","name":"r$n",`+
	`"fields":[{"name":"a","type":"r$p","default":{}},{"name":"b","type":"r$p","default":{}}]}`) + "]"

func TestSchemaLimits(t *testing.T) {
	const deep = "the schema or value is nested more than 200 levels deep"
	for _, c := range []struct{ kind, text, want string }{
		{serde.Avro, strings.Repeat(" ", serde.TextBytesMax) + `"int"`, "the limit is 1048576"},
		{serde.Avro, strings.Repeat(`{"type":"array","items":`, 201) + `"int"` + strings.Repeat("}", 201), deep},
		{serde.Avro, `{"type":"fixed","size":1,"name":"` + strings.Repeat("a", 1025) + `"}`, "longer than 1024 bytes"},
		{serde.JSON, strings.Repeat(`{"not":`, 201) + "true" + strings.Repeat("}", 201), deep},
		{serde.JSON, `{"$id":"` + strings.Repeat("a", 2049) + `"}`, "longer than 2048 bytes"},
		{serde.Protobuf, strings.Repeat("message M{", 201), deep},
		{serde.Protobuf, "option (a)" + strings.Repeat(" .b", 201) + "=1;", deep},
		{serde.Protobuf, "message " + strings.Repeat("a", 1025) + "{}", "longer than 1024 bytes"},
		{serde.Protobuf, "message M{reserved " + numbered(10_001, ",", "$n") + ";}", "more than 10000 members"},
		{"XML", "<a/>", `unknown schema type "XML"`},
		{serde.Protobuf, "\uFEFF\r\n", "the schema is empty"},
	} {
		if _, err := Parse(serde.Definition{Type: c.kind, Text: c.text}, nil); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%.40s: %v", c.text, err)
		}
	}
}

func TestComparisonLimit(t *testing.T) {
	t.Parallel()
	union := func(name string) serde.Schema {
		return mustParse(t, serde.Avro, "["+numbered(2000, ",", `{"type":"fixed","size":1,"name":"`+name+`$n"}`)+"]")
	}
	if got := union("a").Check(union("b"), serde.Backward); len(got) != 1 || got[0].Code != "COMPARISON_TOO_COMPLEX" {
		t.Error(got)
	}
	for kind, text := range map[string]string{
		serde.Avro: doubling, serde.JSON: `{"oneOf":[` + numbered(3000, ",", `{"const":$n}`) + "]}",
		serde.Protobuf: "message M0{}" + numbered(60, "", "message M$n{optional M$p a=1;optional M$p b=2;}"),
	} {
		if got := serde.Compare(mustParse(t, kind, text), mustParse(t, kind, text), true, true); got != nil {
			t.Error(kind, got)
		}
		other := mustParse(t, serde.JSON, "{}")
		if got := other.Check(mustParse(t, kind, text), serde.Backward); (len(got) == 0) != (kind == serde.JSON) {
			t.Error(kind, got)
		}
	}
}

func TestSmallRecordsCannotGrowLarge(t *testing.T) {
	t.Parallel()
	var nested []byte
	for range 300 {
		nested = protowire.AppendBytes([]byte{0x0a}, nested)
	}
	for _, c := range []struct {
		kind, text, data string
		want             error
	}{
		{serde.Avro, `{"type":"array","items":"null"}`, "\xfe\xff\xff\xff\xff\xff\xff\xff\x7f", serde.ErrTooLarge},
		{serde.Avro, doubling, "\x78", serde.ErrTooLarge},
		{serde.Avro, `{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}`, "", serde.ErrTooDeep},
		{serde.Protobuf, "message M{repeated M m=1;" + numbered(1000, "", "optional int32 f$n=1$n;") + "}",
			"\x00" + strings.Repeat("\x0a\x00", 100), serde.ErrTooLarge},
		{serde.Protobuf, "message M{optional M m=1;}", "\x00" + string(nested), serde.ErrTooDeep},
		{serde.JSON, `{"type":"array","items":{"properties":{` + numbered(1000, ",", `"p$n":{}`) + "}}}",
			"[" + numbered(100, ",", "{}") + "]", serde.ErrTooLarge},
	} {
		if _, err := mustParse(t, c.kind, c.text).Decode([]byte(c.data)); !errors.Is(err, c.want) {
			t.Errorf("%.40s: %v", c.text, err)
		}
	}
	if _, err := mustParse(t, serde.Avro, doubling).Encode("", []byte(`{"r60":{}}`)); err == nil {
		t.Error("2^60 defaults were encoded")
	}
	if _, err := mustParse(t, serde.JSON, `{"not":{"$ref":"#"}}`).Encode("", []byte("1")); err == nil {
		t.Error("an endless schema accepted a value")
	}
}

func TestBuiltInImports(t *testing.T) {
	imports := `import "confluent/meta.proto"; import "confluent/type/decimal.proto";
		import "confluent/type/variant.proto"; import "confluent/types/decimal.proto";`
	for folder, names := range map[string]string{
		"protobuf": "any api descriptor duration empty field_mask source_context struct timestamp type wrappers",
		"type": "calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text " +
			"money month phone_number postal_address quaternion timeofday",
	} {
		for name := range strings.FieldsSeq(names) {
			imports += fmt.Sprintf(`import "google/%s/%s.proto";`, folder, name)
		}
	}
	s := mustParse(t, serde.Protobuf, imports+"message M{optional google.type.Money m=1;}")
	if names := s.Names(); len(names) != 1 {
		t.Error(names)
	}
}

func TestUndefinedCustomOptionsAreKept(t *testing.T) {
	const text = `option java_package = "a";
option (my.file).a = -1.5;

message M {
  option (my) = { a : "b" };

  optional int32 f = 1 [
    deprecated = true,
    (unit) = "°C"
  ];
}
`
	if got := mustParse(t, serde.Protobuf, text).Text(); got != text {
		t.Error(got)
	}
}

func TestPythonsPathOfTheDecimalType(t *testing.T) {
	mustParse(t, serde.Protobuf, `import "confluent/types/decimal.proto"; message M{optional confluent.type.Decimal d=1;}`)
}

func TestMissingSchemaTypeIsExplained(t *testing.T) {
	for text, want := range map[string]string{
		`{"type":"object","properties":{}}`:                             "type JSON, set schemaType to that type",
		`syntax = "proto3"; message M {}`:                               "type PROTOBUF, set schemaType to that type",
		`{"type":"record","name":"R","fields":[{"name":"properties"}]}`: `"type" is missing`,
	} {
		if _, err := Parse(serde.Definition{Text: text}, nil); !strings.HasSuffix(fmt.Sprint(err), want) {
			t.Error(text, err)
		}
	}
}

func TestDecodedJSONIsEncodedAsTheSameRecord(t *testing.T) {
	const events = `["null",
		{"type":"record","name":"a.Created","fields":[{"name":"id","type":"int"},
			{"name":"by","type":"int","default":0}]},
		{"type":"record","name":"a.Opened","fields":[{"name":"id","type":"int"}]},
		{"type":"record","name":"a.Deleted","fields":[{"name":"id","type":"int"}]},
		{"type":"record","name":"a.Seen","fields":[{"name":"by","type":"int"}]},
		{"type":"record","name":"a.Reset","fields":[]}]`
	const defaults = `[{"type":"record","name":"A","fields":[{"name":"x","type":"int","default":0}]},
		{"type":"record","name":"B","fields":[]}]`
	const millis = `{"type":"long","logicalType":"timestamp-millis"}`
	const enums = `syntax="proto3"; enum E{Z=0;} message M{E e=1; repeated M l=2; map<string,E> m=3; string s=4;}`
	for _, c := range []struct{ kind, text, data, json string }{
		{serde.Avro, events, "\x02\x02\x04", `{"id":1,"by":2}`},
		{serde.Avro, events, "\x04\x02", `{"a.Opened":{"id":1}}`},
		{serde.Avro, events, "\x06\x02", `{"a.Deleted":{"id":1}}`},
		{serde.Avro, events, "\x08\x02", `{"by":1}`},
		{serde.Avro, defaults, "\x02", `{}`},
		{serde.Avro, millis, "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01", `"292278994-08-17T07:12:55.807Z"`},
		{serde.Avro, millis, "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", `"-292275055-05-16T16:47:04.192Z"`},
		{serde.Avro, `{"type":"int","logicalType":"date"}`, "\xfe\xff\xff\xff\x0f", `"5881580-07-11"`},
		{serde.Protobuf, enums, "\x00\x12\x02\x08\x07\x1a\x05\x0a\x01k\x10\x08\x22\x019",
			`{"e":"Z","l":[{"e":"7","l":[],"m":{},"s":""}],"m":{"k":"8"},"s":"9"}`},
	} {
		s := mustParse(t, c.kind, c.text)
		if v, err := s.Decode([]byte(c.data)); err != nil || string(serde.AppendJSON(nil, v.Data)) != c.json {
			t.Errorf("decoded %s, %v; want %s", serde.AppendJSON(nil, v.Data), err, c.json)
		}
		if data, err := s.Encode("", []byte(c.json)); err != nil || string(data) != c.data {
			t.Errorf("%s: encoded %q, %v; want %q", c.json, data, err, c.data)
		}
	}
	for _, text := range []string{`"292278995-01-01T00:00:00Z"`, `""`, `"-"`} {
		if _, err := mustParse(t, serde.Avro, millis).Encode("", []byte(text)); err == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}
