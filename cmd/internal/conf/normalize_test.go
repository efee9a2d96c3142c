package conf

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

type sample struct {
	BudgetBytes int64           `yaml:"budgetBytes"`
	SmallBytes  int32           `yaml:"smallBytes"`
	Count       int             `yaml:"count"`
	Age         time.Duration   `yaml:"age"`
	Ages        []time.Duration `yaml:"ages"`
	Join        []string        `yaml:"join"`
	Name        string          `yaml:"name"`
	Password    int             `yaml:"password"`
	On          bool            `yaml:"on"`
	Threshold   *float64        `yaml:"threshold"`
	DataDir     string          `yaml:"dataDir"`
	Secret      string          `yaml:"secret"`
	TokenFile   string          `yaml:"tokenFile"`
	Inner       *sample         `yaml:"inner"`
	List        []sample        `yaml:"list"`
}

func (*sample) Validate() error { return nil }

func TestValuesAsPeopleTypeThem(t *testing.T) {
	for text, want := range map[string]sample{
		"budgetBytes: 20GB":                     {BudgetBytes: 20e9},
		"budgetBytes: 512MiB":                   {BudgetBytes: 512 << 20},
		"budgetBytes: 1.5 gib":                  {BudgetBytes: 3 << 29},
		"budgetBytes: '64Ki'":                   {BudgetBytes: 64 << 10},
		"budgetBytes: 8kB/s":                    {BudgetBytes: 8000},
		"budgetBytes: -1":                       {BudgetBytes: -1},
		"age: 7d":                               {Age: 168 * time.Hour},
		"age: 1d12h":                            {Age: 36 * time.Hour},
		"age: 2 weeks":                          {Age: 336 * time.Hour},
		"ages: [0, 1m30s]":                      {Ages: []time.Duration{0, 90 * time.Second}},
		"inner:\r  ages: 1d":                    {Inner: &sample{Ages: []time.Duration{24 * time.Hour}}},
		"join: core-1:9093":                     {Join: []string{"core-1:9093"}},
		"join:":                                 {},
		"list: {count: 1}":                      {List: []sample{{Count: 1}}},
		"name: &a 1d\nage: *a\njoin: *a":        {Name: "1d", Age: 24 * time.Hour, Join: []string{"1d"}},
		"inner: &a {age: 1h}\n<<: *a\ncount: 2": {Inner: &sample{Age: time.Hour}, Age: time.Hour, Count: 2},
	} {
		var got sample
		if err := Parse("f", []byte(text), &got); err != nil {
			t.Errorf("%q: %v", text, err)
		} else if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%q: %s", text, diff)
		}
	}
}

func TestWrongValuesAreExplained(t *testing.T) {
	for text, want := range map[string]string{
		"budgetBytes: 20 apples":  `line 1: budgetBytes: "20 apples": must be a size such as 65536, 512MiB or 20GB`,
		"budgetBytes: 99999999TB": `line 1: budgetBytes: "99999999TB": must be a size such as`,
		"smallBytes: 20GB":        `line 1: smallBytes: "20GB": is out of range`,
		"count: 5k":               `line 1: count: "5k": must be a whole number`,
		"\nage: 5":                `line 2: age: "5": must be a duration with a unit, such as 500ms, 30s, 10m, 12h or 7d`,
		"age: 1000y":              `line 1: age: "1000y": must be a duration`,
		"age: 1M":                 `line 1: age: "1M": must be a duration`,
		"list: [{}, {on: maybe}]": `line 1: list[1].on: "maybe": must be true or false`,
		"name: {zone}":            `line 1: name: must be a single value; quote text that begins with { or [`,
		"password: hunter2":       `line 1: password: must be a whole number`,
		"inner: 5":                `line 1: inner: "5": must be a mapping (name: value) with any of these fields: age, ages,`,
		"- a":                     `line 1: the file: must be a mapping`,
		"inner: {agee: 1d}":       `line 1: unknown field "agee" (known: age, ages,`,
		"count: 1\ncount: 2":      `line 2: mapping key "count" already defined at line 1`,
		"inner: &a {inner: *a}":   `line 1: inner: is nested too deeply`,
		"inner: &a {<<: *a}":      `line 1: inner: is nested too deeply`,
	} {
		if err := Parse("f", []byte(text), new(sample)); err == nil || !strings.HasPrefix(err.Error(), "f: "+want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
