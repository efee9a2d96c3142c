package sparkplug

import (
	"bytes"
	"compress/zlib"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/core/payload"
	"sluice/core/record"
)

var (
	sent    = time.Date(2026, 12, 20, 10, 0, 0, 0, time.UTC)
	arrival = sent.Add(time.Minute)
)

func unhex(s string) []byte {
	b, err := hex.DecodeString(s)
	if err != nil {
		panic(err)
	}
	return b
}

// pb encodes pairs of a field number and a value.
func pb(pairs ...any) (b []byte) {
	for i := 0; i < len(pairs); i += 2 {
		number := protowire.Number(pairs[i].(int))
		switch v := pairs[i+1].(type) {
		case int:
			b = protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), uint64(v))
		case int64:
			b = protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), uint64(v))
		default:
			b = protowire.AppendBytes(protowire.AppendTag(b, number, protowire.BytesType), fmt.Appendf(nil, "%s", v))
		}
	}
	return b
}

// message encodes a payload without a timestamp.
func message(seq int, metrics ...[]byte) []byte {
	b := pb(payloadSeq, seq)
	for _, m := range metrics {
		b = append(b, pb(payloadMetrics, m)...)
	}
	return b
}

func int8Metric(name string, value int, more ...any) []byte {
	return append(pb(metricName, name, metricType, int(typeInt8), metricScalar, value), pb(more...)...)
}

// input takes a topic without its namespace and group.
func input(topic string, data, header []byte) *payload.Input {
	in := &payload.Input{Source: "spBv1.0/g/" + topic, Message: payload.Message{Value: data, Time: arrival.UnixMilli()}}
	if header != nil {
		in.Headers = []record.Header{{Key: Header, Value: header}}
	}
	return in
}

// check compares the result with want, which has a line for each reading and warning. A time is relative to sent, and
// is omitted if it is the record's.
func check(t *testing.T, in *payload.Input, want string) {
	t.Helper()
	var out payload.Batch
	var got, lines []string
	if err := (Format{}).Decode(in, &out); err != nil {
		got = append(got, "error: "+err.Error())
	}
	for _, r := range out.Readings {
		line := fmt.Sprintf("%s %s=%v %s %s", r.Device, r.Measure, r.Value, r.Unit, r.Quality)
		if r.Time != in.Time {
			line += fmt.Sprint(" @", time.UnixMilli(r.Time).Sub(sent))
		}
		if r.Historical {
			line += " historical"
		}
		if r.Transient {
			line += " transient"
		}
		if r.Primary || !out.Named {
			line += " unnamed"
		}
		got = append(got, strings.Join(strings.Fields(line), " "))
	}
	if got = append(got, out.Warnings...); out.Ignored {
		got = append(got, "ignored")
	}
	for line := range strings.Lines(want) {
		lines = append(lines, strings.TrimSpace(line))
	}
	if diff := cmp.Diff(lines, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", in.Source, diff)
	}
}

func TestScalars(t *testing.T) {
	check(t, input("NDATA/n", unhex(pyScalars), nil), `g/n i8=-128 @0s
		g/n i16=-87 @0s
		g/n i32=-2147483648 @0s
		g/n i64=-9223372036854775807 @0s
		g/n u8=255 @0s
		g/n u16=65449 @0s
		g/n u32=4294967295 @0s
		g/n u64=18446744073709551615 @0s
		g/n f=21.3 @0s
		g/n d=35.23 @0s
		g/n b=false @0s
		g/n s=arrêt @0s
		g/n dt=2026-01-02T03:04:05Z @0s
		g/n old=1 @-1h0m0s historical
		field "nan": not a number
		field "raw": binary values of type Bytes are not supported`)
	check(t, input("DDATA/n/d", unhex(jsScalars), nil), `g/n/d i8=-128 @0s
		g/n/d i16=-87 @0s
		g/n/d i32=-2147483648 @0s
		g/n/d i64=-5 @0s
		g/n/d u32=4294967295 @0s
		g/n/d t=21.3 °C good @0s
		g/n/d a=true bad @0s
		g/n/d b=x stale @0s
		g/n/d c=1 -2147483132 @0s`)
}

