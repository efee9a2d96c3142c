package recording

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no zones
	"unicode/utf16"

	"golang.org/x/text/encoding/charmap"
)

// all reads a recording as "timestamp=value" words, the number of gaps last where there are any.
func all(in io.Reader, o Options) (string, error) {
	r, err := Open(in, o)
	if err != nil {
		return "", err
	}
	var out []string
	for {
		row, err := r.Next()
		if errors.Is(err, io.EOF) {
			if r.Gaps() > 0 {
				out = append(out, fmt.Sprint("gaps=", r.Gaps()))
			}
			return strings.Join(out, " | "), nil
		}
		if err != nil {
			return strings.Join(out, " | "), err
		}
		out = append(out, row.At.UTC().Format("01-02T15:04:05.999")+"="+row.Value)
	}
}

func wide(s string, bigEndian, mark bool) string {
	if mark {
		s = "\ufeff" + s
	}
	var b []byte
	for _, u := range utf16.Encode([]rune(s)) {
		if bigEndian {
			b = append(b, byte(u>>8), byte(u))
		} else {
			b = append(b, byte(u), byte(u>>8))
		}
	}
	return string(b)
}

// Each file holds the same two readings, 7.5 and 7.6, one minute apart.
func TestTheSameReadingsHoweverTheyWereSaved(t *testing.T) {
	const want = "02-03T04:05:06=7.5 | 02-03T04:06:06=7.6"
	clean := "timestamp,value\n2026-02-03 04:05:06,7.5\n2026-02-03 04:06:06,7.6\n"
	legacy, err := charmap.Windows1252.NewEncoder().String("Zeit;Temperatur (°C)\n03.02.2026 04:05:06;7,5\n03.02.2026 04:06:06;7,6\n")
	if err != nil {
		t.Fatal(err)
	}
	for name, in := range map[string]string{
		"clean":              clean,
		"byte-order mark":    "\ufeff" + clean,
		"utf-16 le":          wide(clean, false, true),
		"utf-16 be":          wide(clean, true, true),
		"utf-16, no mark":    wide(clean, false, false),
		"windows lines":      strings.ReplaceAll(clean, "\n", "\r\n"),
		"old macs' lines":    strings.ReplaceAll(clean, "\n", "\r"),
		"no last line feed":  strings.TrimSpace(clean),
		"dos end":            clean + "\x1a",
		"no header":          strings.TrimPrefix(clean, "timestamp,value\n"),
		"blank lines":        strings.ReplaceAll(clean, "\n", "\n\n"),
		"empty rows":         clean + ",\n,\n",
		"quoted":             "\"timestamp\",\"value\"\n\"2026-02-03 04:05:06\",\"7.5\"\n\"2026-02-03 04:06:06\",\"7.6\"\n",
		"formulas":           "timestamp,value\n\"=\"\"2026-02-03 04:05:06\"\"\",7.5\n2026-02-03 04:06:06,7.6\n",
		"separator named":    "sep=|\ntimestamp|value\n2026-02-03 04:05:06|7.5\n2026-02-03 04:06:06|7.6\n",
		"spaces":             "timestamp, value\n2026-02-03 04:05:06, 7.5 \n2026-02-03 04:06:06, 7.6 \n",
		"german":             legacy,
		"german, quoted":     "Zeit,Wert\n03.02.2026 04:05:06,\"7,5\"\n03.02.2026 04:06:06,\"7,6\"\n",
		"french, day first":  "Date;Température\n03/02/2026 04:05:06;7,5\n03/02/2026 04:06:06;7,6\n",
		"american":           "Time,Temp,Note\n2/3/2026 4:05:06 AM,7.5,\n2/3/2026 4:06:06 AM,7.6,\n2/13/2026 4:06:06 AM,,\n",
		"date and time":      "Date\tTime\tT\n2026-02-03\t04:05:06\t7.5\n2026-02-03\t04:06:06\t7.6\n",
		"time with points":   "Date;Time;CO(mg/m3);T;;\n03/02/2026;04.05.06;;7,5;;\n03/02/2026;04.06.06;;7,6;;\n;;;;;\n",
		"short dates":        "Datum;Wert\n03.02.26 04:05:06;7,5\n03.02.26 04:06:06;7,6\n",
		"names of months":    "when,T\n3 Feb 2026 04:05:06,7.5\n\"Feb 3, 2026 04:06:06\",7.6\n",
		"rfc 3339":           "t,v\n2026-02-03T05:05:06+01:00,7.5\n2026-02-03T04:06:06.000Z,7.6\n",
		"mail dates":         "t,v\n\"Tue, 03 Feb 2026 04:05:06 GMT\",7.5\n\"Tue, 03 Feb 2026 05:06:06 +0100\",7.6\n",
		"seconds":            "timestamp,value\n1770091506,7.5\n1770091566,7.6\n",
		"milliseconds":       "ts,temp\n1770091506000,7.5\n1770091566000,7.6\n",
		"nanoseconds":        "ts,temp\n1770091506000000000,7.5\n1770091566000000000,7.6\n",
		"digits only":        "ts,temp\n20260203040506,7.5\n20260203040606,7.6\n",
		"data frame":         ",time,temp\n0,2026-02-03 04:05:06,7.5\n1,2026-02-03 04:06:06,7.6\n",
		"title and units":    "Well 4, north\n\ntime,temp\n,°C\n2026-02-03 04:05:06,7.5\n2026-02-03 04:06:06,7.6\n",
		"described above":    "Device,Well 4\nInterval,60\ntime,temp\n2026-02-03 04:05:06,7.5\n2026-02-03 04:06:06,7.6\n",
		"header again":       clean[:strings.LastIndex(clean, "2026")] + "timestamp,value\n2026-02-03 04:06:06,7.6\n",
		"units":              "Time,temp\n2026-02-03 04:05:06,7.5 °C\n2026-02-03 04:06:06,7.6 °C\n",
		"per cent":           "Zeit;Feuchte\n03.02.2026 04:05:06;7,5%\n03.02.2026 04:06:06;7,6 %\n",
		"room beside value":  "time,room,temp\n2026-02-03 04:05:06,4B,7.5\n2026-02-03 04:06:06,4B,7.6\n",
		"japanese":           "日時,気温\n2026年2月3日 4:05:06,7.5\n2026年2月3日 4:06:06,7.6\n",
		"korean":             "날짜,온도\n2026년 2월 3일 04:05:06,7.5\n2026년 2월 3일 04:06:06,7.6\n",
		"spaces between":     "2026-02-03 04:05:06   7.5\n2026-02-03 04:06:06   7.6\n",
		"seconds and spaces": "1770091506 7.5\n1770091566 7.6\n",
		"rows in quotes":     "\"timestamp,value\"\n\"2026-02-03 04:05:06,7.5\"\n\"2026-02-03 04:06:06,\"\"7.6\"\"\"\n",
		"state beside value": "time,temp,state\n2026-02-03 04:05:06,7.5,ok\n2026-02-03 04:06:06,7.6,ok\n",
	} {
		got, err := all(strings.NewReader(in), Options{})
		if name == "american" {
			got = strings.TrimSuffix(got, " | gaps=1")
		}
		if got != want || err != nil {
			t.Errorf("%s: %s, %v", name, got, err)
		}
	}
}

