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
