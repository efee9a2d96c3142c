package decode

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
)

func TestTimesKeepTheirPrecision(t *testing.T) {
	d := decoderOf(t, `mappings: [{match: {filter: mapped}, time: header.when}]`)
	const second = 1_790_000_000_000_000_000
	for _, c := range []struct {
		topic, value string
		nanos        int64
	}{
		{"a", `m,host=a g=1 1790000000000250001`, 250_001},
		{"a", `m,host=a g=1 1790000000000250`, 250_000},
		{"a", `{"ts":1790000000001999999,"g":1}`, 1_999_999},
		{"a", `{"ts":"1790000000000250","g":1}`, 250_000},
		{"a", `{"ts":1790000000.00025,"g":1}`, 250_000},
		{"a", `{"ts":1790000000.123,"g":1}`, 123_000_000},
		{"a", `{"ts":1790000000.1229999,"g":1}`, 123_000_000},
		{"a", `{"ts":"2026-09-21T14:13:20.123456789Z","g":1}`, 123_456_789},
		{"a", `{"ts":[1790000000000.5],"g":[1]}`, 500_000},
		{"a", `[{"bn":"a:","bt":1790000000.1,"n":"g","t":0.00075,"v":1}]`, 100_750_000},
		{"a", `[{"bn":"a:","bt":1790000000.1,"n":"g","t":0.1,"v":1}]`, 200_000_000},
		{"mapped", `{"header":{"when":1790000000000250},"g":1}`, 250_000},
	} {
		m := payload.Message{Key: []byte(c.topic), Value: []byte(c.value), Time: 1_790_000_005_000}
		var result Result
		for range 2 { // the second time as a gateway or the readings topic stores it
			if d.Decode(&m, &result); len(result.Readings) != 1 {
				t.Fatalf("%s: %+v, %v", m.Value, result.Readings, result.Err)
			}
			r := &result.Readings[0]
			if got := r.At().UnixNano() - second; got != c.nanos {
				t.Errorf("%s: %d ns, want %d", m.Value, got, c.nanos)
			}
			m.Value, m.Headers = canonical.Append(nil, r), canonical.AppendHeaders(nil, r)
		}
	}
}

func TestSamplesWithinAMillisecondDoNotCollide(t *testing.T) {
	var result Result
	lines := "m,host=a g=1 1790000000000000000\nm,host=a g=2 1790000000000250000"
	Default().Decode(&payload.Message{Key: []byte("a"), Value: []byte(lines), Time: 1.79e12}, &result)
	if len(result.Readings) != 2 || result.Skipped > 0 {
		t.Errorf("%+v, %q", result.Readings, result.Warnings)
	}
}

func TestSenMLReadingsHaveTheirOwnPositions(t *testing.T) {
	at := func(seconds, lat int) string {
		return fmt.Sprintf(`{"n":"lat","u":"lat","t":%d,"v":%d},{"n":"lon","u":"lon","t":%[1]d,"v":2}`, seconds, lat)
	}
	const van, ship = `{"bn":"van:","n":"temp","v":4},`, `,{"bn":"ship:","n":"temp","v":4}`
	for pack, want := range map[string][]string{
		van + `{"n":"temp","t":-600,"v":4},{"n":"temp","t":-300,"v":4},{"n":"temp","t":-900,"v":4},` +
			at(0, 49) + "," + at(-600, 48): {"temp &{49 2}", "temp &{48 2}", "temp &{48 2}", "temp &{48 2}"},
		van + at(0, 48) + ship + "," + at(0, 10) +
			`,{"bn":"depot:","n":"temp","v":4}`: {"temp &{48 2}", "temp &{10 2}", "temp <nil>"},
		van + at(0, 48) + ship: {"temp &{48 2}", "temp &{48 2}"},
		at(0, 48):              {"lat &{48 2}", "lon &{48 2}"},
	} {
		var result Result
		Default().Decode(&payload.Message{Key: []byte("a"), Value: []byte("[" + pack + "]"), Time: 1.79e12}, &result)
		var got []string
		for _, r := range result.Readings {
			got = append(got, fmt.Sprint(r.Measure, " ", r.Position))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", pack, diff)
		}
	}
}
