package senml

import (
	"encoding/json"
	"testing"
	"time"
)

var now = time.Unix(1_800_000_000, 0)

// The rules are those of RFC 8428, section 4.
func TestParseResolvesBaseFields(t *testing.T) {
	for _, c := range []struct{ rule, pack, want string }{
		{"a base field applies until it is replaced",
			`[{"bn":"a:","bu":"V","bt":1e9,"n":"x","v":1},{"n":"y","u":"A","v":2},{"bn":"b","t":5,"v":3}]`,
			`[{"n":"a:x","u":"V","t":1000000000,"v":1},{"n":"a:y","u":"A","t":1000000000,"v":2},` +
				`{"n":"b","u":"V","t":1000000005,"v":3}]`},
		{"base values and base sums are added",
			`[{"bn":"a","bv":10,"bs":100,"v":1,"s":2},{"bv":0,"v":3,"s":4}]`,
			`[{"n":"a","t":1800000000,"v":11,"s":102},{"n":"a","t":1800000000,"v":3,"s":104}]`},
		{"a time is absolute if its sum with the base time is at least 2**28",
			`[{"bn":"a","bt":268435455,"t":1,"v":1},{"v":2}]`,
			`[{"n":"a","t":268435456,"v":1},{"n":"a","t":2068435455,"v":2}]`},
		{"a record may have only base fields, and zero and false are values",
			`[{"bn":"a"},{"v":0},{"vb":false}]`,
			`[{"n":"a","t":1800000000,"v":0},{"n":"a","t":1800000000,"vb":false}]`},
	} {
		records, err := Parse(false, []byte(c.pack), now)
		if err != nil {
			t.Fatalf("%s: %v", c.rule, err)
		}
		got, err := json.Marshal(records)
		if err != nil || string(got) != c.want {
			t.Errorf("%s: got %s, %v; want %s", c.rule, got, err, c.want)
		}
	}
}

func TestParseRejectsAPackWithOneInvalidRecord(t *testing.T) {
	for _, record := range []string{`1`, `{"v":1}`, `{"n":"b","v":1,"x_":1}`, `{"n":"b","bv":1e308,"v":1e308}`} {
		records, err := Parse(false, []byte(`[{"n":"a","v":1},`+record+`]`), now)
		if err == nil {
			t.Errorf("%s: got %+v", record, records)
		}
	}
}
