package modbus

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"

	"sluice/core/payload"
)

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(point{}, order{})); diff != "" {
		t.Fatal(diff)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func pointOf(t *testing.T, fields string) *point {
	t.Helper()
	m, err := parseMap([]byte("points: [{name: p, table: holding, address: 0, "+fields+"}]"), true, "")
	must(t, err)
	return m.points[0]
}

func TestValues(t *testing.T) {
	for _, c := range []struct{ fields, registers, want string }{
		{"", "ffa9", "65449"},
		{"type: int16", "ffa9", "-87"},
		{"type: int16, order: BADC", "a9ff", "-87"},
		{"type: float32", "41ac0001", "21.500002"},
		{"type: float32, order: CDAB", "000141ac", "21.500002"},
		{"type: float32, order: BADC", "ac410100", "21.500002"},
		{"type: float32, order: dcba", "0100ac41", "21.500002"},
		{"type: float32", "41aa6666", "21.3"},
		{"type: float64, order: CDAB", "2d18544421fb4009", "3.141592653589793"},
		{"type: int32", "fffffffe", "-2"},
		{"type: uint64", "ffffffffffffffff", "18446744073709551615"},
		{"type: int64, order: DCBA", "0100000000000080", "-9223372036854775807"},
		{"scale: 0.1", "0003", "0.3"},
		{"scale: 0.1, offset: -40", "0191", "0.1"},
		{"scale: 0.1, offset: -40", "0190", "0"},
		{"type: uint32, scale: 0.001", "ffffffff", "4.294967295e+06"},
		{"type: float32, scale: 1000", "3fc00000", "1500"},
		{"bit: 15", "8000", "true"},
		{"type: uint32, bit: 16", "fffeffff", "false"},
		{"bit: 4, bits: 4", "0fa5", "10"},
		{"type: int16, bit: 4, bits: 4", "0fa5", "-6"},
		{"type: string, length: 3, order: CDAB", "534e2d312000", "SN-1"},
		{"type: string, length: 2, order: BADC", "4e53312d", "SN-1"},
		{"noValue: 0xFFFF, scale: 0.1", "ffff", errNoValue.Error()},
		{"type: int16, noValue: -32768", "8000", errNoValue.Error()},
		{"type: float32, noValue: -9999", "c61c3c00", errNoValue.Error()},
		{"type: float32", "7fc00000", errNotFinite.Error()},
		{"type: bcd16", "0912", "912"},
		{"type: bcd32, order: CDAB, scale: 0.01", "56781234", "123456.78"},
		{"type: bcd16, bit: 8, bits: 8", "59ff", "59"},
		{"type: bcd16", "00a0", errNotBCD.Error()},
		{"type: sunssf", "8000", errNoValue.Error()},
		{"type: int16, states: '-1 = tripped; 0x10=running;'", "ffff", "tripped"},
		{"states: 16=running", "0010", "running"},
		{"bit: 1, states: 0=shut;1=open", "0002", "open"},
		{"bit: 0, bits: 4, states: 0=off", "0007", "7"},
	} {
		p := pointOf(t, c.fields)
		data, _ := hex.DecodeString(c.registers)
		v, err := p.decode(data, 0)
		if err != nil {
			equal(t, c.fields+" "+err.Error(), c.fields+" "+c.want)
			continue
		}
		equal(t, c.fields+" "+v.String(), c.fields+" "+c.want)
		if p.kind != text && p.bits == 0 { // writing the value gives the same registers
			written, err := p.encode(v)
			must(t, err)
			equal(t, c.fields+" "+hex.EncodeToString(written), c.fields+" "+c.registers)
		}
	}
}

func TestSunSpecPointsThatAreNotImplemented(t *testing.T) {
	for _, c := range []struct {
		columns, registers string
		want               error
	}{
		{"uint16", "ffff", errNoValue}, {"int16", "8000", errNoValue}, {"uint32", "ffffffff", errNoValue},
		{"int32", "80000000", errNoValue}, {"uint64", "ffffffffffffffff", errNoValue},
		{"uint16", "8000", nil}, {"int16", "ffff", nil}, {"uint32,0", "ffffffff", nil},
	} {
		m, err := parseMap([]byte("name,table,address,scale,type,noValue\nsf,holding,9,,sunssf\n"+
			"p,holding,0,sf,"+c.columns), false, "")
		must(t, err)
		data, _ := hex.DecodeString(c.registers)
		if _, err := m.points[1].decode(data, 0); !errors.Is(err, c.want) {
			t.Errorf("%s %s: got %v, want %v", c.columns, c.registers, err, c.want)
		}
	}
}

func TestSpreadsheetsReadLikeYAML(t *testing.T) {
	want, err := parseMap([]byte(`points:
  - {name: température, table: input, address: 10, type: int16, scale: 0.1, unit: °C, noValue: 0x8000}
  - {name: pump, table: coil, address: 0x10, writable: true, description: "on, or off"}`), true, "")
	must(t, err)
	const clean = "name,table,address,type,scale,unit,noValue,writable\n" +
		"température,input,10,int16,0.1,°C,0x8000,\npump,coil,16,,,,,true\n"
	utf16File := []byte{0xFF, 0xFE}
	for _, c := range utf16.Encode([]rune(strings.ReplaceAll(clean, ",", "\t"))) {
		utf16File = append(utf16File, byte(c), byte(c>>8))
	}
	for name, file := range map[string]string{
		"clean": clean, "UTF-16 with tabs": string(utf16File),
		"BOM and CRLF":     "\ufeff" + strings.ReplaceAll(clean, "\n", "\r\n"),
		"units and totals": strings.Replace(clean, "\n", "\n,,[dec],,-\n", 1) + "Total,,26\n",
		"French Excel": "Compteur 7;;\r\n\r\nName;Register type;Address (decimal);Data type;Factor;Unit;No value;" +
			"Writable;Notes\r\ntemp\xe9rature;Input registers;0010;INT16;0,1;\xb0C;-32768;FAUX;\r\n;;;;;;;;\r\n" +
			"# outputs\r\n pump ;Coils;16;;1;;;VRAI;\"on; or off\"\r\n",
	} {
		got, err := parseMap([]byte(file), false, "")
		if err != nil || len(got.ignored) > 0 {
			t.Fatal(name, err, got.ignored)
		}
		equal(t, got.points, want.points)
	}
	got, err := parseMap([]byte("name,table,address,Page,# Gain\na,input,0,10,int16"), false, "CDAB")
	must(t, err)
	equal(t, []any{got.ignored, got.points[0].order}, []any{[]string{"Page"}, order{swapWords: true}})
}

func TestInvalidMaps(t *testing.T) {
	const header = "name,table,address,type,scale,bit,writable\n"
	for file, want := range map[string]string{
		"name,address\na,40001":              `line 2: table: "": must be holding, input, coil or discrete; register 40001`,
		"name,table,address,addr\n":          `the register map's columns "address" and "addr" both map to the field`,
		"name,table,Address (1-based)\n":     `the column "Address (1-based)" counts from 1`,
		"a,b\n1,2":                           "no header row",
		"PK\x03\x04":                         "the file is a spreadsheet",
		header:                               "the register map has 0 points",
		header + "a,input,":                  `line 2: address: "": must be a whole number from 0 to 65535`,
		header + "a,input,65535,float32":     `line 2: address: "65535": must be a whole number from 0 to 65534`,
		header + "a,input,0,float":           `line 2: type: "float": must be bool, int16,`,
		header + `a,input,0,,"1,000"`:        `line 2: scale: "1,000": ambiguous`,
		header + "a,input,0,,nan":            `line 2: scale: "nan": must be a number`,
		header + "a,input,0,,0,1,,":          `line 2: scale: "0": must not be 0`,
		header + "a,input,0,,1,,,x":          "line 2: 8 values, but the header has 7 columns",
		header + "a,input,0,,,16":            `line 2: bit: "16": must be a whole number from 0 to 15`,
		header + "a,input,0,,,,yes":          `line 2: writable: "yes": only coils and holding registers`,
		header + "a,coil,0,int16":            `line 2: type: "int16": must be bool for a coil or discrete input`,
		header + "a,input,0\n\na,input,1":    `line 4: name: "a" is already used by the point in line 2`,
		"points:\n- {name: a, adress: 1}":    `line 2: unknown field "adress"`,
		"points:\n- {name: [a]}":             "line 2: a point of the register map must be a YAML mapping",
		"points: []\norder: CDAB":            `the file must have a single top-level key, "points"`,
		"name;table;address\na;input;30.001": `line 2: address: "30.001": ambiguous`,

		header + "a,input,0,,b\nb,input,1":             `line 2: scale: "b": must be a number, or the name`,
		"name,table,address,states\na,input,0,0=a 1=b": `line 2: states: "0=a 1=b": must name each number once`,
		"name,table,address,interval\na,input,0,5":     `line 2: interval: "5": must be a duration`,
	} {
		if _, err := parseMap([]byte(file), strings.HasPrefix(file, "points"), ""); err == nil ||
			!strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", file, err, want)
		}
	}
}

