package ingest

import (
	"fmt"
	"strings"
	"testing"

	"sluice/core/payload/decode"
	"sluice/core/record"
)

func newDoor(t *testing.T, rule Rule) *Door {
	t.Helper()
	rule.Filter, rule.Topic = "#", "t"
	r, err := NewRouter([]Rule{rule})
	if err != nil {
		t.Fatal(err)
	}
	d := NewDoor(r, nil)
	d.SetName("site")
	return d
}

// through returns the records of a message from the user "ada", as if they had been queued.
func through(d *Door, in Input) []out {
	in.Client, in.User, in.Topic, in.Time = "c1", "ada", "plant/7", noon
	var s Scratch
	d.fill(&in, &s)
	return readable(s.Entry.Messages)
}

func headers(more ...string) []string {
	return append([]string{
		"mqtt.client=c1", "mqtt.topic=plant/7", "mqtt.qos=0", "gateway.time=1790000000123", "gateway.name=site",
		"gateway.user=ada",
	}, more...)
}

const isJSON, isReading = "content-type=application/json", "ingest.format=reading"

func TestSenderHeadersAndPlaceholders(t *testing.T) {
	d := newDoor(t, Rule{Key: "${gateway}/${user}"})
	in := Input{Payload: []byte("1"), Properties: append(pair("gateway.user", "eve"), pair("Ingest.format", "reading")...)}
	same(t, through(d, in), []out{{"t", "site/ada", "1", noonMs,
		headers("user.gateway.user=eve", "user.Ingest.format=reading")}})
	same(t, through(newDoor(t, Rule{NoHeaders: true}), in), []out{{"t", "plant/7", "1", noonMs, nil}})

	in = Input{Client: "c1", User: "ada", Topic: "plant/7", ContentType: "text/plain", Payload: []byte("1"), Time: noon}
	var s Scratch
	same(t, testing.AllocsPerRun(10, func() { d.fill(&in, &s); s.release() }), 0.0)
}

func TestDecodeGivesOneRecordPerReading(t *testing.T) {
	const sent = `{"ts":1790000000,"temperature":21.5,"count":9007199254740993}`
	readings := []out{
		{"t", "plant/7", `{"time":"2026-09-21T14:13:20.000Z","device":"plant/7",` +
			`"measure":"temperature","type":"number","value":21.5}`,
			1_790_000_000_000, headers(isJSON, isReading)},
		{"t", "plant/7", `{"time":"2026-09-21T14:13:20.000Z","device":"plant/7",` +
			`"measure":"count","type":"integer","value":9007199254740993}`,
			1_790_000_000_000, headers(isJSON, isReading)},
	}
	in := Input{Payload: []byte(sent), ContentType: "text/plain"}
	same(t, through(newDoor(t, Rule{Decode: true}), in), readings)
	original := out{"t", "plant/7", sent, noonMs, headers("content-type=text/plain", "ingest.decoded=2")}
	same(t, through(newDoor(t, Rule{Decode: true, KeepOriginal: true}), in), append(readings, original))
}

func TestDecodeKeysAndHeaders(t *testing.T) {
	const reading = `{"time":"2026-09-21T14:13:20.123Z","device":"plant","measure":"7","type":"boolean","value":1}`
	want := []string{"sluice.lane=fast", "gateway.time=1790000000123", isJSON, isReading, "ingest.primary=true"}
	for key, wantKey := range map[string]string{"": "plant", "-": "<null>", "${gateway}": "site"} {
		d := newDoor(t, Rule{Decode: true, NoHeaders: true, Lane: "fast", Key: key})
		same(t, through(d, Input{Payload: []byte("ON")}), []out{{"t", wantKey, reading, noonMs, want}})
	}
}

func TestDecodeLosesNothing(t *testing.T) {
	d := newDoor(t, Rule{Decode: true})
	const partly, skipped = `{"a":nan,"b":2}`, `field "a": not a number`
	got := through(d, Input{Payload: []byte(partly)})
	same(t, got[1:], []out{{"t", "plant/7", partly, noonMs, headers("ingest.error="+skipped, "ingest.decoded=1")}})
	const truncated = "invalid JSON: the payload ends unexpectedly"
	same(t, through(d, Input{Payload: []byte(`{"a":`)}),
		[]out{{"t", "plant/7", `{"a":`, noonMs, headers("ingest.error=" + truncated)}})
	same(t, through(d, Input{Retain: true}), []out{{"t", "plant/7", "", noonMs, headers("mqtt.retain=true")}})
	through(d, Input{Payload: []byte(`{"a":1,"b":2}`)})

	status := d.decoding.status()
	same(t, []uint64{status.Readings, status.Decoded, status.Partial, status.Failed}, []uint64{3, 1, 1, 1})
	var entries []string
	for _, e := range status.Undecoded {
		entries = append(entries, fmt.Sprint(e.Pattern, " ", e.Partial, " ", e.Sample, " ", e.Reason))
	}
	same(t, entries, []string{`plant/+ false {"a": ` + truncated, "plant/+ true " + partly + " " + skipped})
	same(t, d.decoding.PublicStatus().(DecodingStatus).Undecoded[0].Sample, "")
}

