package consume

import (
	"bufio"
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload/display"
)

func printed(p recordPrinter, r *kgo.Record) string {
	var out bytes.Buffer
	p.w = bufio.NewWriter(&out)
	p.failed = func(_ *kgo.Record, err error) { p.w.WriteString("(" + err.Error() + ")") }
	p.print(r)
	p.w.Flush()
	return out.String()
}

func TestFormats(t *testing.T) {
	r := &kgo.Record{
		Topic: "t", Partition: 2, Offset: 7, Key: []byte("k"), Value: []byte("v1"), Timestamp: time.UnixMilli(1_769_860_800_123).UTC(),
		Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "a", Value: []byte("2")}},
	}
	for format, want := range map[string]string{
		`%t %p %o %k=%s\n`:   "t 2 7 k=v1\n",
		`%h|%K|%S|%T`:        "a=1,a=2|1|2|1769860800123",
		`%d`:                 "2026-01-31T12:00:00.123Z",
		`%R%s`:               "\x00\x00\x00\x02v1",
		`\x1b[1m%s\x1b[0m`:   "\x1b[1mv1\x1b[0m",
		`%s\0%%\t\r\\ %z \q`: "v1\x00%\t\r\\ %z q",
		`%`:                  "%",
		`\`:                  `\`,
		`\x`:                 "x",
		`\x4`:                "x4",
		`%s\x25s`:            "v1%s",
	} {
		if got := printed(recordPrinter{format: parseFormat(format), terminal: true}, r); got != want {
			t.Errorf("%s printed %q, want %q", format, got, want)
		}
	}
	if got := printed(recordPrinter{format: parseFormat(`%k|%s|%S`), null: "NULL"}, &kgo.Record{Key: []byte{}}); got != "|NULL|-1" {
		t.Errorf("null printed %q", got)
	}
}

// What a record says must not move a terminal's cursor, rename its window or hide text; other programs get it as it is.
func TestTerminalsGetText(t *testing.T) {
	evil := "a\x1b]0;title\x07\x1b[2Jb\rc\x7f\u009b31m\u202egnp\xff\tok\nnext é 漢 👩\u200d🔬"
	r := &kgo.Record{Key: []byte(evil), Value: []byte(evil), Headers: []kgo.RecordHeader{{Key: evil, Value: []byte(evil)}}}
	want := `a\x1b]0;title\x07\x1b[2Jb\x0dc\x7f\u009b31m\u202egnp\xff` + "\tok\nnext é 漢 👩\u200d🔬"
	if got := printed(recordPrinter{format: parseFormat(`%k|%s|%h`), terminal: true}, r); got != want+"|"+want+"|"+want+"="+want {
		t.Errorf("a terminal got %q", got)
	}
	if got := printed(recordPrinter{format: parseFormat(`%s`)}, r); got != evil {
		t.Errorf("a pipe got %q", got)
	}
	text := strings.ReplaceAll(evil, "\xff", "")
	line := printed(recordPrinter{json: true, terminal: true}, &kgo.Record{Key: []byte("<&>"), Value: []byte(text)})
	var out JSONOut
	if err := json.Unmarshal([]byte(line), &out); err != nil || out.Value != text || strings.ContainsAny(line, "\x1b\x7f\u009b\u202e") || !strings.Contains(line, `"<&>"`) {
		t.Errorf("as JSON a terminal got %q, %v", line, err)
	}
}

// A time that no calendar has is still printed.
func TestTimesThatProducersMadeUp(t *testing.T) {
	for _, ms := range []int64{-1, 1 << 62, -1 << 62} {
		if got := printed(recordPrinter{json: true}, &kgo.Record{Timestamp: time.UnixMilli(ms)}); !strings.HasPrefix(got, `{"topic":""`) {
			t.Errorf("%d printed %q", ms, got)
		}
	}
}

func TestDecode(t *testing.T) {
	encode := func(v any) string {
		b, err := cbor.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	// The pack of RFC 8428, section 5.1.3, shortened, in both forms.
	const (
		senmlJSON = `[{"bn":"urn:dev:ow:10e2073a01080063:","bt":1.276020076001e+09,"bu":"A","bver":5,"n":"voltage","u":"V","v":120.1}, {"n":"current","t":-5,"v":1.2}]`
		resolved  = `[{"n":"urn:dev:ow:10e2073a01080063:voltage","u":"V","t":1276020076.001,"v":120.1},{"n":"urn:dev:ow:10e2073a01080063:current","u":"A","t":1276020071.001,"v":1.2}]`
	)
	senmlCBOR := encode([]map[int]any{{-2: "urn:dev:ow:10e2073a01080063:", -3: 1.276020076001e+09, -4: "A", -1: 5, 0: "voltage", 1: "V", 2: 120.1}, {0: "current", 6: -5, 2: 1.2}})
	for _, c := range []struct{ how, kind, value, want string }{
		{"cbor", "", encode(map[string]any{"t": 21.5, "ok": true}), `{"ok":true,"t":21.5}`},
		{"cbor", "", encode([]any{1, "<a&b>", nil}), `[1,"<a&b>",null]`},
		{"cbor", "", "plain", `(the payload is not CBOR: `},
		{"senml", "", senmlJSON, resolved},
		{"senml", "", senmlCBOR, resolved},
		{"senml", "", `{"a":1}`, `(the payload is not SenML: `},
		{"senml", "", "", `(the payload is not SenML: it is empty)`},
		{"json", "", "{\n  \"a\": 1\n}", `{"a":1}`},
		{"json", "", "plain", `(the payload is not JSON: `},
		{"auto", "", senmlCBOR, resolved},
		{"auto", "application/senml+json", senmlJSON, resolved},
		{"auto", "application/cbor", encode(21.5), "21.5"},
		{"auto", "", encode([]int{1, 2}), "[1,2]"},
		{"auto", "", "21.5 C", `(the payload is neither JSON nor CBOR)21.5 C`},
	} {
		decode, err := display.NewDecoder(c.how, nil)
		if err != nil {
			t.Fatal(err)
		}
		r := &kgo.Record{Value: []byte(c.value), Timestamp: time.UnixMilli(1_769_860_800_000)}
		if c.kind != "" {
			r.Headers = []kgo.RecordHeader{{Key: "content-type", Value: []byte(c.kind)}}
		}
		if got := printed(recordPrinter{format: parseFormat(`%s`), decode: decode}, r); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s of %q printed %q, want %q", c.how, c.value, got, c.want)
		}
		if c.want[0] != '(' {
			if got := printed(recordPrinter{json: true, decode: decode}, r); !strings.Contains(got, `"value":`+c.want+`,`) && !strings.Contains(got, `"value":`+c.want+`}`) {
				t.Errorf("%s of %q printed %q as JSON", c.how, c.value, got)
			}
		}
	}
	if _, err := display.NewDecoder("avro", nil); err == nil {
		t.Error("avro can be decoded")
	}
}
