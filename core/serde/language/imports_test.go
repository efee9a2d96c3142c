package language

import (
	"strings"
	"testing"

	"sluice/core/serde"
)

func TestAReferenceMayBeNamedDifferentlyFromItsImport(t *testing.T) {
	const order = `syntax = "proto3"; import "acme/money.proto"; message Order { Money price = 1; }`
	money := []serde.Reference{{Name: "money.proto", Subject: "money", Version: 1}}
	lookup := func(r serde.Reference) (serde.Definition, error) {
		if r.Subject == "order" {
			return serde.Definition{Type: serde.Protobuf, Text: order, References: money}, nil
		}
		return serde.Definition{Type: serde.Protobuf, Text: `syntax = "proto3"; message Money {}`}, nil
	}
	for _, c := range []struct {
		text       string
		references []serde.Reference
		problem    string
	}{
		{order, money, ""},
		{`syntax = "proto3"; import "order.proto"; message Bill { Order order = 1; }`,
			[]serde.Reference{{Name: "order.proto", Subject: "order", Version: 1}}, ""},
		{order, nil, `import "acme/money.proto" is not built in`},
		{order + `import "money.proto";`, money, `import "acme/money.proto" is not built in`},
	} {
		_, err := Parse(serde.Definition{Type: serde.Protobuf, Text: c.text, References: c.references}, lookup)
		if (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: got %v, want %q", c.text, err, c.problem)
		}
	}
}

func TestNormalizedOptionsAreSortedByName(t *testing.T) {
	s := mustParse(t, serde.Protobuf, `syntax = "proto3"; option java_package = "p"; option go_package = "q";`)
	if want := "option go_package = \"q\";\noption java_package = \"p\";\n"; !strings.Contains(s.Normalized(), want) {
		t.Errorf("normalized: %s", s.Normalized())
	}
}

// As in Confluent's registry, the version that the references reach first applies everywhere.
func TestAvroSchemaReachesTwoVersionsOfAType(t *testing.T) {
	money := func(version int) serde.Reference {
		return serde.Reference{Name: "Money", Subject: "money", Version: version}
	}
	order := serde.Reference{Name: "Order", Subject: "order", Version: 1}
	registry := map[serde.Reference]serde.Definition{
		money(1): {Text: `{"type":"record","name":"Money","fields":[{"name":"cents","type":"int"}]}`},
		money(2): {Text: `{"type":"record","name":"Money","fields":[{"name":"cents","type":"int"},
			{"name":"unit","type":{"type":"enum","name":"Unit","symbols":["EUR"]},"default":"EUR"}]}`},
		order: {Text: `{"type":"record","name":"Order","fields":[{"name":"price","type":"Money"}]}`,
			References: []serde.Reference{money(1)}},
	}
	const bill = `{"type":"record","name":"Bill","fields":[{"name":"o","type":"Order"},{"name":"tax","type":"Money"}]}`
	for _, c := range []struct {
		references []serde.Reference
		data, want string
	}{
		{[]serde.Reference{order, money(2)}, "\x02\x04", `{"o":{"price":{"cents":1}},"tax":{"cents":2}}`},
		{[]serde.Reference{money(2), order}, "\x02\x00\x04\x00",
			`{"o":{"price":{"cents":1,"unit":"EUR"}},"tax":{"cents":2,"unit":"EUR"}}`},
	} {
		s, err := Parse(serde.Definition{Text: bill, References: c.references},
			func(r serde.Reference) (serde.Definition, error) { return registry[r], nil })
		if err != nil {
			t.Fatal(err)
		}
		v, err := s.Decode([]byte(c.data))
		if got := string(serde.AppendJSON(nil, v.Data)); err != nil || got != c.want {
			t.Errorf("%v: got %s, %v; want %s", c.references, got, err, c.want)
		}
	}
}
