package influx_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/payload/influx"
	"sluice/core/record"
)

var arrival = time.Date(2026, 12, 20, 12, 7, 0, 0, time.UTC).UnixMilli()

func decodeBody(body, precision string) *decode.Result {
	m := payload.Message{Key: []byte("in"), Value: []byte(body), Time: arrival}
	if precision != "" {
		m.Headers = []record.Header{{Key: influx.HeaderPrecision, Value: []byte(precision)}}
	}
	var result decode.Result
	decode.Default().Decode(&m, &result)
	return &result
}

// check compares the readings and warnings of a body with want, which has one on each line.
func check(t *testing.T, body, precision, want string) {
	t.Helper()
	result := decodeBody(body, precision)
	var got, lines []string
	for _, r := range result.Readings {
		line := fmt.Sprintf("%s | %s = %v %q", r.Device, r.Measure, r.Value.Kind(), r.Value)
		if r.Unit != "" || r.Zone != "" {
			line += fmt.Sprintf(" unit:%s zone:%s", r.Unit, r.Zone)
		}
		if r.Time != arrival {
			line += " @" + time.UnixMilli(r.Time).UTC().Format(time.RFC3339Nano)
		}
		got = append(got, line)
	}
	for line := range strings.Lines(want) {
		lines = append(lines, strings.TrimSpace(line))
	}
	if diff := cmp.Diff(lines, append(got, result.Warnings...)); diff != "" {
		t.Errorf("%.200q: error %v (-want +got):\n%s", body, result.Err, diff)
	}
}

func TestValues(t *testing.T) {
	check(t, `m f=1,e=-2.5e3,i=-9007199254740993i,u=18446744073709551615u,b=T,c=false,s="a \"b\", c=1"`, "",
		`in | m.f = number "1"
		in | m.e = number "-2500"
		in | m.i = integer "-9007199254740993"
		in | m.u = integer "18446744073709551615"
		in | m.b = boolean "true"
		in | m.c = boolean "false"
		in | m.s = text "a \"b\", c=1"`)
	check(t, `air\ quality,room=Hall\,\ east pm\ 2\=5=7`, "", `in/Hall, east | air quality.pm 2=5 = number "7"`)
	check(t, "\xef\xbb\xbf# comment\r\n\r\nm,room=caf\xe9 t=1\r\n\x00", "", `in/café | m.t = number "1"`)
}

func TestNames(t *testing.T) {
	for body, want := range map[string]string{
		"cpu,host=web1,cpu=cpu0 usage_idle=1":              "in/web1 | cpu.cpu0.usage_idle",
		"disk,device=sda1,fstype=ext4,host=a,path=/ use=1": "in/a/sda1 | disk.ext4./.use",
		"env,deviceId=7 t=1":                               "in/7 | env.t",
		"env,site=a,room=2 t=1":                            "in/2/a | env.t",
		"env,room=2,site=a t=1":                            "in/2/a | env.t",
		"level,sensor=s1 value=1":                          "in/s1 | level",
		"level,sensor=s1,tank=b value=1":                   "in/s1 | level.b",
		"°C,domain=sensor,entity_id=attic value=1":         "in/sensor/attic | °C",
		"ping,host=a,url=10.0.0.1 loss=1":                  "in/a | ping.10.0.0.1.loss",
		"m,host=a,x=1.2,y=3 v=1":                           `in/a | m."1.2".3.v`,
		"m,host=a,x=1,y=2.3 v=1":                           `in/a | m.1."2.3".v`,
		"modbus,unit=3 v=1":                                "in/3 | modbus.v",
	} {
		check(t, body, "", want+` = number "1"`)
	}
	check(t, "t,device=a,unit=°C,zone=north value=1", "", `in/a | t = number "1" unit:°C zone:north`)
	want := []payload.Label{{Name: "cpu", Value: "cpu0"}, {Name: "host", Value: "a"}}
	if got := decodeBody("cpu,host=a,cpu=cpu0,unit=% v=1", "").Readings[0].Labels; !cmp.Equal(got, want) {
		t.Errorf("labels: %v", got)
	}
}

func TestTagSetsDoNotShareASeries(t *testing.T) {
	check(t, "m,in=1 v=1\nm,out=1 v=2,w=3\nt,unit=C value=4\nt,unit=F value=5", "", `in/1 | m.in=1.v = number "1"
		in/1 | m.out=1.v = number "2"
		in/1 | m.w = number "3"
		in | t.unit=C = number "4" unit:C zone:
		in | t.unit=F = number "5" unit:F zone:`)
	long := "docker,host=a,label=" + strings.Repeat("é", 400)
	a, b := decodeBody(long+"1 v=1", "").Readings, decodeBody(long+"2 v=1", "").Readings
	if len(a) != 1 || len(b) != 1 || a[0].Measure == b[0].Measure {
		t.Errorf("long tags: %v and %v", a, b)
	}
}

func TestPrimary(t *testing.T) {
	for body, want := range map[string]string{
		"m v=1": "[true]", "m value=1,battery=2": "[true false]", "a value=1\nb value=2": "[false false]",
		"m t=nan,rh=2": "[false]", "m t=1\nbroken": "[false]",
	} {
		var got []bool
		for _, r := range decodeBody(body, "").Readings {
			got = append(got, r.Primary)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%q: got %v, want %s", body, got, want)
		}
	}
}

