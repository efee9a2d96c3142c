package ingest

import (
	"errors"
	"strings"
	"testing"
)

func TestLint(t *testing.T) {
	for filters, want := range map[string]string{
		"city/+/temp city/# #": "",
		"# $SYS/#":             "",
		"+/a $SYS/a":           "",
		"a/+ a/# a/+/b":        `routing[2].filter: "a/+/b" is unreachable`,
		"a/+ a a/+/b a/#":      "",
		"a/+/# a/#":            "",
		"city/*/temp":          `routing[0].filter: "city/*/temp": * is not an MQTT wildcard`,
		"pump-*":               `routing[0].filter: "pump-*": * is not`,
		"# alarm/#":            `routing[1].filter: "alarm/#" is unreachable, because routing[0] ("#") matches`,
		"x a/# a":              `routing[2].filter: "a" is unreachable, because routing[1] ("a/#")`,
		"a/b/d a/+/c a/b/c":    `routing[2].filter: "a/b/c" is unreachable, because routing[1] ("a/+/c")`,
		"a/+ a/+":              `routing[1].filter: "a/+" is unreachable`,
		"$SYS/# $SYS/+/load":   `routing[1].filter: "$SYS/+/load" is unreachable`,
	} {
		var rules []Rule
		for filter := range strings.FieldsSeq(filters) {
			rules = append(rules, Rule{Filter: filter})
		}
		err := errors.Join(Lint(rules)...)
		if (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", filters, err, want)
		}
	}
}

func TestLintFindsAKeyThatIsMeantAsAnExpression(t *testing.T) {
	for key, want := range map[string]int{"json:id": 1, "$.id": 1, "{client}": 1, "${2}": 0, "site:1": 0} {
		if got := Lint([]Rule{{Filter: "#", Key: key}}); len(got) != want {
			t.Errorf("%s: %v", key, got)
		}
	}
}
