package devicemsg

import (
	"encoding/json"
	"strings"
	"testing"
)

func valuesOf(t *testing.T, text string) (v Values) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func TestMergeAndDeltaOfValues(t *testing.T) {
	for _, c := range []struct{ a, b, merged, delta string }{
		{`{"a":1}`, `{"a":1.0,"b":2}`, `{"a":1.0,"b":2}`, `null`},
		{`{"a":1,"b":"1"}`, `{"a":null,"b":1}`, `{"b":1}`, `{"a":1,"b":"1"}`},
		{`{"c":{"g":2,"r":1}}`, `{"c":{"r":1,"b":3}}`, `{"c":{"b":3,"g":2,"r":1}}`, `{"c":{"g":2}}`},
		{`{"c":{"r":1}}`, `{"c":{"r":null}}`, `{}`, `{"c":{"r":1}}`},
		{`{"l":[1,{"a":2}],"m":[1,2]}`, `{"l":[1.0,{"a":2}],"m":[1]}`, `{"l":[1.0,{"a":2}],"m":[1]}`, `{"m":[1,2]}`},
		{`{"n":9007199254740993}`, `{"n":9007199254740992}`, `{"n":9007199254740992}`, `{"n":9007199254740993}`},
		{`{"a":true}`, `{"a":{"b":[]}}`, `{"a":{"b":[]}}`, `{"a":true}`},
	} {
		a, b := valuesOf(t, c.a), valuesOf(t, c.b)
		merged, delta := string(marshal(a.Merge(b))), string(marshal(a.Delta(b)))
		if merged != c.merged || delta != c.delta || string(marshal(a)) != c.a {
			t.Errorf("%s and %s: merged %s, delta %s, and the first is now %s", c.a, c.b, merged, delta, marshal(a))
		}
	}
}

func TestLimitsOfValues(t *testing.T) {
	nested := func(n int) string { return strings.Repeat(`{"a":`, n) + "1" + strings.Repeat("}", n) }
	for text, valid := range map[string]bool{
		nested(8): true, nested(9): false, `{"a":"` + strings.Repeat("x", 8<<10) + `"}`: false,
	} {
		if err := valuesOf(t, text).Check(); (err == nil) != valid {
			t.Errorf("%.60s: %v", text, err)
		}
	}
}
