package bridge

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSetPasswordKeepsTheRestOfTheFile(t *testing.T) {
	for text, others := range map[string]int{
		"users: [] # by hand\n":                                0,
		"# by hand\nusers:\n":                                  0,
		"\ufeffusers:\r\n  # by hand\r\n  - name: ana\r\n":     1,
		"# by hand\nusers: [{name: ana}, {name: \"007\"}]\n":   1,
		"users:\n  - name: \"007\" # by hand\n  - name: ana\n": 1,
	} {
		file := filepath.Join(t.TempDir(), "users.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := SetPassword(file, "007", "new"); err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		users, err := readUsers(file)
		if err != nil || len(users) != others+1 {
			t.Fatalf("%q gives %v, %v", text, users, err)
		}
		for _, u := range users {
			if u.HasPassword([]byte("new")) != (u.Name == "007") {
				t.Errorf("%q: the password of %q is wrong", text, u.Name)
			}
		}
		if after, err := os.ReadFile(file); err != nil || !strings.Contains(string(after), "# by hand") {
			t.Errorf("%q became %q (%v)", text, after, err)
		}
	}
}
