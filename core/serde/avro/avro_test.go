package avro

import (
	"testing"

	"sluice/core/serde"
)

func mustParse(t *testing.T, text string) serde.Schema {
	t.Helper()
	s, err := Parse(text, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestCheckNamespaces(t *testing.T) {
	for namespace, valid := range map[string]bool{"": true, "a.b_1": true, "a-b": false, "a..b": false} {
		s := mustParse(t, `{"type":"fixed","size":1,"name":"F","namespace":"`+namespace+`"}`)
		if err := CheckNamespaces(s); (err == nil) != valid {
			t.Error(namespace, err)
		}
	}
}

func TestUnionsDoNotRoundIntegers(t *testing.T) {
	for _, c := range []struct {
		union, json string
		want        any
	}{
		{`["double","long"]`, "9007199254740992", float64(1 << 53)},
		{`["double","long"]`, "9007199254740993", int64(1<<53 + 1)},
		{`["float","long"]`, "-16777217", int64(-16777217)},
		{`["float","double"]`, "16777217", float64(16777217)},
	} {
		s := mustParse(t, c.union)
		data, err := s.Encode("", []byte(c.json))
		if v, _ := s.Decode(data); err != nil || v.Data != c.want {
			t.Errorf("%s as %s: %T %[3]v, %v", c.json, c.union, v.Data, err)
		}
	}
}