func TestCheckCountsNothing(t *testing.T) {
	d := newDoor(t, Rule{Decode: true})
	same(t, d.Check(&Input{Topic: "a", Payload: []byte(`{"a":nan,"b":2}` + strings.Repeat(" ", 600<<10)), Time: noon}),
		nil)
	status := d.decoding.status()
	same(t, []int{int(status.Readings), int(status.Partial), len(status.Undecoded)}, []int{0, 0, 0})
}

func TestDecodeUsesMappings(t *testing.T) {
	c, err := decode.ParseConfig([]byte(`mappings: [{match: {topic: t}, device: "${header:gateway.user}", select: a}]`))
	if err != nil {
		t.Fatal(err)
	}
	decoder, err := decode.New(c, nil)
	if err != nil {
		t.Fatal(err)
	}
	d := newDoor(t, Rule{Decode: true, Timestamp: "json:when"})
	d.DecodeWith(NewDecoding(decode.Fixed(decoder), 0))
	same(t, through(d, Input{Payload: []byte(`{"a":1,"when":1790000000}`)}), []out{{
		"t", "ada", `{"time":"2026-09-21T14:13:20.000Z","device":"ada","measure":"a","type":"integer","value":1}`,
		1_790_000_000_000, headers(isJSON, isReading, "ingest.primary=true"),
	}})
}

func TestReadingsThatDoNotFitLeaveTheOriginal(t *testing.T) {
	var fields []string
	for i := range 2000 {
		fields = append(fields, fmt.Sprintf(`"f%d":1`, i))
	}
	many := "{" + strings.Join(fields, ",") + "}"
	d := newDoor(t, Rule{Decode: true})
	d.DecodeWith(NewDecoding(nil, 1<<20))
	reason := "ingest.error=the message decodes to 2000 readings, whose records would exceed the limit of 262144 " +
		"bytes; send fewer readings per message"
	same(t, through(d, Input{Payload: []byte(many)}), []out{{"t", "plant/7", many, noonMs, headers(reason)}})

	d.Sizes().Compress(record.Codec(0))
	d.Sizes().Set("t", 400)
	got := through(d, Input{Payload: []byte("1")})
	if len(got) != 1 || got[0].Value != "1" || !strings.HasPrefix(got[0].Headers[6], "ingest.error="+ErrTooLarge.Error()) {
		t.Fatalf("got %+v", got)
	}
}

func TestSloppyJSONKeepsItsTime(t *testing.T) {
	rule := []Rule{{Filter: "#", Topic: "t", Timestamp: "json:t", NoHeaders: true}}
	for _, kind := range []string{"", "text/plain;charset=UTF-8", "application/octet-stream", "application/json",
		"application/cbor"} {
		for _, sent := range []string{
			`{"t":1790000000}`, "\xef\xbb\xbf{\"t\":1790000000}\r\n", "{\"t\":1790000000}\x00", `{"v":nan,"t":1790000000}`,
			"{\"u\":\"\xb0C\",\"t\":1790000000}", `{"t":2026-09-21T14:13:20Z}`, "\xa1\x61t\x1a\x6a\xb1\x3b\x80",
		} {
			got := routed(t, rule, Input{Topic: "a", ContentType: kind, Payload: []byte(sent)})
			same(t, got, []out{{"t", "a", sent, 1_790_000_000_000, nil}})
		}
	}
}

func TestNormaliseJSONDespiteTheContentType(t *testing.T) {
	rule := []Rule{{Filter: "#", Topic: "t", Normalise: "json", NoHeaders: true}}
	for sent, want := range map[string]string{
		`{"a":1}`: `{"a":1}`, "\xef\xbb\xbf[1]\x00": "[1]", "[INFO]": `"[INFO]"`, "{open": `"{open"`, "21": `"21"`,
	} {
		got := routed(t, rule, Input{Topic: "a", ContentType: "text/plain", Payload: []byte(sent)})
		same(t, got, []out{{"t", "a", want, noonMs, []string{isJSON}}})
	}
}

func TestSplitSenMLNamesItsMeasures(t *testing.T) {
	rule := []Rule{{Filter: "#", Topic: "t", Normalise: "senml", NoHeaders: true}}
	const kind = "content-type=application/senml+json"
	got := routed(t, rule, message(`[{"bn":"ws1:","n":"temperature","v":21},{"n":"pressure","v":101300}]`))
	same(t, [][]string{got[0].Headers, got[1].Headers},
		[][]string{{kind, "ingest.measure=temperature"}, {kind, "ingest.measure=pressure"}})
	got = routed(t, rule, message(`[{"bn":"ws1:temperature","v":21},{"t":-5,"v":22}]`))
	same(t, [][]string{got[0].Headers, got[1].Headers}, [][]string{{kind}, {kind}})
}