func TestColumnsThatAffectValuesAreNeverIgnored(t *testing.T) {
	for fix, titles := range map[string][]string{
		fixScale: {"Scaling", "Gain", "Divisor", "Resolution", "CT ratio", "Échelle", "Decimal places", "Factor (1/x)"},
		fixOrder: {"Endianness", "WordSwap", "byte_ordering"},
		fixType:  {"Format", "Data format", "Signed", "Datentyp", "Size"},
	} {
		for _, title := range titles {
			_, err := parseMap([]byte("name,table,address,"+title+"\na,input,0,10"), false, "")
			if err == nil || !strings.Contains(err.Error(), fix) || !strings.Contains(err.Error(), title) {
				t.Errorf("%s: got %v, want %s", title, err, fix)
			}
		}
	}
	for cell, fix := range map[string]string{"INT16": fixType, "CDAB": fixOrder, "Little endian": fixOrder} {
		_, err := parseMap([]byte("name,table,address,Rodzaj\na,input,0,"+cell), false, "")
		equal(t, fmt.Sprint(err), "line 2: "+unknownColumn("Rodzaj", fix).Error())
	}
	m, err := parseMap([]byte("# Name,Table,Address,Type,Word order,Size,Operation,Information,Factory default,Signal\n"+
		"p,4x,0,REAL,CDAB,2,R,x,1,y"), false, "")
	must(t, err)
	equal(t, m.points, []*point{pointOf(t, "type: float32, order: CDAB")})
	equal(t, m.ignored, []string{"Size", "Operation", "Information", "Factory default", "Signal"})
}

