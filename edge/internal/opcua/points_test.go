package opcua

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/gopcua/opcua/ua"

	"sluice/edge/internal/cell"
)

func TestPointListFromASpreadsheet(t *testing.T) {
	points, err := parsePoints([]byte(
		"\uFEFFName;Node;Unit\r\nspeed;\"ns=3;s=\"\"DB1\"\".speed\";rpm\r\n;;\r\n# off;i=1\r\nstate;i=2259\r\n"))
	must(t, err)
	equal(t, fmt.Sprint(points[0].node, " ", points[0].unit, " ", points[1].name), `ns=3;s="DB1".speed rpm state`)
}

func TestPointListInOtherLocalesAndEncodings(t *testing.T) {
	utf16File := []byte{0xFF, 0xFE}
	for _, c := range utf16.Encode([]rune("name\tnode\tunit\twritable\tmin\r\nSüd\tns=2;i=1\tm³/h\tTRUE\t0.5\r\n")) {
		utf16File = append(utf16File, byte(c), byte(c>>8))
	}
	for _, list := range []string{
		string(utf16File),
		"name;node;unit;writable;min;;\r\nS\xfcd;\"ns=2;i=1\";m\xb3/h;WAHR;0,5;;\r\n",
		"# pumps, valves\nname;node;unit;writable;min;Description\nSüd;\"ns=2;i=1\";m³/h;x;0,5;the inlet",
	} {
		points, err := parsePoints([]byte(list))
		must(t, err)
		p := points[0]
		equal(t, fmt.Sprintln(p.name, p.node, p.unit, p.writable, p.min), "Süd ns=2;i=1 m³/h true 0.5\n")
	}
}

func TestStatesFromTheDefinitionOfADataType(t *testing.T) {
	var r row
	r.setProperty(&ua.ExtensionObject{Value: &ua.EnumDefinition{Fields: []*ua.EnumField{
		{Value: 0, Name: "Off", DisplayName: &ua.LocalizedText{}},
		{Value: 4, Name: "Hand", DisplayName: ua.NewLocalizedText("Hand; local")},
	}}})
	equal(t, r.states, "0=Off;4=Hand, local")
}

func TestInvalidPointLists(t *testing.T) {
	for list, want := range map[string]string{
		"":                                   "the first line must name the columns",
		"name,node":                          "the list has no points",
		"name,node,maximum\na,i=1,5":         `column "maximum" is unknown`,
		"name,node\na,i=1\na,i=2":            `line 3: name: "a" is used twice`,
		"name,node\na,Speed":                 `line 2: node: "Speed": must be a node id`,
		"name,node\na,ns=2;i=x":              "must be a node id",
		"name,node\na":                       "line 2: name and node are required",
		"name,node\na,i=1,5":                 "3 fields for 2 columns",
		"name,node,writable\na,i=1,rw":       `writable: "rw": must be true or false`,
		"name,node,min,max\na,i=1,2,1":       "min: 2 is greater than max",
		"name;node;max\na;i=1;1.500":         "ambiguous number",
		"name,node,\na,i=1,5":                "its column needs a title",
		"PK\x03\x04":                         "save it as CSV",
		"name,node,max\na,i=1,NaN":           "must be a number",
		"name,node,states\na,i=1,0=on;0=off": "must name each number once",
	} {
		if _, err := parsePoints([]byte(list)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", list, err, want)
		}
	}
}

func TestNodeIdsSurviveAnotherNamespaceOrder(t *testing.T) {
	for _, uri := range []string{"http://vendor/UA/", "urn:a;b%20c"} {
		for _, identifier := range []string{
			"i=70000", "s=a;b", "s=a  ", "s=a%20", "b=AQI=", "g=72962B91-FA75-4AE6-8D28-B404DC7DAF63",
		} {
			text := nodeText(ua.MustParseNodeID("ns=1;"+identifier), []string{"", uri})
			node, err := resolve(strings.TrimSpace(text), []string{"", "", uri})
			must(t, err)
			equal(t, node.String(), "ns=2;"+identifier)
		}
	}
}

