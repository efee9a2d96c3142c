package conf

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
)

func TestValuesMeanWhatWasTyped(t *testing.T) {
	t.Setenv("HOME", "/home/ada")
	for text, want := range map[string]sample{
		"count: 010":                        {Count: 10},
		"count: 09":                         {Count: 9},
		"count: 000":                        {},
		"count: '010'":                      {Count: 10},
		"count: 0x10":                       {Count: 16},
		"count: 1e3":                        {Count: 1000},
		"count: 10.0":                       {Count: 10},
		"count: 20_000":                     {Count: 20000},
		"count: &a 010\nname: *a":           {Count: 10, Name: "010"},
		"budgetBytes: 0100":                 {BudgetBytes: 100},
		"budgetBytes: '-1'":                 {BudgetBytes: -1},
		"threshold: 030":                    {Threshold: new(30.0)},
		"threshold: -040":                   {Threshold: new(-40.0)},
		"threshold: 00.5":                   {Threshold: new(0.5)},
		`threshold: "-15.5"`:                {Threshold: new(-15.5)},
		"threshold: \u221215":               {Threshold: new(-15.0)},
		`on: "True"`:                        {On: true},
		"on: yes":                           {On: true},
		"name: 1.10":                        {Name: "1.10"},
		"name: ~/a":                         {Name: "~/a"},
		"dataDir: ~/sluice":                 {DataDir: "/home/ada/sluice"},
		"join: User:CN=a, OU=b":             {Join: []string{"User:CN=a, OU=b"}},
		"join: 'a, b'":                      {Join: []string{"a, b"}},
		"name: '${HOME}'":                   {Name: "${HOME}"},
		"join: $SYS/#":                      {Join: []string{"$SYS/#"}},
		"name: ${user}/#":                   {Name: "${user}/#"},
		"name: l’usine # comment":           {Name: "l’usine"},
		"---\ncount: 1\n---\n":              {Count: 1},
		"\xff\xfeo\x00n\x00:\x00 \x00y\x00": {On: true},
	} {
		var got sample
		if err := ParseAndWarn("f", []byte(text), &got, func(w string) { t.Errorf("%q: %s", text, w) }); err != nil {
			t.Errorf("%q: %v", text, err)
		} else if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%q: %s", text, diff)
		}
	}
}

