package display

import (
	"errors"
	"testing"

	"sluice/core/payload"
	"sluice/core/payload/contenttype"
	"sluice/core/payload/decode"
	"sluice/core/record"
)

func TestDeclaredContentTypeDecidesTheFormat(t *testing.T) {
	for _, c := range []struct{ contentType, value, format, want string }{
		{"application/json", "1", "json", "1"},
		{"application/cbor", "1", "cbor", "-18"}, // the byte 0x31
		{"application/senml+json", `[{"n":"a","t":-1,"v":1}]`, "senml", `[{"n":"a","t":1799999999,"v":1}]`},
		{"application/senml+cbor", "\x82\x01\x02", "senml", ""}, // valid CBOR, but not a pack
	} {
		got, format, err := Detect(&payload.Message{
			Time: 1_800_000_000_000, Value: []byte(c.value),
			Headers: []record.Header{{Key: contenttype.Header, Value: []byte(c.contentType)}},
		})
		if string(got) != c.want || format != c.format || (err != nil) != (c.want == "") {
			t.Errorf("%s: got %s as %s, %v; want %s as %s", c.contentType, got, format, err, c.want, c.format)
		}
	}
}

func TestResultReportsEachProblemOnce(t *testing.T) {
	var r decode.Result
	r.Warnings = []string{"first", "second"}
	r.Skipped = 5
	r.Err = errors.New("first")
	const want = `{"readings":[],"warnings":["second","3 more"],"error":"first"}`
	got, err := Marshal(ResultOf(&r))
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}