func TestArrays(t *testing.T) {
	in := input("NDATA/n", unhex(pyArrays), nil)
	in.FixedTime = true
	want := `i8.0=-23 i8.1=123 i16.0=-30000 i32.0=-1 i64.0=-4611686018427387905 u8.0=250 u16.0=52360 u32.0=3293969225
		u64.0=18446744073709551615 f.0=1.23 f.1=89.341 d.0=12.354213 b.0=true b.1=false b.2=false b.3=false b.4=false
		b.5=false b.6=false b.7=false b.8=true s.0=a s.1= s.2=bc dt.0=2026-01-02T03:04:05Z`
	check(t, in, "g/n "+strings.Join(strings.Fields(want), "\ng/n "))
}

func TestTemplatesAndDataSets(t *testing.T) {
	check(t, input("NBIRTH/n", unhex(jsTemplates), nil), `g/n online=true
		g/n m1/rpm=-900 rpm @-1s
		g/n m1/bearing/temp=40.5 @-1s`)
	check(t, input("NDATA/n", unhex(jsDataSets), nil), `g/n bins.0.name=a @0s
		g/n bins.0.level=-3 @0s
		g/n bins.1.name=b @0s
		g/n bins.1.level=4 @0s
		g/n log.flow=1.5 @-2s
		g/n log.flow=2.5 @-1s`)
	packed := pb(dataSetColumns, "c", dataSetTypes, []byte{1}, dataSetRows, pb(rowCells, pb(1, 255)), dataSetRows, "")
	check(t, input("NDATA/n", message(0, pb(metricName, "s", 17, packed)), nil), `g/n s.0.c=-1
		field "s": row 1 is incomplete`)
}

func TestCompression(t *testing.T) {
	check(t, input("NDATA/n", unhex(jsDeflate), nil), "g/n t=1.5 @0s")
	check(t, input("NDATA/n", unhex(jsGzip), nil), "g/n t=1.5 @0s")
	var bomb bytes.Buffer
	w := zlib.NewWriter(&bomb)
	_, _ = w.Write(make([]byte, InflatedBytesMax+1))
	w.Close()
	check(t, input("NDATA/n", pb(payloadUUID, "SPBV1.0_COMPRESSED", payloadBody, bomb.Bytes()), nil),
		"error: decompress Sparkplug B payload: the decompressed payload is larger than 8388608 bytes")
}

func TestWithoutAGateway(t *testing.T) {
	check(t, input("NBIRTH/n", unhex(pyBirth), nil), "g/n online=true\ng/n offset=-87 @0s\ng/n count=7 @0s")
	check(t, input("NDATA/n", unhex(pyData), nil),
		`unknown alias 1: the gateway has no birth message that declares it; request a rebirth
		field "count": the metric has an integer value but no data type, and no birth message declares one`)
	check(t, input("NDEATH/n", unhex(pyDeath), nil), "g/n online=false")
	check(t, input("NCMD/n", unhex(pyScalars), nil), "ignored")
	check(t, input("NDATA/n", unhex(jsRebirth), nil), "ignored")
	check(t, &payload.Input{Source: "spBv1.0/STATE/scada", Message: payload.Message{Value: []byte("{}")}}, "ignored")
	check(t, &payload.Input{Source: certificates + "spBv1.0/g/NBIRTH/n"}, "ignored")
}

func TestTimestamps(t *testing.T) {
	at := func(name string, ts int64) []byte { return int8Metric(name, 1, metricTimestamp, ts) }
	check(t, input("NDATA/n", message(0, at("seconds", sent.Unix()), at("uptime", 5000), at("max", -1)), nil),
		`g/n seconds=1 @0s
		g/n uptime=1
		g/n max=1
		invalid timestamp 5000: the edge node's clock is not set; the Kafka record's timestamp is used`)
}

