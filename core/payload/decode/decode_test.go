package decode

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice/core/payload"
	"sluice/core/record"
)

// arrival is the timestamp of every record in these tests.
var arrival = time.Date(2026, 12, 20, 12, 7, 0, 0, time.UTC)

// message returns a record as a gateway writes it by default. Headers are pairs of a name and a value.
func message(topic, value string, headers ...string) *payload.Message {
	m := &payload.Message{Topic: "mqtt", Key: []byte(topic), Value: []byte(value), Time: arrival.UnixMilli()}
	headers = append([]string{payload.HeaderTopic, topic}, headers...)
	for i := 0; i < len(headers); i += 2 {
		m.Headers = append(m.Headers, record.Header{Key: headers[i], Value: []byte(headers[i+1])})
	}
	return m
}

// describe returns a line for each reading and warning, or the error. A line omits what the reading does not have, and
// a time that is the record's.
func describe(d *Decoder, m *payload.Message) (lines []string) {
	var result Result
	d.Decode(m, &result)
	if result.Err != nil {
		return []string{"error: " + result.Err.Error()}
	}
	if result.Ignored {
		return []string{"ignored"}
	}
	for _, r := range result.Readings {
		line := fmt.Sprintf("%s | %s = %v", r.Device, r.Measure, r.Value)
		if r.Value.Kind() == payload.Text {
			line = fmt.Sprintf("%s | %s = %q", r.Device, r.Measure, r.Value)
		}
		add := func(has bool, format string, args ...any) {
			if has {
				line += fmt.Sprintf(format, args...)
			}
		}
		add(r.Unit != "", " %s", r.Unit)
		add(r.Time != m.Time, " @%s", time.UnixMilli(r.Time).UTC().Format(time.RFC3339Nano))
		add(r.Zone != "", " zone:%s", r.Zone)
		add(r.Name != "", " name:%s", r.Name)
		add(r.Position != nil, " at:%v", r.Position)
		add(r.Quality != "", " quality:%s", r.Quality)
		add(r.Labels != nil, " %v", r.Labels)
		add(r.Historical, " historical")
		add(r.Primary, " *")
		lines = append(lines, strings.Replace(line, " at:&", " at:", 1))
	}
	for _, w := range result.Warnings {
		lines = append(lines, "warning: "+w)
	}
	return lines
}

type sample struct{ topic, payload, want string }

// check compares the result of each sample with its expected lines, which are separated by line feeds.
func check(t *testing.T, d *Decoder, samples []sample) {
	t.Helper()
	for _, s := range samples {
		var want []string
		for line := range strings.Lines(s.want) {
			want = append(want, strings.TrimSpace(line))
		}
		if diff := cmp.Diff(want, describe(d, message(s.topic, s.payload))); diff != "" {
			t.Errorf("%s %.200q (-want +got):\n%s", s.topic, s.payload, diff)
		}
	}
}

func TestBareValues(t *testing.T) {
	check(t, Default(), []sample{
		{"plant/7/temperature", "21.5", "plant/7 | temperature = 21.5 *"},
		{"depot/7/temperature", "-3e2", "depot/7 | temperature = -300 *"},
		{"/plant/7/pump/", "ON", "plant/7 | pump = true *"},
		{"plant/7/pump", "off\r\n", "plant/7 | pump = false *"},
		{"//", "1", "// | value = 1 *"},
		{"level", "\xef\xbb\xbf7\x00", "level | value = 7 *"},
		{"a/count", "18446744073709551615", "a | count = 18446744073709551615 *"},
		{"a/count", "-9007199254740993", "a | count = -9007199254740993 *"},
		{"a/t", `"21.5"`, "a | t = 21.5 *"},
		{"a/t", "21,5", "a | t = 21.5 *"},
		{"a/t", "21.5 \xb0C", "a | t = 21.5 °C *"},
		{"a/t", "1,234", "error: " + errText.Error()},
		{"a/t", "3 Main Street", "error: " + errText.Error()},
		{"a/t", "nan", `error: field "value": not a number`},
		{"a/t", "1e300", `error: field "value": number out of range`},
		{"a/t", "", "error: the payload is empty"},
		{"a/t", "\x01\x02\xff", "error: " + errBinary.Error()},
	})
}