func TestNumbers(t *testing.T) {
	for in, want := range map[string]string{
		"7.5": "7.5", "-7,6": "-7.6", "\u22127,6": "-7.6", "+3": "3", "007": "7", ".5": "0.5", "5.": "5", "0,375": "0.375", "21.375": "21.375", "1e-3": "1e-3",
		"1.234,5": "1234.5", "1,234.5": "1234.5", "1 234,5": "1234.5", "1'234.5": "1234.5", "1\u202f234\u202f567,25": "1234567.25", "1,234,567": "1234567",
		"75.73588199999998": "75.73588199999998", "-0": "-0",
		"1,234": errMark.Error(), "seven": errNotNumber.Error(), "1.2.3": errNotNumber.Error(), "7 5": errNotNumber.Error(), "1e": errNotNumber.Error(), "0x1f": errNotNumber.Error(),
		"(7.6)": "-7.6", "7.6-": "-7.6", "７.６": "7.6",
		"": errNotNumber.Error(), ".": errNotNumber.Error(), "Inf": errNotNumber.Error(), "12:30": errNotNumber.Error(),
	} {
		got, err := number(in, DecimalUnknown)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q is %s, want %s", in, got, want)
		}
	}
	if got, err := number("1,234", DecimalComma); got != "1.234" || err != nil {
		t.Error(got, err)
	}
	if got, err := number("1,234", DecimalPoint); got != "1234" || err != nil {
		t.Error(got, err)
	}
}