func TestBadMetricsDoNotCostTheOthers(t *testing.T) {
	array := func(name string, t dataType, data []byte) []byte {
		return pb(metricName, name, metricType, int(t), 16, data)
	}
	deep := int8Metric("x", 1)
	for range TemplateDepthMax + 1 {
		deep = pb(metricName, "t", 18, pb(templateMetrics, deep))
	}
	table := append(pb(dataSetColumns, "c", dataSetTypes, 1), bytes.Repeat(pb(dataSetRows, ""), ElementsMax+1)...)
	data := message(0, []byte{0x0a, 9}, pb(metricScalar, 1), array("odd", typeInt8Array+1, []byte{1}),
		array("long", typeInt8Array, make([]byte, ElementsMax+1)), array("bits", typeBooleanArray, []byte{9, 0, 0, 0, 1}),
		deep, pb(metricName, "table", 17, table), int8Metric("good", 1))
	check(t, input("NDATA/n", data, []byte("{")), `g/n good=1
		invalid header ingest.sparkplug
		a metric is not valid Protobuf
		a metric has neither a name nor an alias
		field "odd": the array is truncated
		field "long": more than 1000 elements
		field "bits": the array is truncated
		metric "t/t/t/t/t/t/t/t/t/t/t/t/t/t/t/t/t": more than 16 levels of templates
		field "table": more than 1000 elements`)
	check(t, input("NDATA/n", data[:len(data)-1], nil), "error: "+errInvalid.Error())
}

func TestDetect(t *testing.T) {
	for topic, want := range map[string]bool{
		"spBv1.0/g/NDATA/n": true, "spBv1.0/g/DCMD/n/d": true, "spBv1.0/STATE/host": true, "spBv1.0/STATE/NDATA/n": true,
		"spBv1.0/g/NDATA/n/d": false, "spBv1.0/g/DDATA/n": false, "spBv1.0/g/DATA/n": false, "spBv1.0//NDATA/n": false,
		"spAv1.0/g/NDATA/n": false, certificates + "spBv1.0/g/NBIRTH/n": true,
	} {
		if got := (Format{}).Detect(&payload.Input{Source: topic}); got != want {
			t.Errorf("%s: got %v", topic, got)
		}
	}
	if (Format{}).Detect(input("NDATA/n", []byte(`{"t":1}`), nil)) {
		t.Error("JSON was detected")
	}
}

func TestRebirthRequest(t *testing.T) {
	if got := hex.EncodeToString(RebirthRequest(sent)); got != jsRebirth {
		t.Errorf("got %s, want %s", got, jsRebirth)
	}
	if topic, _ := ParseTopic("spBv1.0/g/DDATA/n/d"); topic.CommandTopic() != "spBv1.0/g/NCMD/n" {
		t.Errorf("topic %s", topic.CommandTopic())
	}
}

// FuzzDecode also checks that a saved session gives the same header as the one in memory.
func FuzzDecode(f *testing.F) {
	f.Add(unhex(pyBirth), unhex(pyData))
	for _, sample := range []string{pyScalars, pyArrays, jsScalars, jsTemplates, jsDataSets, jsDeflate} {
		f.Add(unhex(sample), unhex(sample))
	}
	f.Fuzz(func(t *testing.T, birth, data []byte) {
		var s Session
		observe(&s, "NBIRTH/n", birth, arrival)
		s.seq = sequence{}
		restored := restore(t, &s)
		header := observe(&s, "NDATA/n", data, arrival).Header
		if other := observe(restored, "NDATA/n", data, arrival).Header; !bytes.Equal(header, other) {
			t.Errorf("header %s, but %s after a restart", header, other)
		}
		for _, h := range [][]byte{header, birth} {
			var out payload.Batch
			err := Format{}.Decode(input("NDATA/n", data, h), &out)
			if err == nil && len(out.Readings)+out.Skipped == 0 && !out.Partial && !out.Ignored {
				t.Error("the message has no outcome")
			}
		}
	})
}

func TestTransientMetrics(t *testing.T) {
	data := message(1, int8Metric("a", 1, metricTransient, 1), int8Metric("b", 2, metricTransient, 0))
	check(t, input("NDATA/n", data, nil), "g/n a=1 transient\ng/n b=2")
}