func TestObjects(t *testing.T) {
	check(t, Default(), []sample{
		{"lab/1", `{"t":21.5,"rh":"60","door":true,"fan":"OFF","gone":null}`, `lab/1 | t = 21.5
			lab/1 | rh = 60
			lab/1 | door = true
			lab/1 | fan = false`},
		{"barn/silo", `{"ts":1797760800000,"data":{"fill":71,"grain":{"moisture":13}}}`,
			`barn/silo | data.fill = 71 @2026-12-20T10:00:00Z
			barn/silo | data.grain.moisture = 13 @2026-12-20T10:00:00Z`},
		{"plant/7/pressure", `{"value":2,"unit":"bar","quality":"Uncertain","max":3,"battery":90}`,
			`plant/7 | pressure = 2 bar quality:uncertain *
			plant/7 | pressure.max = 3
			plant/7/pressure | battery = 90`},
		{"plant/7/pressure", `{"value":null,"battery":90}`, "plant/7/pressure | battery = 90"},
		{"s", `[{"name":"F1","type":"t","value":-18},{"name":"F1","type":"rh","value":60}]`,
			"s | F1.t = -18 [{type t}]\ns | F1.rh = 60 [{type rh}]"},
		{"s", `[{"name":"F1","value":-18},{"name":"F1","value":60}]`,
			"s | F1 = -18 *\ns | F1 = 60 *\nwarning: measure \"F1\" has several values with the same time"},
		{"m/1", `{"e":{"kwh":"12,345","t":"error","status":"error"},"a":1}`, `m/1 | a = 1
			warning: field "e.kwh": ambiguous number "12,345": send it without a comma
			warning: field "e.t": invalid value "error"`},
		{"plant/7/mode", `{"value":"auto"}`, `plant/7 | mode = "auto" *`},
		{"m/1", `{"temp":{"value":21,"unit":"C"},"rh":{"v":50,"u":"%"}}`, "m/1 | temp = 21 C\nm/1 | rh = 50 %"},
		{"m/1", `{"temp":21,"temp_unit":"C","rh":50}`, "m/1 | temp = 21 C\nm/1 | rh = 50"},
		{"m/1", `{"temp":21,"unit":"C"}`, "m/1 | temp = 21 C *"},
		{"m/1", `{"v":230,"i":2,"q":12,"u":229}`, "m/1 | v = 230\nm/1 | i = 2\nm/1 | q = 12\nm/1 | u = 229"},
		{"m/1", `{"name":"flow","value":3,"type":"float"}`, "m/1 | flow = 3 [{type float}] *"},
		{"m/1", `{"phases":[230,231]}`, "m/1 | phases.0 = 230\nm/1 | phases.1 = 231"},
		{"m/1", `{"gps":{"lat":"48.39","lng":-4.49},"speed":3}`, "m/1 | speed = 3 at:{48.39 -4.49} *"},
		{"m/1", `{"lat":98,"lon":2,"speed":3}`, "m/1 | speed = 3 *\nwarning: invalid position 98, 2"},
		{"m/1", `{"site":"north pier","level":3}`, "m/1 | level = 3 [{site north pier}] *"},
		{"m/1", `{"status":"running"}`, "error: " + errNoValue.Error()},
		{"m/1", `{"a":null}`, "error: all values in the payload are null"},
	})
}

func TestTimesAndIdentifiersAreNotMeasures(t *testing.T) {
	check(t, Default(), []sample{
		{"m/1", `{"id":171,"seq":9,"gatewayID":4,"tag_id":"5","last_seen":1797760800,"bootTime":1797760000,` +
			`"uptime":500,"run_time":60,"GRID":1,"valid":true}`, `m/1 | uptime = 500 [{tag_id 5}]
			m/1 | run_time = 60 [{tag_id 5}]
			m/1 | GRID = 1 [{tag_id 5}]
			m/1 | valid = true [{tag_id 5}]`},
		{"m/1", `{"time":"2026-12-20T11:00:00+01:00","a":1}`, "m/1 | a = 1 @2026-12-20T10:00:00Z *"},
		{"m/1", `{"t":1797760800.5,"a":1}`, "m/1 | a = 1 @2026-12-20T10:00:00.5Z *"},
		{"m/1", `{"timestamp":"1797760800123456789","a":1}`, "m/1 | a = 1 @2026-12-20T10:00:00.123Z *"},
		{"m/1", `{"meta":{"ts":1797760800},"a":1}`, "m/1 | a = 1 @2026-12-20T10:00:00Z *"},
		{"m/1", `{"date":"2026-12-20","time":"10:00:00Z","a":1}`, "m/1 | a = 1 @2026-12-20T10:00:00Z *"},
		{"m/1", `{"utc_time":"2026-12-20 10:00:00","a":1}`, "m/1 | a = 1 @2026-12-20T10:00:00Z *"},
		{"m/1", `[{"time":"2026-12-20 11:07:00","a":1},{"time":"2026-12-20 12:07:00","a":2}]`, `m/1 | a = 1 *
			m/1 | a = 2 *
			warning: field "time": the time has no UTC offset; set "timezone" in the mappings file; ` +
			`the Kafka record's timestamp is used`},
		// A local time that agrees with the record's time loses nothing. Any other ambiguous time is reported.
		{"m/1", `{"time":"2026-12-20 13:06:58","a":1}`, "m/1 | a = 1 *"},
		{"m/1", `{"time":"2026-12-20 11:52:00","a":1}`, `m/1 | a = 1 *
			warning: field "time": the time has no UTC offset; set "timezone" in the mappings file; ` +
			`the Kafka record's timestamp is used`},
		{"m/1", `{"ts":1797760800,"b":{"time":"soon","a":1}}`, `m/1 | b.a = 1 @2026-12-20T10:00:00Z *
			warning: field "time": "soon" is not a time; the enclosing object's time is used`},
		{"m/1", `{"time":"1970-01-01T00:00:09Z","a":1}`, `m/1 | a = 1 *
			warning: field "time": invalid time 1970-01-01T00:00:09Z: the device's clock is not set; ` +
			`the Kafka record's timestamp is used`},
	})
}