func TestTimestamps(t *testing.T) {
	for _, c := range [][3]string{
		{"1797760800", "", "2026-12-20T10:00:00Z"},
		{"1797760800123", "", "2026-12-20T10:00:00.123Z"},
		{"1797760800123456", "auto", "2026-12-20T10:00:00.123Z"},
		{"1797760800123999999", "", "2026-12-20T10:00:00.123Z"},
		{"1797760800", "ns", "2026-12-20T10:00:00Z"},
		{"499378", "h", "2026-12-20T10:00:00Z"},
		{"29962680", "m", "2026-12-20T10:00:00Z"},
		{"631152000", "s", "1990-01-01T00:00:00Z"},
	} {
		check(t, "m v=1 "+c[0], c[1], `in | m.v = number "1" @`+c[2])
	}
	check(t, "m v=1 52000", "", `in | m.v = number "1"
		line 1: invalid time 52000: expected seconds, milliseconds, microseconds or nanoseconds since 1970; `+
		`the Kafka record's timestamp is used`)

	var out payload.Batch
	in := payload.Input{Message: payload.Message{Value: []byte("m v=1 1797760800"), Time: arrival}, FixedTime: true}
	if err := (influx.Format{}).Decode(&in, &out); err != nil || out.Readings[0].Time != arrival {
		t.Errorf("fixed time: %v, %v", out.Readings, err)
	}
}

const damaged = `m,a= v=1
m t=nan,rh=2,x=,n=99999999999999999999i,ok=t 1797760800
m s="unterminated
m s="two
lines",v=3
m v=4 noon
m,tag="a b" v=5,w=6
m v=1e300`

func TestBadLinesAndFieldsDoNotCostTheOthers(t *testing.T) {
	check(t, damaged, "", `in | m.rh = number "2" @2026-12-20T10:00:00Z
		in | m.ok = boolean "true" @2026-12-20T10:00:00Z
		in | m.s = text "two\nlines"
		in | m.v = number "3"
		in | m.v = number "4"
		line 1: invalid measurement or tag at column 5: expected measurement[,tag=value]
		line 7: no fields: expected measurement[,tag=value] field=value [timestamp]
		field "m.t": invalid value "nan" in line 2
		field "m.x": invalid value "" in line 2
		field "m.n": invalid value "99999999999999999999i" in line 2
		field "m.s": invalid value "\"unterminated" in line 3
		line 6: invalid timestamp "noon": expected an integer; the Kafka record's timestamp is used
		field "m.v": number out of range in line 8`)
}

func TestTextIsNotDetected(t *testing.T) {
	for _, text := range []string{
		"hello world", "temp=21 hum=40", "t=21,h=40", "Error code=5", "status: rssi=-60", "GET /data?x=1", "mode is=auto",
		"the pump stopped at level=3", "boot reason=4 after reset", "<a b=1>", "12:00:01 INFO retries=3", "aGVsbG8=",
		"starting\nno network\nretry count=3", "Hello, x=1", "$GPGGA,123519 a=1",
	} {
		if result := decodeBody(text, ""); result.Format != "" {
			t.Errorf("%q was detected as %s", text, result.Format)
		}
	}
	check(t, "error code=5", "auto", `in | error.code = number "5"`)
}

func TestValidate(t *testing.T) {
	for body, want := range map[string]string{
		"m,a=b v=1 1\n\n# comment\nm s=\"a\nb\"\n": "<nil>",
		"m v=1\n\nm v=1,w=x":                       `line 3: field "w": invalid value "x"`,
		"m s=\"a\nb\"\nm v=1 1.5":                  `line 3: invalid timestamp "1.5": expected an integer`,
		`{"v": 1}`: "line 1: no fields: expected measurement[,tag=value] " +
			"field=value [timestamp]",
		"# comment": "the payload has no lines",
	} {
		if got := fmt.Sprint(influx.Validate([]byte(body), "ns")); got != want {
			t.Errorf("%q: got %s, want %s", body, got, want)
		}
	}
	for given, want := range map[string]string{"": "auto", "n": "ns", "u": "us", "ms": "ms", "h": "h", "d": ""} {
		if got, err := influx.ParsePrecision(given); got != want || (err != nil) != (want == "") {
			t.Errorf("precision %q: got %q, %v", given, got, err)
		}
	}
}

func TestFieldsAreLimited(t *testing.T) {
	result := decodeBody(strings.Repeat("m a=1,b=2\n", payload.FieldsMax), "")
	want := []string{"ignored line 50001 and all later lines: the message has more than 100000 fields"}
	if len(result.Readings) != payload.FieldsMax || !cmp.Equal(result.Warnings, want) {
		t.Errorf("%d readings, warnings %q", len(result.Readings), result.Warnings)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(damaged)
	f.Add(`a\ b,host=h,x=1.2,unit=C,zone=z value=1i,s="\"" 1797760800`)
	f.Fuzz(func(t *testing.T, body string) {
		decodeBody(body, "")
		result := decodeBody(body, "auto")
		if result.Format != "influx" {
			return
		}
		if len(result.Readings) == 0 && result.Err == nil {
			t.Error("neither readings nor an error")
		}
		if influx.Validate([]byte(body), "") == nil && len(result.Readings)+result.Skipped == 0 {
			t.Error("a valid body was dropped silently")
		}
	})
}
