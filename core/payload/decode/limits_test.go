package decode

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"sluice/core/payload"
	"sluice/core/payload/canonical"
)

func repeat(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

func TestLimits(t *testing.T) {
	nested := func(depth int) string { return strings.Repeat(`{"a":`, depth) + "1" + strings.Repeat("}", depth) }
	long := strings.Repeat("k", payload.NameBytesMax+1)
	check(t, Default(), []sample{
		{"m", nested(payload.DepthMax), "m | a" + strings.Repeat(".a", payload.DepthMax-1) + " = 1 *"},
		{"m", nested(payload.DepthMax + 1), "error: " + payload.ErrTooDeep.Error()},
		{"m", strings.Repeat("\x81", payload.DepthMax+1) + "\x01", "error: " + payload.ErrTooDeep.Error()},
		{"m", "{" + repeat(payload.FieldsMax, `"f%d":1,`) + "}", "error: " + payload.ErrTooManyFields.Error()},
		{"m", "\x82" + strings.Repeat("\x99\xea\x60"+strings.Repeat("\x01", 60_000), 2),
			"error: " + payload.ErrTooManyFields.Error()},
		{"m", `{"` + long + `":1,"a":2}`, "m | a = 2\nwarning: field \"" + long[:64] + "…\": " +
			"the device or measure name is longer than 512 bytes"},
		{long, `{"a":2}`, `error: measure "a": the device, measure or zone name is longer than 512 bytes`},
		{"m/a", `{"value":"` + strings.Repeat("x", payload.TextBytesMax+1) + `"}`,
			`error: field "value": text is longer than 4096 bytes`},
	})
}

// A payload that repeats a long name or many labels must not make the decoder allocate a multiple of them.
func TestAllocationIsProportionalToThePayload(t *testing.T) {
	const fields, bytesPerField = 20_000, 6 << 10
	long := strings.Repeat("k", 100_000)
	for name, text := range map[string]string{
		"long parent":     `{"` + long + `":{` + repeat(fields, `"f%d":1,`) + "}}",
		"long device":     `{"device":"` + long + `",` + repeat(fields, `"f%d":1,`) + "}",
		"long name":       `{"name":"` + long + `","value":1,` + repeat(fields, `"f%d":1,`) + "}",
		"long quality":    `{"quality":"` + strings.ToUpper(long) + `","a":1,` + repeat(fields, `"f%d":"x",`) + "}",
		"long outer id":   `{"device":"` + long + `","data":[` + repeat(fields, `{"sensor_id":%d,"a":1},`) + "]}",
		"short device":    `{"device":"d",` + repeat(fields, `"f%d":1,`) + "}",
		"long unit":       `{"unit":"` + long + `","samples":[` + repeat(fields, `[17977%05d,1],`) + "]}",
		"long base name":  `[{"bn":"` + long + `"},` + repeat(fields, `{"n":"%d","v":1},`) + "]",
		"long base unit":  `[{"bu":"` + long + `"},` + repeat(fields, `{"n":"%d","v":1},`) + "]",
		"long base value": `[{"bv":"` + long + `"},` + repeat(fields, `{"n":"%d","v":1},`) + "]",
		"many labels":     "{" + repeat(fields, `"f%d":"x",`) + `"a":1}`,
		"many warnings":   "{" + repeat(fields, `"f%d":nan,`) + `"a":1}`,
	} {
		for _, m := range []*payload.Message{message("m", text), message(long[:60_000], text)} {
			var before, after runtime.MemStats
			var result Result
			runtime.ReadMemStats(&before)
			Default().Decode(m, &result)
			runtime.ReadMemStats(&after)
			if got := (after.TotalAlloc - before.TotalAlloc) / fields; got > bytesPerField {
				t.Errorf("%s, topic of %d bytes: %d bytes allocated per field", name, len(m.Key), got)
			}
		}
	}
}

type panicking struct{ payload.Format }

func (panicking) Decode(*payload.Input, *payload.Batch) error { panic("index out of range") }

func TestAPanicAffectsOnlyItsMessage(t *testing.T) {
	d := withMapping(t, "format: plain")
	d.mappings[0].format = panicking{d.mappings[0].format}
	check(t, d, []sample{{"m", "1", "error: " + errDefect.Error() + ": index out of range"}})
}

// FuzzDecode checks that every message has exactly one outcome, that readings can be stored, and that they survive the
// canonical format unchanged.
func FuzzDecode(f *testing.F) {
	for _, s := range benchmarkSamples {
		f.Add(s.topic, []byte(s.payload))
	}
	f.Add("m", []byte(`{'a':[[1797760800,nan],{"t":1797760800,"v":"1,5"}],gps:{lat:1,lon:2},"\u00e9":21,5}`))
	f.Add("m", []byte("\xd9\xd9\xf7\xbf\x62ts\xc1\x1a\x6b\x27\xa7\x20\x81\x01\xc4\x82\x21\x19\x6a\xb3\xff"))
	f.Add("x/a", []byte("-0e0"))
	f.Add("m", []byte("{\"value\":1,\"unit\":\"C\xa0\",\"\\u0000\":\"x\",\"l\":\"\\u0000\",\"k\":\""+
		strings.Repeat("\xe9", 200)+"\"}"))
	mapped := withMapping(f, `jq: '., .a?', device: "${field:a|-1}", time: t, fields: {"a*": {name: "*", scale: 2}}`)
	f.Fuzz(func(t *testing.T, topic string, data []byte) {
		for _, d := range []*Decoder{Default(), mapped} {
			var result Result
			if d.Decode(message(topic, string(data)), &result); errors.Is(result.Err, errDefect) {
				t.Fatal(result.Err)
			}
			has := len(result.Readings) > 0
			if has && (result.Err != nil || result.Ignored) || !has && result.Ignored == (result.Err != nil) {
				t.Fatalf("%d readings, ignored %v, error %v", len(result.Readings), result.Ignored, result.Err)
			}
			for _, r := range result.Readings {
				text := r.Device + r.Measure + r.Zone + r.Unit + r.Quality + r.Value.String() + fmt.Sprint(r.Labels)
				if r.Device == "" || r.Measure == "" || r.Check() != "" || !utf8.ValidString(text) ||
					strings.Contains(text, "\x00") {
					t.Fatalf("invalid reading %+v", r)
				}
				var again Result
				d.Decode(&payload.Message{Value: canonical.Append(nil, &r), Headers: canonical.AppendHeaders(nil, &r)}, &again)
				if diff := cmp.Diff([]payload.Reading{r}, again.Readings); diff != "" {
					t.Fatalf("canonical format (-written +read):\n%s", diff)
				}
			}
		}
	})
}