func TestDevicesThatShareATopicStayApart(t *testing.T) {
	check(t, Default(), []sample{
		{"sensors/data", `{"deviceId":"a1","t":3}`, "sensors/data/a1 | t = 3 *"},
		{"sensors/data", `{"id":"pump-3","t":3}`, "sensors/data/pump-3 | t = 3 *"},
		{"sensors/data", `{"id":"4711","t":3}`, "sensors/data | t = 3 [{id 4711}] *"},
		{"x/sensor-10", `[{"device":"sensor-1","t":3},{"device":"sensor-10","t":4}]`,
			"x/sensor-10/sensor-1 | t = 3 *\nx/sensor-10 | t = 4 *"},
		{"sensors/level", `{"device":7,"value":3}`, "sensors/7 | level = 3 *"},
		{"sensors/a1", `{"device":"a1","value":3}`, "sensors/a1 | value = 3 *"},
		{"gw", `[{"sensor_id":1,"t":3},{"sensor_id":2,"t":4}]`, "gw/1 | t = 3 *\ngw/2 | t = 4 *"},
		{"gw", `{"probes":[{"id":7,"t":3},{"id":9,"t":4}]}`, "gw | probes.7.t = 3\ngw | probes.9.t = 4"},
	})
	m := message("sensors/data", `{"t":3}`, payload.HeaderClient, "esp-4")
	m.Key = []byte("esp-4")
	if got := describe(Default(), m); !cmp.Equal(got, []string{"sensors/data/esp-4 | t = 3 *"}) {
		t.Errorf("keyed by client: %q", got)
	}
}

// Histories, device lists and rules hold these names, so the default must not change.
func TestAClientIDThatEqualsTheTopic(t *testing.T) {
	for _, c := range []struct{ mappings, value, want string }{
		{`[]`, `{"t":1}`, "lab/x/lab/x | t = 1 *"},
		{`[{name: a, match: {filter: "lab/+"}, device: "${topic}"}]`, `{"t":1}`, "lab/x | t = 1 *"},
		{`[{name: a, match: {filter: "lab/+"}, device: "${1..-2}"}]`, `1`, "lab | x = 1 *"},
	} {
		config, err := ParseConfig([]byte("mappings: " + c.mappings))
		if err != nil {
			t.Fatal(err)
		}
		d, err := New(config, nil)
		if err != nil {
			t.Fatal(err)
		}
		m := message("lab/x", c.value, payload.HeaderClient, "lab/x")
		if got := describe(d, m); !cmp.Equal(got, []string{c.want}) {
			t.Errorf("%s: got %q, want %q", c.mappings, got, c.want)
		}
	}
}

func TestSamples(t *testing.T) {
	const first, second = " @2026-12-20T10:00:00Z", " @2026-12-20T10:01:00Z"
	check(t, Default(), []sample{
		{"m/1", `[{"ts":1797760800,"a":1},{"ts":1797760860,"a":2}]`,
			"m/1 | a = 1" + first + " *\nm/1 | a = 2" + second + " *"},
		{"m/1", "{\"ts\":1797760800,\"a\":1}\n{\"ts\":1797760860,\"a\":2}\n",
			"m/1 | a = 1" + first + " *\nm/1 | a = 2" + second + " *"},
		{"m/flow", `{"unit":"l/s","samples":[{"t":1797760800,"value":1},{"t":1797760860,"value":2}]}`,
			"m | flow = 1 l/s" + first + " *\nm | flow = 2 l/s" + second + " *"},
		{"m/1", `{"flow":[[1797760800,1],[1797760860,2]]}`, "m/1 | flow = 1" + first + " *\nm/1 | flow = 2" + second + " *"},
		{"plc",
			`{"values":[{"id":"line.speed","v":3,"q":true,"t":1797760800000},` +
				`{"id":"line.on","v":true,"q":false,"t":1797760800000}]}`,
			"plc | line.speed = 3" + first + " quality:good\nplc | line.on = true" + first + " quality:bad"},
	})
}

