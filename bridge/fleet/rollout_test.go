package fleet

import (
	"strings"
	"testing"
)

func TestReplacedConfigurations(t *testing.T) {
	for _, c := range []struct{ sent, to, want string }{ // sent has the addressees, oldest first
		{"a b/1", "*", "a b/1"},
		{"a * b", "*", "b"},
		{"*", "a", "*"},
		{"* a", "a", ""},
		{"a *", "a", "*"},
		{"a/1 b", "a", "a/1"},
		{"* a", "a/1", "a"},
	} {
		var sent []Signed
		for i, to := range strings.Fields(c.sent) {
			sent = append(sent, Signed{To: to, Revision: int64(i + 1), Config: "x: 1"})
		}
		var got []string
		for _, s := range (Rollout{To: c.to}).replaced(sent) {
			got = append(got, s.To)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
