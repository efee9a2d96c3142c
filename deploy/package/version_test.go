package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestVersionFollowsTheChangelog(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "deploy", "package"), os.DirFS(".")); err != nil {
		t.Fatal(err)
	}
	const commit = "git add -A && git commit -q --allow-empty -m change"
	for _, step := range []struct{ script, want string }{
		{`echo '## 0.1.0' >CHANGELOG.md`, "0.1.0"},
		{`echo '## 0.1.0 (unreleased)' >CHANGELOG.md`, "0.1.0~dev"},
		{"git init -q && " + commit, "0.1.0~dev.20270105120000.gHASH"},
		{"git tag v0.1.0-rc.1", "0.1.0~rc.1"},
		{commit, "0.1.0~rc.1+1.gHASH"},
		{"git tag v0.1.0", "0.1.0"},
		{commit, "0.1.0+1.gHASH"},
		{`printf '## 0.2.0 (unreleased)\n## 0.1.0\n' >CHANGELOG.md`, "0.2.0~dev.20270105120000.gHASH.dirty"},
		{commit, "0.2.0~dev.20270105120000.gHASH"},
	} {
		cmd := exec.Command("bash", "-ec", step.script+"\ndeploy/package/version.sh")
		cmd.Dir = dir
		cmd.Env = []string{
			"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1", "GIT_COMMITTER_DATE=2027-01-05T13:00:00+01:00",
			"GIT_AUTHOR_NAME=test", "GIT_COMMITTER_NAME=test", "EMAIL=test@sluice.example",
		}
		out, err := cmd.CombinedOutput()
		got := regexp.MustCompile(`g[0-9a-f]{7}`).ReplaceAllString(strings.TrimSpace(string(out)), "gHASH")
		if err != nil || got != step.want {
			t.Fatalf("after %s: got %q, %v; want %q", step.script, got, err, step.want)
		}
	}
}

func TestChartHasTheVersionOfTheChangelog(t *testing.T) {
	find := func(file, pattern string) string {
		text, err := os.ReadFile(filepath.Join("..", "..", file))
		m := regexp.MustCompile("(?m)^" + pattern + `(\d+\.\d+\.\d+)`).FindSubmatch(text)
		if m == nil {
			t.Fatalf("%s has no version after %q: %v", file, pattern, err)
		}
		return string(m[1])
	}
	want := find("CHANGELOG.md", "## ")
	for pattern, file := range map[string]string{
		"version: ": "Chart.yaml", "appVersion: ": "Chart.yaml", "image: sluice:": "values.yaml",
	} {
		if got := find("deploy/helm/sluice/"+file, pattern); got != want {
			t.Errorf("%s has %s%s, but the changelog has %s", file, pattern, got, want)
		}
	}
}