func TestSloppyJSON(t *testing.T) {
	const humidity = "m/1 | rh = 44"
	check(t, Default(), []sample{
		{"m/1", "\xef\xbb\xbf{\"rh\":44}\r\n", humidity + " *"},
		{"m/1", "{\"rh\":44}\x00old \"bytes", humidity + " *"},
		{"m/1", `{'rh': 44, 'ok': True, 'x': None,}`, humidity + "\nm/1 | ok = true"},
		{"m/1", `{rh: 044}`, humidity + " *"},
		{"m/1", "{\"temp\xe9rature\":{\"value\":1,\"unit\":\"\xb0C\"}}", "m/1 | température = 1 °C *"},
		{"m/1", `{"\u00e9\ud83d\ude00\u0000":1}`, "m/1 | é😀 = 1 *"},
		{"m/1", `{"t":nan,"rh":44}`, humidity + "\nwarning: field \"t\": not a number"},
		{"m/1", `{"t":"-Infinity","rh":44}`, humidity + "\nwarning: field \"t\": not a number"},
		{"m/1", `{"t":,"rh":44}`, humidity + "\nwarning: field \"t\": invalid value \"\""},
		{"m/1", `{"t":21,5,"rh":44}`, humidity + "\nwarning: field \"t\": invalid value \"21,5\""},
		{"m/1", `{"t":1.2.3,"rh":44}`, humidity + "\nwarning: field \"t\": invalid value \"1.2.3\""},
		{"m/1", `{"t":21,"rh":4`, "error: invalid JSON: the payload ends unexpectedly"},
	})
}

func TestCBOR(t *testing.T) {
	check(t, Default(), []sample{
		{"m/1", "\xa3\x61a\xfa\x41\xaa\x66\x66\x61b\xf9\x3e\x00\x01\xf5", "m/1 | a = 21.3\nm/1 | b = 1.5\nm/1 | 1 = true"},
		{"m/1", "\xd9\xd9\xf7\xbf\x62ts\xc1\x1a\x6b\x27\xa7\x20\x61a\xc4\x82\x21\x19\x6a\xb3\xff\x00",
			"m/1 | a = 273.15 @2026-12-20T10:00:00Z *"},
		{"m/1", "\xa2\x61a\x3b\x7f\xff\xff\xff\xff\xff\xff\xff\x61b\x42\x01\x02", "m/1 | a = -9223372036854775808 *"},
		{"m/1", "\xa2\x61t\xc1\x82\x01\x02\x61a\x03",
			"m/1 | a = 3\nwarning: field \"t\": invalid value \"cbor: tag number 1 " +
				"must be followed by integer or floating-point…\""},
		{"m/1", "\xa1\x61a", "error: the payload is binary and is not valid CBOR (unexpected EOF)"},
	})
}

func TestSenML(t *testing.T) {
	check(t, Default(), []sample{
		{"lab", `[{"bn":"urn:dev:ow:10e2:","bt":1797760800,"n":"temp","u":"Cel","v":21},{"n":"open","vb":true,"t":60},` +
			`{"n":"mode","vs":"eco"},{"n":"bad","v":"x"},{"n":"energy","s":5}]`,
			`lab/urn:dev:ow:10e2 | temp = 21 Cel @2026-12-20T10:00:00Z
			lab/urn:dev:ow:10e2 | open = true @2026-12-20T10:01:00Z
			lab/urn:dev:ow:10e2 | mode = "eco" @2026-12-20T10:00:00Z
			lab/urn:dev:ow:10e2 | energy.sum = 5 @2026-12-20T10:00:00Z
			warning: SenML record 3: field "v" is not a number`},
		{"lab/10e2", `[{"n":"urn:dev:ow:10e2:temp","v":21,"t":-60}]`, "lab/10e2 | temp = 21 @2026-12-20T12:06:00Z *"},
		{"lab/1", `[{"bn":"urn:dev:mac:0024","bu":"%RH","v":20},{"u":"lat","v":60},{"u":"lon","v":24},{"u":"%EL","v":98}]`,
			`lab/1/urn:dev:mac:0024 | %RH = 20 %RH at:{60 24}
			lab/1/urn:dev:mac:0024 | %EL = 98 %EL at:{60 24}`},
		{"lab/1", `[{"bn":"/3303/0/","n":"5700","v":21}]`, "lab/1 | 3303/0/5700 = 21 *"},
		{"lab/1", "\x81\xa3\x00\x61t\x01\x61K\x02\x19\x01\x2c", "lab/1 | t = 300 K *"},
		{"lab/1", `[{"n":"a","v":1,"x_":1},{"n":"b","v":2,"x":1}]`,
			"lab/1 | b = 2\nwarning: SenML record 0: unknown mandatory field \"x_\""},
		{"lab/1", `[{"bver":11,"n":"a","v":1}]`,
			"error: senml record 0: version 11 is not supported; the highest supported version is 10"},
		{"lab/1", `[{"v":230,"i":2}]`, "lab/1 | v = 230\nlab/1 | i = 2"},
	})
}