func TestGapsAreLeftOutAndCounted(t *testing.T) {
	got, err := all(strings.NewReader("timestamp,value\n2026-02-03 04:05:06,7.5\n2026-02-03 04:06:06,NA\n2026-02-03 04:07:06,\n2026-02-03 04:07:16\n2026-02-03 04:07:26,-200\n2026-02-03 04:08:06,7.6\n"),
		Options{Missing: []string{"-200"}})
	if want := "02-03T04:05:06=7.5 | 02-03T04:08:06=7.6 | gaps=4"; got != want || err != nil {
		t.Errorf("%s, %v", got, err)
	}
}

func TestWhatAFileLeavesOpenIsAsked(t *testing.T) {
	tables := "station,height\nWell 4,112\n\ntime,temperature (°C),rain (mm)\n2026-02-03T04:05,7.5,0.0\n2026-02-03T04:06,7.6,0.2\n"
	apart := "Date;Time;CO(mg/m3);T;;\r\n03/02/2026;04.05.06;2,6;7,5;;\r\n03/02/2026;05.05.06;-200;7,6;;\r\n;;;;;\r\n"
	dates := "time,temp\n03/02/2026 04:05,7.5\n03/02/2026 04:06,7.6\n"
	for _, c := range []struct {
		in   string
		o    Options
		want string
	}{
		{tables, Options{}, `several columns hold numbers: "temperature (°C)", "rain (mm)"; select one with --value-column`},
		{tables, Options{ValueColumn: "temperature (°C)"}, "02-03T04:05:00=7.5 | 02-03T04:06:00=7.6"},
		{tables, Options{ValueColumn: "3"}, "02-03T04:05:00=0.0 | 02-03T04:06:00=0.2"},
		{tables, Options{ValueColumn: "snow"},
			`--value-column "snow": there is no such column; available columns: "time", "temperature (°C)", "rain (mm)"`},
		{"Zeit;Wert\r\n03.02.2026 04:05:06;7,5\r\n03.02.2026 04:06:06;-7,6\r\n;\r\n;\r\n", Options{}, "02-03T04:05:06=7.5 | 02-03T04:06:06=-7.6"},
		{apart, Options{}, `several columns hold numbers: "CO(mg/m3)", "T"; select one with --value-column`},
		{apart, Options{ValueColumn: "T"}, "02-03T04:05:06=7.5 | 02-03T05:05:06=7.6"},
		{dates, Options{}, `"03/02/2026 04:05" is an ambiguous date (day or month first)`},
		{dates, Options{DateOrder: DayFirst}, "02-03T04:05:00=7.5 | 02-03T04:06:00=7.6"},
		{dates, Options{DateOrder: MonthFirst}, "03-02T04:05:00=7.5 | 03-02T04:06:00=7.6"},
		{dates + "13/02/2026 04:06,7\n", Options{}, "02-03T04:05:00=7.5 | 02-03T04:06:00=7.6 | 02-13T04:06:00=7"},
		{dates + "13/02/2026 04:06,7\n02/13/2026 04:06,7\n", Options{}, "begins with the day and"},
		{"time,power\n2026-02-03 04:05,\"1,234\"\n", Options{}, "--decimal comma or --decimal point"},
		{"time,power\n2026-02-03 04:05,\"1,234\"\n", Options{Decimal: DecimalPoint}, "02-03T04:05:00=1234"},
		{"start,end,n\n2026-02-03 04:05,2026-02-03 04:06,7\n", Options{},
			`several columns hold times: "start", "end"; select one with --time-column`},
		{"start,end,n\n2026-02-03 04:05,2026-02-03 04:06,7\n", Options{TimeColumn: "end"}, "02-03T04:06:00=7"},
		{"Zeit,Wert\n03.02.2026 04:05,7,5\n", Options{}, "save the table with semicolons if its numbers have a decimal comma"},
		{"when,what,why\n1,2,3\n", Options{}, "no row has a time and a value"},
		{"PK\x03\x04rest", Options{}, "save the table as CSV"},
		{"a,b\n", Options{Encoding: "klingon"}, `unknown encoding "klingon"`},
		{"timestamp,value\n", Options{}, ""},
		{"", Options{}, ""},
		{"timestamp,value\n2026-02-03 04:05:06,about 1\n2026-02-03 04:06:06,1\n", Options{}, `line 2: value "about 1" is not a number`},
		{"timestamp,value\n46056.17,1\n46056.18,1\n", Options{}, `"timestamp" holds spreadsheet date serial numbers`},
		{"ts,value\n1.77009E+09,1\n1.77009E+09,1\n", Options{},
			`"ts" holds 1.77009E+09, probably rounded to scientific notation`},
		{"time,temp,humidity\n2026-02-03 04:05:06,7.5 °C,81\n", Options{}, `several columns hold numbers: "temp", "humidity"`},
		{"time,power\n2026-02-03 04:05:06,900 W\n2026-02-03 04:06:06,1.2 kW\n", Options{},
			`line 3: value "1.2 kW" must be in W, like the column's first value`},
		{"time,power\n2026-02-03 04:05:06,900\n2026-02-03 04:06:06,1.2 kW\n", Options{},
			`line 3: value "1.2 kW" must be a number without a unit, like the column's first value`},
		{"\x93\xfa\x8e\x9e,T\n2026\x94N2\x8c\x8e3\x93\xfa 4:05,7.5\n", Options{},
			"--encoding, because the text is not UTF-8"},
		{"\x93\xfa\x8e\x9e,T\n2026\x94N2\x8c\x8e3\x93\xfa 4:05,7.5\n", Options{Encoding: "shift_jis"}, "02-03T04:05:00=7.5"},
		{`{"time":"2026-02-03 04:05:06","value":7.5}` + "\n" + `{"time":"2026-02-03 04:06:06","value":7.6}`, Options{},
			"the file is JSON"},
		{"timestamp,value\n2026-02-03 04:05:06,1\nyesterday,2\n", Options{}, `line 3: "yesterday" is not a time`},
		{"timestamp,value\n2026-02-03 04:05:06,1\n2026-02-03 04:05:06,x\n", Options{}, `line 3: value "x" is not a number`},
		{"timestamp,value\n2026-02-03 04:05:06,1\n,2\n", Options{}, `line 3: no time found in "timestamp"`},
	} {
		got, err := all(strings.NewReader(c.in), c.o)
		if err != nil {
			got = err.Error()
		}
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%q with %+v:\n got %s\nwant %s", c.in, c.o, got, c.want)
		}
	}
}

