package decode

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice/core/payload"
	"sluice/core/payload/devicelist"
)

func compileText(text string, devices *devicelist.List) (*Decoder, error) {
	c, err := ParseConfig([]byte(text))
	if err != nil {
		return nil, err
	}
	return New(c, devices)
}

// withMapping returns a decoder with one mapping, written in YAML's flow style, that matches every message.
func withMapping(t testing.TB, settings string) *Decoder {
	t.Helper()
	d, err := compileText(`mappings: [{match: {filter: "#"}, `+settings+`}]`, nil)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestMappingSettings(t *testing.T) {
	const ten = " @2026-12-20T10:00:00Z"
	for settings, samples := range map[string][]sample{
		`device: "${2}-${-1}", zone: "${1}"`: {{"north/pump/x/7", `{"t":1}`, "pump-7 | t = 1 zone:north *"}},
		`device: "${2..}"`: {{"z/a/b", `{"t":1}`, "a/b | t = 1 *"},
			{"z", `{"t":1}`, "error: device: ${2..} has no value in this message"}},
		`device: "${field:no|field:nr}/${field:ch|default:}"`: {
			{"m", `{"nr":7,"t":1}`, "7 | t = 1 *"}, {"m", `{"no":7,"ch":2,"t":1}`, "7/2 | t = 1 *"},
		},
		`device: gw`: {
			{"m", `{"sensor":"a","t":1}`, "gw | t = 1 *"},
			{"m", `[{"sensor":"a","t":1},{"sensor":"b","t":2}]`, "gw/a | t = 1 *\ngw/b | t = 2 *"},
		},
		`fields: {a_wh: {scale: 0.001}, b_wh: {scale: 0.001, unit: kWh}}`: {
			{"m", `{"a_wh":2000,"b_wh":3000,"c_wh":4}`, "m | a_wh = 2\nm | b_wh = 3 kWh\nm | c_wh = 4 Wh"},
		},
		`measure: level, unit: m`: {
			{"tanks/7", "3", "tanks/7 | level = 3 m *"},
			{"tanks/7", `{"a":1,"b":2}`, "tanks/7 | level.a = 1 m\ntanks/7 | level.b = 2 m"},
		},
		`measure: "${-1}"`:                      {{"tanks/7/level", "3", "tanks/7 | level = 3 *"}},
		`measure: "${field:kind}", select: x`:   {{"m/1", `{"kind":"flow","x":3,"y":4}`, "m/1 | flow = 3 *"}},
		`root: a.b, labels: {fw: "${field:f}"}`: {{"m", `{"f":2,"a":{"b":{"t":1}}}`, "m | t = 1 [{fw 2}] *"}},
		`root: a, hint: add a codec`:            {{"m", `{"b":1}`, `error: field "a" is missing (add a codec)`}},
		`select: [env, "p*", mode, seq]`: {
			{"m", `{"env":{"t":1},"p1":2,"x":nan,"mode":"eco","seq":4}`,
				"m | env.t = 1\nm | p1 = 2\nm | mode = \"eco\"\nm | seq = 4"},
			{"m", `{"x":1}`, `error: no field of the payload matches the mapping's select setting ["env" "p*" "mode" "seq"]`},
			{"m/pressure", "3", "m | pressure = 3 *"},
		},
		`exclude: [wifi, "*.raw"]`: {{"m", `{"wifi":{"rssi":1},"t":{"raw":2,"c":3}}`, "m | t.c = 3 *"}},
		`text: "s*"`:               {{"m", `{"state":"open","t":1}`, "m | state = \"open\"\nm | t = 1"}},
		`fields: {t1: {name: temperature, scale: 0.1, offset: -40, unit: Cel}, "*_mv": {name: "*", scale: 0.001, unit: V}}`: {
			{"m", `{"t1":403,"bat_mv":3301,"n":9007199254740993}`,
				"m | temperature = 0.3 Cel\nm | bat = 3.301 V\nm | n = 9007199254740993"},
			{"m/t1", "500", "m | temperature = 10 Cel *"},
		},
		`fields: {t1: {name: t, scale: 0.1, values: {-32768: null}}, door: {values: {open: true}}}`: {
			{"m", `{"t1":{"value":215,"max":230,"count":9}}`, "m | t = 21.5\nm | t.max = 23\nm | t1.count = 9"},
			{"m", `{"t1":-32768,"b":1}`, "m | b = 1"},
			{"m/door", "open", "m | door = true *"},
		},
		`fields: {a: {values: {0xFFFF: null}}}`: {
			{"m", `{"a":65535,"b":1}`, "m | b = 1"},
		},
		`fields: {a: {scale: 1e99}}`: {{"m", `{"a":100,"b":1}`, "m | b = 1\nwarning: measure \"a\": number out of range"}},
		`format: text, fields: {value: {values: {open: true, closed: false, "OFF": idle}}}`: {
			{"m/door", "Open", "m | door = true *"}, {"m/door", "ajar", `m | door = "ajar" *`},
			{"m/door", "OFF", `m | door = "idle" *`},
		},
		`position: {lat: w.y, lon: w.x}`: {{"m", `{"w":{"y":48,"x":-4},"t":1}`, "m | t = 1 at:{48 -4} *"}},
		`time: record`:                   {{"m", `{"ts":1797760800,"t":1}`, "m | t = 1 *"}},
		`timezone: Europe/Paris`:         {{"m", `{"time":"2026-12-20 11:00:00","t":1}`, "m | t = 1" + ten + " *"}},
		`time: when`: {
			{"m", `{"when":"2026-12-20 10:00","ts":1797760000,"a":1}`, "m | a = 1" + ten + " *"},
			{"m", `[{"when":1797760800,"a":1},{"when":1797760801,"a":2}]`,
				"m | a = 1" + ten + " *\nm | a = 2 @2026-12-20T10:00:01Z *"},
			{"m", `{"a":1}`, "m | a = 1 *\nwarning: time field \"when\" is missing; the Kafka record's timestamp is used"},
			{"city/n/noise/7", `{"when":1797760800,"value":1}`, "7 | noise = 1" + ten + " zone:n *"},
		},
		`displayName: "${field:n}"`: {{"m", `{"n":"Cellar","t":1}`, "m | t = 1 name:Cellar *"}},
		`ignore: true`:              {{"m", "1", "ignored"}},
		`format: senml`: {{"m", `{"t":1}`,
			"error: the payload is not SenML: it must be an array of records"}},
		`format: cbor`:                                          {{"m/t", "\xf9\x3e\x00", "m | t = 1.5 *"}},
		`jq: 'split(";") | {t: .[0], rh: .[1]}'`:                {{"m", "21.5;60\n", "m | rh = 60\nm | t = 21.5"}},
		`format: bytes, jq: '{t: ((.[0] * 256 + .[1]) / 100)}'`: {{"m", "\x08\x66", "m | t = 21.5 *"}},
		`jq: '.list[] | select(.ok) | {n: .n, big: (.big + 1), from: $topic}', device: "${field:n}"`: {
			{"m", `{"list":[{"n":"a","ok":true,"big":18446744073709551614},{"n":"b"},{"ok":true,"big":1}]}`,
				"a | big = 18446744073709551615 [{from m}] *\nwarning: device: ${field:n} has no value in this message"},
			{"m", `{"list":[]}`, "ignored"},
			{"m", `{"list":3}`, "error: jq: cannot iterate over: number (3)"},
		},
		`jq: 'def f: f; f'`: {{"m", "{}", "error: jq: the jq program exceeded the limit of 2000000 steps"}},
		`jq: 'repeat(1)'`: {{"m", "{}",
			"error: jq: invalid output: the payload has more than 100000 fields"}},
		`jq: 'reduce range(99) as $i (1; [.])'`: {{"m", "{}",
			"error: jq: invalid output: the payload is nested more than 32 levels deep"}},
		`jq: '{n: (env | length)}'`: {{"m", "{}", "m | n = 0 *"}},
	} {
		t.Run(settings, func(t *testing.T) { check(t, withMapping(t, settings), samples) })
	}
}

func TestTheFirstMatchingMappingApplies(t *testing.T) {
	d, err := compileText(`
disableProfiles: esphome
mappings:
  - {name: other topic, match: {topic: "plant-*"}, ignore: true}
  - {name: with field, match: {filter: "a/#", has: [x.y, z]}}
  - {name: filters, match: {topic: mqtt, filter: ["a/+", "b*/**/end"]}, device: "${user|client}@${gateway}:${header:h}"}
  - {match: {filter: "tele/mine/SENSOR"}}
  - {name: words, match: {filter: w, payload: [up, "!*{*"]}}`, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ topic, payload, want string }{
		{"a", `{"x":{"y":1},"z":1}`, "with field"},
		{"a/1", `{"x":{"y":1}}`, "filters"},
		{"a/1/2", "1", ""},
		{"b7/1/2/end", "1", "filters"},
		{"b7/end", "1", ""},
		{"w", "down\n", "words"},
		{"w", `{"a":1}`, ""},
		{"tele/mine/SENSOR", `{"a":1}`, "mapping 4"},
		{"porch/sensor/t/state", "1", ""},
	} {
		var result Result
		if d.Decode(message(c.topic, c.payload), &result); result.Mapping != c.want {
			t.Errorf("%s %s: mapping %q, want %q", c.topic, c.payload, result.Mapping, c.want)
		}
	}
	m := message("a/1", `{"t":1}`, payload.HeaderClient, "esp", payload.HeaderGateway, "gw", "h", "x")
	if got := describe(d, m); !cmp.Equal(got, []string{"esp@gw:x | t = 1 *"}) {
		t.Errorf("placeholders for headers: %q", got)
	}
}

func TestDeviceList(t *testing.T) {
	devices, err := devicelist.Parse([]byte("device,name,zone,lat,lon\nplant/7,Pump 7,north,48,-4\nn1,,harbour,,\n"))
	if err != nil {
		t.Fatal(err)
	}
	d, err := New(Config{}, devices)
	if err != nil {
		t.Fatal(err)
	}
	check(t, d, []sample{
		{"plant/7/t", "1", "plant/7 | t = 1 zone:north name:Pump 7 at:{48 -4} *"},
		{"plant/7", `{"t":1,"lat":1,"lon":2}`, "plant/7 | t = 1 zone:north name:Pump 7 at:{1 2} *"},
		{"depot/7/t", "1", "depot/7 | t = 1 *"},
		{"depot/n1/t", "1", "depot/n1 | t = 1 zone:harbour *"},
	})
}

func TestInvalidMappings(t *testing.T) {
	const one = "mappings:\n  - name: m\n    match: {filter: a}\n    "
	for text, want := range map[string]string{
		"mapings: []": `line 1: unknown field "mapings" ` +
			`(known: devices, disableProfiles, failures, mappings, timezone)`,
		"mappings: {name: m}":                   `line 1: mapping "m": match is missing`,
		"timezone: CEST":                        `invalid timezone "CEST": use a name such as Europe/Paris`,
		"disableProfiles: tasmotta":             `unknown profile "tasmotta"`,
		"mappings: []\n---\nmappings: []":       "line 2: the file has more than one YAML document",
		"mappings:\n  - name: m":                `line 2: mapping "m": match is missing`,
		"mappings: [{match: {topic: a/b}}]":     "use filter for MQTT topics",
		"mappings: [{match: {filter: a/#/b}}]":  `invalid filter "a/#/b": # must be alone in the last level`,
		"mappings: [{match: {filter: a+}}]":     "+ must be a whole level",
		"mappings: [{match: {filter: a/${1}}}]": "quote values that contain",
		one + "fields: {t: {factor: 2}}": `line 4: unknown field "factor" ` +
			`(known: name, offset, scale, unit, values)`,
		one + "fields: {t: {scale: '0,1'}}":         `line 4: mappings[0].fields.t.scale: "0,1": must be a number with`,
		one + "fields: {t: {scale: .nan}}":          "use a finite number",
		one + `fields: {t: {name: "*"}}`:            "a name may contain one *",
		one + `device: "${serial}"`:                 "unknown placeholder ${serial}",
		one + `device: "${0}"`:                      "unknown placeholder ${0}",
		one + "device: f-{2}":                       "write the placeholder as ${2}",
		one + "device: f-$2":                        "write the placeholder as ${2}",
		one + "exclude: a, b":                       "such as [a, b]",
		one + "fields: {t: {scale: 0}}":             "a scale other than 0",
		one + `zone: "${1"`:                         "no closing brace",
		one + "format: xml":                         `invalid format "xml": use auto, `,
		one + "format: bytes":                       "requires a jq program",
		one + "jq: .a |":                            "invalid jq program",
		one + `jq: 'import "a" as a; .'`:            "invalid jq program",
		one + "time: $.ts":                          `invalid path "$.ts"`,
		one + "position: {lat: y}":                  "one lon for each lat",
		one + "\n  - {name: m, match: {filter: b}}": `line 5: mapping "m": another mapping has the same name`,
	} {
		if _, err := compileText(text, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", text, err, want)
		}
	}
}

// A user can copy any profile into a mappings file.
func TestProfilesAreMappingsFiles(t *testing.T) {
	for _, p := range Profiles() {
		if d, err := compileText(p.Text, nil); err != nil || len(d.mappings) == 0 {
			t.Errorf("%s: %v", p.Name, err)
		}
	}
}

func TestGlob(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{"a", "a", true}, {"a", "ab", false}, {"*", "", true}, {"a*a", "a", false}, {"a*a", "aa", true},
		{"*.t", "x.y.t", true}, {"a*b*c", "abbc", true}, {"a*b*c", "acb", false},
	} {
		if got := glob(c.pattern, c.name); got != c.want {
			t.Errorf("glob(%q, %q) = %v", c.pattern, c.name, got)
		}
	}
}