// Under a city key, the forms that earlier releases understood keep their zone, device, measure and time.
func TestCityKeys(t *testing.T) {
	const key, main = "city/north/noise/7/json", "7 | noise = 51 zone:north *"
	check(t, Default(), []sample{
		{key, "51", main},
		{key, `{"Value":51,"timestamp":"2026-12-20T10:00:00Z"}`, main},
		{key, `{"value":50,"value":51}`, main},
		{key, `{"value":51,"val":48,"_value":47}`, main + "\n7 | val = 48 zone:north\n7 | _value = 47 zone:north"},
		{key, `{"value":51,"unit":"dB","units":"x"}`, "7 | noise = 51 dB zone:north [{units x}] *"},
		{key, `{"value":51,"lat":1,"lon":2,"long":3}`,
			"7 | noise = 51 zone:north at:{1 2} *\n7 | long = 3 zone:north at:{1 2}"},
		{key, `{"value":51,"name":"mic","device_id":9,"battery":90}`, main + "\n7 | battery = 90 zone:north"},
		{key, `[{"bn":"urn:dev:7:","n":"level","v":51}]`, main},
		{key, `{"value":51,"noise":99}`, main + "\n7 | noise.noise = 99 zone:north"},
		{key, `{"value":51,"history":[{"ts":1797760800,"value":99}]}`,
			main + "\n7 | history = 99 @2026-12-20T10:00:00Z zone:north"},
		{key, `[{"v":51,"rssi":3}]`, main},
		{key, `[{"n":5,"v":51,"u":""}]`, main},
		{key, `[{"v":51,"t":"2026-12-20T10:00:00Z"}]`, "7 | noise = 51 @2026-12-20T10:00:00Z zone:north *"},
		{key, `[{"v":51,"t":"soon"}]`, main +
			"\nwarning: field \"t\": \"soon\" is not a time; the Kafka record's timestamp is used"},
		{key, `[{"n":"a","v":51,"t":1797760800}]`, "7 | noise = 51 @2026-12-20T10:00:00Z zone:north *"},
		{key, `[{"bn":"ws1:","n":"t","v":21},{"n":"p","v":101300}]`, "7 | t = 21 zone:north\n7 | p = 101300 zone:north"},
		{key, `{"ts":1797760800,"t":21}`, "7 | t = 21 @2026-12-20T10:00:00Z zone:north *"},
		{"city/sensor/noise/state", "51", "state | noise = 51 zone:sensor *"},
		{"city/north/noise", "51", "city/north | noise = 51 *"},
	})
	for name, m := range map[string]*payload.Message{
		"key from a route":  {Key: []byte(key), Headers: message("mic/7", "").Headers},
		"topic in a header": {Key: []byte("north"), Headers: message(key, "").Headers},
		"no headers":        {Key: []byte(key)},
	} {
		m.Value = []byte("51")
		if got := describe(Default(), m); !cmp.Equal(got, []string{main}) {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestRecordsFromKafkaProducers(t *testing.T) {
	for want, m := range map[string]*payload.Message{
		"boilers | t = 3 *": {Topic: "boilers", Value: []byte(`{"t":3}`)},
		"b-7 | t = 3 *":     {Topic: "boilers", Key: []byte("b-7"), Value: []byte(`{"t":3}`)},
		"00c8 | t = 3 *":    {Topic: "boilers", Key: []byte{0, 200}, Value: []byte(`{"t":3}`)},
		"ignored":           {Topic: "boilers", Key: []byte("tombstone")},
	} {
		if got := describe(Default(), m); !cmp.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