// A pipe gives its first reading before its end is there.
func TestAPipeIsReadAsItComes(t *testing.T) {
	in, out := io.Pipe()
	defer out.Close()
	go fmt.Fprint(out, "timestamp,value\n2026-02-03 04:05:06,7.5\n")
	r, err := Open(in, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if row, err := r.Next(); row.Value != "7.5" || err != nil {
		t.Error(row, err)
	}
}

func TestAQuotationMarkThatIsNotClosed(t *testing.T) {
	in := "timestamp,value\n2026-02-03 04:05:06,7.5\n2026-02-03 04:05:07,\"7" + strings.Repeat("\n2026-02-03 04:05:06,7.5", 300_000)
	if _, err := all(strings.NewReader(in), Options{}); err == nil || !strings.Contains(err.Error(), "quotation mark") {
		t.Error(err)
	}
}

func TestTimesWithoutAZone(t *testing.T) {
	paris, err := time.LoadLocation("Europe/Paris")
	if err != nil {
		t.Fatal(err)
	}
	got, err := all(strings.NewReader("timestamp,value\n2026-07-03 04:05:06,7.5\n2026-07-03 04:05:06Z,7.6\n"), Options{Location: paris})
	if want := "07-03T02:05:06=7.5 | 07-03T04:05:06=7.6"; got != want || err != nil {
		t.Error(got, err)
	}
}

// Whatever the separator, mark and order, a table that says them by one row gives its readings.
func TestAnySpelling(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		separator := []string{",", ";", "\t", "|"}[random.IntN(4)]
		comma := separator != "," && random.IntN(2) == 0
		layout := []string{"2006-01-02 15:04:05", "02.01.2006 15:04:05", "02/01/2006 15:04:05", "2006/01/02T15:04:05", "2 Jan 2006 15:04:05"}[random.IntN(5)]
		var in, want []string
		for i := range 20 {
			at := time.Date(2026, 1, 14+i, random.IntN(24), 5, 6, 0, time.UTC)
			value := fmt.Sprintf("%d.%d", random.IntN(2000)-1000, 1+random.IntN(99))
			want = append(want, at.Format("01-02T15:04:05")+"="+value)
			if comma {
				value = strings.Replace(value, ".", ",", 1)
			}
			in = append(in, at.Format(layout)+separator+value)
		}
		text := "time" + separator + "reading\n" + strings.Join(in, "\n")
		if got, err := all(strings.NewReader(text), Options{}); got != strings.Join(want, " | ") || err != nil {
			t.Fatalf("%s\n%s\n%v", text, got, err)
		}
	}
}

