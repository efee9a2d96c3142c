package registry

import (
	"testing"

	"sluice/core/serde"
)

func TestSameButForSpelling(t *testing.T) {
	for _, c := range []struct {
		a, b       string
		avro, json bool
	}{
		{`{"a":[0.50,10000000.0,-1]}`, `{"a":[0.5,1.0E7,-1.0]}`, true, true},
		{`{"a":3.14159265358979323846}`, `{"a":3.141592653589793}`, true, false},
		{`{"a":9007199254740993}`, `{"a":9007199254740992}`, false, false},
		{`{"a":"\"0.50"}`, `{"a":"\"0.5"}`, false, false},
		{`{"a":"\\","b":1.0}`, `{"a":"\\","b":1}`, true, true},
		{`{"a":0}`, `{"a":null}`, false, false},
		{`{"a":1}`, `{"a":1,"b":2}`, false, false},
	} {
		if sameButForSpelling(c.a, c.b, serde.Avro) != c.avro || sameButForSpelling(c.b, c.a, serde.JSON) != c.json {
			t.Errorf("%s and %s", c.a, c.b)
		}
	}
}