func TestAllInvalidRowsAreReported(t *testing.T) {
	_, err := parseMap([]byte("name,table,address\n"+strings.Repeat("a,input,0\n", 24)), false, "")
	lines := strings.Split(fmt.Sprint(err), "\n")
	equal(t, lines[problemsMax-1:], []string{`line 22: name: "a" is already used by the point in line 2`, "and 3 more"})
}

func TestPlan(t *testing.T) {
	points := []*point{
		{table: holdingRegisters, address: 5, count: 1}, {table: inputRegisters, address: 6, count: 1},
		{table: holdingRegisters, address: 0, count: 2}, {table: holdingRegisters, address: 0, count: 1},
		{table: holdingRegisters, address: 2, count: 1},
	}
	for i := range 63 {
		points = append(points, &point{table: holdingRegisters, address: 1000 + 2*i, count: 2})
	}
	for i := range 2001 {
		points = append(points, &point{table: coils, address: i, count: 1})
	}
	describe := func(gap int) (all []string) {
		for _, b := range plan(points, gap, registersMax) {
			all = append(all, fmt.Sprint(b.table, " ", b.address, "+", b.count))
		}
		return all
	}
	equal(t, describe(1), []string{
		"coil 0+2000", "coil 2000+1", "holding 0+3", "holding 5+1", "holding 1000+124", "holding 1124+2", "input 6+1",
	})
	equal(t, describe(2)[2], "holding 0+6")
}

func TestInvalidSettings(t *testing.T) {
	for want, change := range map[string]func(*Line){
		`url: "host:502"`:             func(l *Line) { l.URL = "host:502" },
		`url: "rtu://dev/ttyS0"`:      func(l *Line) { l.URL = "rtu://dev/ttyS0" },
		`url: "tcp://host": baud`:     func(l *Line) { l.URL, l.Baud = "tcp://host", 9600 },
		"baud: 9601":                  func(l *Line) { l.Baud = 9601 },
		"units[0].id: 0":              func(l *Line) { l.Units[0].ID = new(0) },
		`units[0].order: "big"`:       func(l *Line) { l.Units[0].Order = "big" },
		`units[1].name: "a" is used `: func(l *Line) { l.Units = append(l.Units, l.Units[0]) },
	} {
		l := Line{URL: "rtu:///dev/ttyS0", Units: []Unit{{Name: "a", Map: "a.csv"}}}
		change(&l)
		if err := Validate([]Line{l}); err == nil || !strings.HasPrefix(err.Error(), "modbus[0]."+want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// A map that parses can be read and written without a panic.
func FuzzMap(f *testing.F) {
	f.Add([]byte("name;table;address;type;bit;bits;scale;length\na;input;7;int32;3;20;0,1\nb;input;0;string;;;;9"), false)
	f.Add([]byte("points: [{name: a, table: holding, address: 1, type: float64, noValue: 0x1, writable: true}]"), true)
	f.Fuzz(func(t *testing.T, data []byte, isYAML bool) {
		m, err := parseMap(data, isYAML, "")
		if err != nil {
			return
		}
		for _, b := range plan(m.points, 3, registersMax) {
			for _, p := range b.points {
				s := p.sample([]byte(strings.Repeat("\xa5", 2*min(b.count, registersMax))), b.address, nil)
				if reason := (&payload.Reading{Value: s.Value}).Check(); s.Err == nil && reason != "" {
					t.Fatal(reason)
				}
				_, _ = p.encode(payload.Float(1.5))
			}
		}
	})
}