func FuzzReader(f *testing.F) {
	f.Add([]byte("timestamp,value\n2026-02-03 04:05:06,7.5\n"), "", "")
	f.Add([]byte(wide("Zeit;Wert\n03.02.2026 04:05;7,5\n", false, true)), "Wert", "1")
	f.Add([]byte("sep=;\na;b\n1770091506;\"1\"\"2\"\n"), "2", "a")
	f.Fuzz(func(t *testing.T, in []byte, value, when string) {
		r, err := Open(bytes.NewReader(in), Options{ValueColumn: value, TimeColumn: when})
		if err != nil {
			return
		}
		for range len(in) + 1 {
			row, err := r.Next()
			if err != nil {
				return
			}
			if row.Timestamp == "" || row.Value == "" || row.Line < 1 {
				t.Fatalf("%q gave %+v", in, row)
			}
		}
		t.Fatalf("%q has more rows than bytes", in)
	})
}

func TestNamesStatisticsAndText(t *testing.T) {
	paris, err := time.LoadLocation("Europe/Paris")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		in   string
		o    Options
		want string
	}{
		{"time (UTC),average,minimum,maximum\n2026-02-03 04:05,2,1,3\n", Options{Location: paris}, "02-03T04:05:00=2"},
		{"time,Device,t\n2026-02-03 04:05,7,21\n", Options{NameColumns: []string{"device"}}, "02-03T04:05:00=21"},
		{"time;door\n2026-02-03 04:05;open\n2026-02-03 04:06;\n2026-02-03 04:07;unknown\n2026-02-03 04:08;1,5\n",
			Options{Text: true}, "02-03T04:05:00=open | 02-03T04:07:00=unknown | 02-03T04:08:00=1.5 | gaps=1"},
	} {
		if got, err := all(strings.NewReader(c.in), c.o); got != c.want || err != nil {
			t.Errorf("%q: got %q, %v; want %q", c.in, got, err, c.want)
		}
	}
}
