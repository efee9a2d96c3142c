package jsonschema

import (
	"fmt"
	"strings"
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

func TestPatternPropertiesThatNarrow(t *testing.T) {
	object := func(patterns string) serde.Schema {
		return mustParse(t, `{"type":"object","properties":{"temp_unit":{"type":"string"}},
			"additionalProperties":false,"patternProperties":{`+patterns+`}}`)
	}
	const number = `:{"type":"number"}`
	const text = `:{"type":"string"}`
	for _, c := range []struct {
		older, added string
		compatible   bool
	}{
		{`"^z$"` + text, `"^temp_"` + number, false},
		{`"^z$"` + text, `"^temp_"` + text, true},
		{`"^z$"` + text, `"^hum_"` + number, true},
		{`"^hum"` + text, `"^hum_[0-9]"` + number, false},
		{`"^hum"` + text, `"_max$"` + number, false},
		{`"_min$"` + text, `"_max$"` + number, true},
		{`"^[a-c]+$"` + text, `"^[0-9]+$"` + number, true},
		{`"^(?i)h"` + text, `"^h"` + number, false},
	} {
		problems := serde.Compare(object(c.older+","+c.added), object(c.older), true, false)
		narrowed := problems != nil && strings.HasPrefix(problems[0], "PATTERN_PROPERTY_NARROWED")
		if (problems == nil) != c.compatible || narrowed == c.compatible {
			t.Errorf("%s after %s: %v", c.added, c.older, problems)
		}
	}
}

func TestDynamicReferences(t *testing.T) {
	lists := func(item string) serde.Schema {
		return mustParse(t, `{"$schema":"https://json-schema.org/draft/2020-12/schema",
		"$id":"https://a.example/r","properties":{"ids":{"$ref":"ids"},"any":{"$ref":"list"}},"$defs":{
		"list":{"$id":"list","items":{"$dynamicRef":"#item"},"$defs":{"item":{"$dynamicAnchor":"item"}}},
		"ids":{"$id":"ids","$ref":"list","$defs":{"item":{"$dynamicAnchor":"item","type":"`+item+`"}}}}}`)
	}
	tree := mustParse(t, `{"$schema":"https://json-schema.org/draft/2019-09/schema",
		"$id":"https://a.example/t","$recursiveAnchor":true,"$ref":"node","required":["id"],
		"$defs":{"node":{"$id":"node","$recursiveAnchor":true,"properties":{"next":{"$recursiveRef":"#"}}}}}`)
	for _, c := range []struct {
		schema   serde.Schema
		document string
		valid    bool
	}{
		{lists("integer"), `{"ids":[1],"any":["a"]}`, true}, {lists("integer"), `{"ids":["a"]}`, false},
		{tree, `{"id":1,"next":{"id":2}}`, true}, {tree, `{"id":1,"next":{}}`, false},
	} {
		if _, err := c.schema.Encode("", []byte(c.document)); (err == nil) != c.valid {
			t.Errorf("%s: %v", c.document, err)
		}
	}
	if serde.Compare(lists("string"), lists("integer"), true, false) == nil {
		t.Error("another type behind a dynamic reference is compatible")
	}
}

func TestPatternsThatIgnoreCaseInWideRanges(t *testing.T) {
	for ranges, want := range map[int]string{20: "<nil>", 21: "cannot be evaluated"} {
		s := mustParse(t, `{"pattern":"(?i)^[`+strings.Repeat("а-я", ranges)+`]$"}`)
		if _, err := s.Encode("", []byte(`"Я"`)); !strings.Contains(fmt.Sprint(err), want) {
			t.Error(ranges, err)
		}
	}
}
