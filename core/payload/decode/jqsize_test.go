package decode

import (
	"strings"
	"testing"

	"sluice/core/payload"
	"sluice/core/record"
)

func TestNumberInAMessageCannotExhaustMemory(t *testing.T) {
	for _, program := range []string{
		`. as $m | {c: []} | .c[$m.n] = 1`, `.n as $n | {} | .a.b[$n] |= 1`, `.n as $n | {c: [0]} | .c[$n] += 1`,
		`setpath(["c", .n]; 1)`, `{c: ("ab" * .n | length)}`, `def f($n): $n * "ab"; {c: (f(.n) | length)}`,
		`.n as $n | {c: [range($n) | [] | .[50000] = 1 | length]}`,
	} {
		d := withMapping(t, "jq: '"+program+"'")
		for n, fails := range map[string]bool{"2": false, "30000000": true, "3e7": true} {
			var result Result
			d.Decode(&payload.Message{Key: []byte("m"), Value: []byte(`{"n":` + n + `}`)}, &result)
			if (result.Err != nil) != fails || fails && !strings.Contains(result.Err.Error(), errJQSize.Error()) {
				t.Errorf("%s with %s: %v", program, n, result.Err)
			}
		}
	}
}

func TestGapHasNoReadings(t *testing.T) {
	var result Result
	Default().Decode(&payload.Message{
		Key: []byte("plant/7"), Value: []byte(`{"gap":{"device":"plant/7","cause":"too large","count":1}}`),
		Headers: []record.Header{{Key: "sluice.gap", Value: []byte("too large")}},
	}, &result)
	if !result.Ignored || len(result.Readings) > 0 {
		t.Errorf("%+v", result.Readings)
	}
}