func TestBrowsedNamesAreValidAndUnique(t *testing.T) {
	taken, long := map[string]bool{}, strings.Repeat("ä", 1000)
	for _, path := range []string{"a", "a", "#a", "=cmd", "", long, long} {
		points, err := parsePoints([]byte("name,node\n" + uniqueName(path, taken) + ",i=1"))
		must(t, err)
		equal(t, taken[points[0].name], true)
	}
	equal(t, len(taken), 7)
}

func TestValuesAndQualities(t *testing.T) {
	states := cell.States{"1": "tripped"}
	for _, c := range []struct {
		value  any
		status ua.StatusCode
		states cell.States
		want   string
	}{
		{value: float32(21.3), want: "p number 21.3"},
		{value: uint64(math.MaxUint64), want: "p integer 18446744073709551615"},
		{value: ua.NewLocalizedText("open"), want: "p text open"},
		{value: time.Unix(1, 0), want: "p text 1970-01-01T00:00:01Z"},
		{value: [][]int16{{1}, {-2}}, want: "p.0.0 integer 1|p.1.0 integer -2"},
		{value: int32(1), states: states, want: "p text tripped"},
		{value: true, states: states, want: "p text tripped"},
		{value: int32(7), states: states, want: "p text 7"},
		{value: 1.5, status: 0x0480, want: "p number 1.5"},
		{value: 1.5, status: ua.StatusGoodLocalOverride, want: "p number 1.5 goodLocalOverride"},
		{value: 1.5, status: ua.StatusUncertainLastUsableValue | 0x0100, want: "p number 1.5 uncertainLastUsableValue"},
		{value: 1.5, status: ua.StatusBadSensorFailure, want: "p none badSensorFailure BadSensorFailure"},
		{value: 1.5, status: 0x8FFF0000, want: "p none bad0x8FFF0000 Bad0x8FFF0000"},
		{value: math.NaN(), want: "p none bad not a number"},
		{value: math.Inf(1), want: "p none bad number out of range"},
		{want: "p none bad the server sent no value"},
		{value: make([]bool, elementsMax+1), want: "p none bad the array has more than 256 elements"},
		{value: ua.NewExtensionObject(&ua.Range{}), want: "p none bad the type is not supported: " +
			"it must be a number, boolean, text or time"},
	} {
		p := point{name: "p", states: c.states}
		var got []string
		for _, r := range p.appendReadings(nil, &ua.DataValue{Value: ua.MustVariant(c.value), Status: c.status}) {
			text := fmt.Sprintln(r.Measure, r.Value.Kind(), r.Value, r.Quality, problem(&r))
			got = append(got, strings.Join(strings.Fields(text), " "))
		}
		equal(t, strings.Join(got, "|"), c.want)
	}
}

func TestInvalidSettings(t *testing.T) {
	for want, change := range map[string]func(*Server){
		"opcua[0].trust: must identify":    func(s *Server) { s.Trust = "" },
		"must have 64 hexadecimal digits":  func(s *Server) { s.Trust = "sha256:ab" },
		"trust: has no effect":             func(s *Server) { s.Security = securityNone },
		`security: "None": must be`:        func(s *Server) { s.Security = "None" },
		`policy: "None": must be one of`:   func(s *Server) { s.Policy = "None" },
		"must not contain credentials":     func(s *Server) { s.URL = "opc.tcp://u:p@plc" },
		"must be opc.tcp://HOST:PORT":      func(s *Server) { s.URL = "plc:4840" },
		"interval: 1h0m0s: must be from":   func(s *Server) { s.Interval = time.Hour },
		"poll: cannot be combined":         func(s *Server) { s.Poll, s.QueueSize = true, 10 },
		"user: is required with a passwor": func(s *Server) { s.PasswordFile = "file" },
	} {
		s := Server{Name: "plc", URL: "opc.tcp://plc", Points: "plc.csv", Trust: "plc.der"}
		must(t, Validate([]Server{s}))
		change(&s)
		if err := Validate([]Server{s}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
