package objstore

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/core/vfs"
)

func TestCredentialProcess(t *testing.T) {
	home := isolate(t)
	must(t, os.Mkdir(filepath.Join(home, "my tools"), 0o700))
	write(t, home, "my tools/keys", `#!/bin/sh
echo >>"$0.runs"
[ "$1" != fail ] || { echo "please log in" >&2; exit 3; }
echo '{"Version": 1, "SecretAccessKey": "s", "AccessKeyId": "'"$#:$1:$2"'"}'
`)
	program := filepath.Join(home, "my tools/keys")
	must(t, os.Chmod(program, 0o700))
	for line, want := range map[string]string{
		`"` + program + `"`:                        "Credential=0::/",
		`'` + program + `' --name "a b"`:           "Credential=2:--name:a b/",
		strings.ReplaceAll(program, " ", `\ `):     "Credential=0::/",
		`"` + program + `" a#b;c "" # the station`: "Credential=2:a#b;c:/",
		`"` + program + `" fail`:                   `exit status 3: "please log in"`,
		`"` + program:                              "unclosed quote",
	} {
		write(t, home, ".aws/config", "[profile site]\ncredential_process = "+line+"\n")
		write(t, home, "my tools/keys.runs", "")
		signatures := make(chan string, 2)
		store := quirk(func(_ http.ResponseWriter, r *http.Request) bool {
			signatures <- r.Header.Get("Authorization")
			return false
		}).serve(t)
		env := map[string]string{profileVariable: "site", "HOME": home, "AWS_ENDPOINT_URL": store}
		s, err := Open(vfs.OS, "s3://backups", lookup(env))
		if err == nil {
			_, err = s.List(t.Context(), "")
		}
		if !strings.HasPrefix(want, "Credential=") {
			wantError(t, err, want)
			continue
		}
		must(t, err)
		names(t, s, "")
		runs, err := os.ReadFile(program + ".runs")
		must(t, err)
		if got := <-signatures; !strings.Contains(got, want) || len(runs) != 1 {
			t.Errorf("%s ran %d times and gave %s, want once and %s", line, len(runs), got, want)
		}
	}
}

func FuzzSplitCommand(f *testing.F) {
	f.Add(`"a b" c\ d 'e"' # f`)
	f.Fuzz(func(t *testing.T, line string) {
		words, ok := splitCommand(line)
		quoted := ""
		for _, word := range words {
			quoted += "'" + strings.ReplaceAll(word, "'", `'\''`) + "' "
		}
		if again, _ := splitCommand(quoted); ok && !slices.Equal(again, words) {
			t.Errorf("%q gives %q, and quoted again %q", line, words, again)
		}
	})
}