func TestErrorsGiveTheLineAndTheFix(t *testing.T) {
	for text, want := range map[string]string{
		"count: 1.5":                      `line 1: count: "1.5": must be a whole number`,
		"count: .inf":                     `line 1: count: ".inf": must be a whole number`,
		"count: 1e30":                     `line 1: count: "1e30": is out of range`,
		"count: 20.000":                   `line 1: count: "20.000": must be a whole number without separators`,
		"count: ''":                       `line 1: count: "": must be a whole number`,
		"budgetBytes: 1.5":                `line 1: budgetBytes: "1.5": must be a whole number`,
		"threshold: 1,5":                  `line 1: threshold: "1,5": must be a number with a decimal point`,
		"on: ''":                          `line 1: on: "": must be true or false`,
		"secret: !hunter2":                `line 1: secret: YAML tags are not supported: quote a value`,
		"inner:\n\tcount: 1":              `line 2: the line is indented with a tab: indent with spaces`,
		"on: true\n\tcount: 1":            `line 2: the line is indented with a tab`,
		"inner:\n\u00a0\u00a0on: yes":     `line 2: the line has non-breaking spaces`,
		"on: yes\nname:\u00a0a\ncount: 1": `line 2: the line has non-breaking spaces`,
		"```yaml\non: yes\n```":           `line 1: the file begins with a Markdown code fence`,
		"on: true\nname: caf\xe9 a":       `line 2: the text is not UTF-8: save the file as UTF-8`,
		"o\x00n\x00":                      `the file is UTF-16 without a byte order mark`,
		`name: "C:\data"`:                 `line 1: found unknown escape character: put a value`,
		"on: true\njoin: *a":              `line 2: unknown anchor 'a' referenced: quote values that begin with *`,
		"name: a: b":                      `line 1: mapping values are not allowed in this context: check`,
		"{count: 20,000}":                 `line 1: unknown field "000": within {}, a comma ends a value`,
		"inner.count: 1":                  `line 1: unknown field "inner.count": a dot in the manual stands for nesting`,
		"on: true\n---\ncount: 1":         `line 2: the file has more than one YAML document`,
	} {
		if err := Parse("f", []byte(text), new(sample)); err == nil || !strings.HasPrefix(err.Error(), "f: "+want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
	err := Parse("f", []byte("\nlevel: loud"), &struct {
		*levelled `yaml:"-"`
		Level     string
	}{})
	if want := "f: level: is wrong (line 2)"; err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}

type levelled struct{}

func (*levelled) Validate() error { return errors.New("level: is wrong") }

func TestDoubtfulValuesAreReported(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.MkdirAll("~/old", 0o700), os.WriteFile("utf16", []byte("\xff\xfea\x00"), 0o600),
		os.WriteFile("space", []byte("a \r\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"join: a, b":           "line 1: join: is read as one value: write a list in brackets",
		"join: [“a”]":          "line 1: join[0]: the typographic quotes are part of the value",
		"join:\n- #\n- a":      "line 2: join: an empty item is ignored",
		"secret: #hunter2":     "line 1: secret: has no value, because # begins a comment",
		"secret: &hunter2":     "line 1: secret: has no value, because & begins a YAML anchor",
		"secret: hunter #2":    "line 1: secret: the text from # on is a comment",
		"secret: ${PASSWORD}":  "line 1: secret: environment variables are not expanded",
		"secret: a\u00a0":      "line 1: secret: the value begins or ends with an invisible character",
		"name:":                `line 1: name: has no value, so "default" applies`,
		"budgetBytes: 256kb/s": "line 1: budgetBytes: is read as bytes per second, not bits",
		"dataDir: ~/old":       `line 1: dataDir: is read as a path below a directory named "~"`,
		"join: Well #2":        "line 1: join[0]: the text from # on is a comment",
		"secret: |\n  abc\n":   "line 1: secret: the value ends with a line break",
		"tokenFile: utf16":     "tokenFile: utf16 is encoded in UTF-16",
		"tokenFile: space":     "tokenFile: space begins or ends with white space",
	} {
		var warnings []string
		got := sample{Name: "default"}
		err := ParseAndWarn("f", []byte(text), &got, func(w string) { warnings = append(warnings, w) })
		if err != nil || len(warnings) != 1 || !strings.HasPrefix(warnings[0], "f: "+want) {
			t.Errorf("%q: %q, %v; want %s", text, warnings, err, want)
		}
		if got.DataDir != "" && got.DataDir != "~/old" {
			t.Errorf("the data of an earlier release is abandoned for %s", got.DataDir)
		}
	}
}

type doubtful struct {
	Core           []string
	BytesPerSecond int `yaml:"bytesPerSecond"`
	Bands          map[string]float64
	Values         map[string]string
	Users          []struct{ Publish, Subscribe []string }
}

func (*doubtful) Validate() error { return nil }

func TestDoubtfulListsAndMapsAreReported(t *testing.T) {
	for text, want := range map[string]string{
		"core:":                                 "core: has no value, so the list is empty",
		"core: []":                              "",
		"bytesPerSecond: 2Mb":                   "bytesPerSecond: is read as bytes per second",
		"bands: {level: 0,5}":                   "bands: an entry has no value",
		"values: {1:open}":                      "values: an entry has no value",
		"values: {65535: null}":                 "",
		"users: [{publish: [], subscribe: []}]": "users[0]: has no publish or subscribe filter",
		"users: [{publish: [], subscribe: a}]":  "",
	} {
		got := ""
		err := ParseAndWarn("f", []byte(text), &doubtful{Core: []string{"a"}}, func(w string) { got += w })
		if err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestFlagsMeanWhatWasTyped(t *testing.T) {
	t.Setenv("HOME", "/home/ada")
	for arg, want := range map[string]string{
		"--id=010": "10", "--id=-09": "-9", "--id=0x10": "16", "--id=1.5": "must be a whole number",
		"--id=3000000000": "out of range", "--nodes=010, 2": "[10,2]", "--max-bytes=2KiB": "2048",
		"--wait=2d": "48h0m0s", "--wait=5": "with a unit", "--rate=010": "10", "--rate=1,5": "with a decimal point",
		"--tls-key=~/k": "/home/ada/k", "--key=~/k": "~/k", "--key=null": "null",
	} {
		c := new(cobra.Command)
		f := c.Flags()
		f.Int32("id", 0, "")
		f.Int32Slice("nodes", []int32{1}, "")
		f.Uint64("max-bytes", 0, "")
		f.Duration("wait", 0, "")
		f.Duration("timeout", time.Second, "")
		f.Float64("rate", 0, "")
		f.String("tls-key", "", "")
		f.String("key", "", "")
		help := f.FlagUsages()
		if FlagsAsTyped(c); f.FlagUsages() != help {
			t.Fatalf("the help has changed:\n%s", cmp.Diff(help, f.FlagUsages()))
		}
		name, _, _ := strings.Cut(arg[2:], "=")
		if err := f.Parse([]string{arg}); err != nil && !strings.Contains(err.Error(), " "+want) ||
			err == nil && c.Flag(name).Value.String() != want {
			t.Errorf("%s: %v, %v; want %s", arg, c.Flag(name).Value, err, want)
		}
	}
}

func TestVariablesMeanWhatWasTyped(t *testing.T) {
	t.Setenv("HOME", "/home/ada")
	for text, want := range map[string]string{"a\r": "a", `"a b"`: "a b", "'~/a' ": "/home/ada/a", `"`: `"`} {
		t.Setenv("SLUICE_SASL_TOKEN_FILE", text)
		if got := Getenv("SLUICE_SASL_TOKEN_FILE", "sasl-token-file"); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
